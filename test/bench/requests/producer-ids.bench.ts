/**
 * One principal writes to 100 partitions with 5 million new producer ids in an hour. The benchmark checks that memory
 * stays flat, and that another principal's producers on the same partitions are unaffected.
 *
 * Method: the agent's admission control, the sequencer's decisions, the entry encoding and the log state are real, with
 * default limits and without sockets or buckets. The hour is simulated. Run it with `npm run bench -- producer-ids`.
 */
import assert from "node:assert/strict"
import { collectGarbage } from "../../support/collect-garbage.ts"
import { applyEffects } from "../../unit/log/log-builders.ts"
import { newProducers, ProducerWorld } from "../../unit/produce/producer-world.ts"
import { type BenchmarkOptions, type Figures, median, printTable, rounded } from "../benchmark.ts"

const PARTITIONS = 100
const IDS_PER_SECOND = 1_389
const [LEAKY, STEADY] = ["User:leaky", "User:steady"]

const heapMiB = (): number => {
  collectGarbage()
  return process.memoryUsage().heapUsed / 2 ** 20
}

/** Each second, STEADY's producers write a batch to each partition, and each new producer of LEAKY writes one batch. */
const measure = (seconds: number, idsPerSecond: number) => {
  const world = new ProducerWorld({ partitions: PARTITIONS })
  const [silent, busy] = [newProducers(0, PARTITIONS, PARTITIONS), newProducers(PARTITIONS, PARTITIONS, PARTITIONS)]
  world.send(STEADY, silent)
  const beforeMiB = heapMiB()
  const seen = { heapMiB: [] as Array<number>, commitMs: [] as Array<number>, producersMax: 0, sweepMsMax: 0 }
  for (let second = 0; second < seconds; second++) {
    world.send(LEAKY, newProducers(1_000 + second * idsPerSecond, idsPerSecond, PARTITIONS))
    const startedMs = performance.now()
    const { appended } = world.send(
      STEADY,
      busy.map((producer) => ({ ...producer, sequence: second }))
    )
    const sentMs = performance.now()
    world.pass(1_000)
    seen.sweepMsMax = Math.max(seen.sweepMsMax, performance.now() - sentMs)
    seen.commitMs.push(sentMs - startedMs)
    seen.producersMax = Math.max(seen.producersMax, world.countOf(LEAKY))
    assert.equal(appended, PARTITIONS, "no batch of the other principal is refused")
    if (second % 60 < 59) continue
    applyEffects(world.state, [{ kind: "indexed", throughSeq: world.state.seq }])
    seen.heapMiB.push(heapMiB() - beforeMiB)
  }
  assert.equal(world.send(STEADY, silent).duplicates, PARTITIONS, "the other principal's silent producers are known")
  return { ...seen, refused: world.admission.refusedCount }
}

export const run = async ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const minutes = quick ? 6 : 60
  const alone = measure(minutes * 60, 0)
  const flooded = measure(minutes * 60, IDS_PER_SECOND)
  const figures = {
    ids: minutes * 60 * IDS_PER_SECOND,
    idsRefused: flooded.refused,
    producersMax: flooded.producersMax,
    heapFirstHalfMiB: rounded(Math.max(...flooded.heapMiB.slice(0, minutes / 2)), 0),
    heapSecondHalfMiB: rounded(Math.max(...flooded.heapMiB.slice(minutes / 2)), 0),
    othersCommitAloneMs: rounded(median(alone.commitMs), 2),
    othersCommitMs: rounded(median(flooded.commitMs), 2),
    sweepMsMax: rounded(flooded.sweepMsMax, 1)
  }
  printTable([["", "figure"], ...Object.entries(figures).map(([name, value]) => [name, String(value)])])
  return figures
}
