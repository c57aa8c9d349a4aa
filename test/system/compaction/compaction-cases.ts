/**
 * Runs the cases of test/peers/franz-go/compaction-cases.go against a real Kafka and against Meridian. franz-go must
 * observe the same results on both.
 *
 * Meridian runs on PostgreSQL, and two of its regions assign all rewrites to one agent each (`rewrite.agents`).
 */
import { strict as assert } from "node:assert"
import { isDeepStrictEqual } from "node:util"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { franzGoScenario } from "../../peers/franz-go/franz-go.ts"
import { kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { type Agent } from "../cluster-agent.ts"
import { createTopic, EAGER, SHORT_TIMES, startCleaningKafka } from "./compaction.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { killPids } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type Context, type SystemTest } from "../system-test.ts"

/** Longer than the scenario's own deadline, because the scenario reports what it was waiting for. */
const deadlineMs = 320_000
const WRITTEN = "meridian_rewrite_written_bytes_total"
/** Enough partitions that every eligible agent gets some work. */
const PARTITIONS = 12
const ATTEMPTS = 4

export const compactionCases: SystemTest = {
  name: "compaction: franz-go finds the same as in Kafka, on PostgreSQL with agents for rewrites",
  needs: ["kafka", "kcat", "franz-go", "postgresql", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const findings = async (bootstrap: ReadonlyArray<string>) =>
      (await franzGoScenario({ name: "compaction", prefix: "c", bootstrap, deadlineMs })).trimEnd().split("\n")
    const kafka = await startCleaningKafka(context)
    const expected = await findings(kafka.bootstrap)
    await kafka.stop()

    const [first, second] = PLAYGROUND_REGIONS
    const settings = {
      ...SHORT_TIMES.settings,
      "compaction.keys.max": "1000",
      "merge.delay.ms": "1000",
      "rewrite.agents": `${first}-2,${second}-1`
    }
    const metadata = (await startDatabase(context)).url()
    const cluster = await context.startCluster({
      ...SHORT_TIMES,
      settings,
      metadata,
      agentsPerRegion: 2,
      restart: "never"
    })
    const found = await findings(cluster.bootstrapOfAll.split(","))
    for (const [index, line] of expected.entries()) assert.equal(found[index], line)
    assert.equal(found.length, expected.length)
    context.say(`the same ${expected.length} records, log starts, and answers to reads from offsets and times`)

    const { agents } = cluster
    const bootstrap = cluster.bootstrap[2]!
    await checkWriters(context, bootstrap, agents, [1, 2, 4, 5])
    await killPids([agents[1]!.pid()])
    await checkWriters(context, bootstrap, agents.toSpliced(1, 1), [0, 1, 3, 4])
  }
}

/**
 * Checks that the agents at the indexes `writers` compact a new topic, each for its own region. On a busy machine, an
 * agent can fence itself for a few seconds, and others then correctly take over. So one success in several attempts is
 * enough.
 */
async function checkWriters(
  context: Context,
  bootstrap: string,
  agents: ReadonlyArray<Agent>,
  writers: ReadonlyArray<number>
): Promise<void> {
  const expected = writers.map((index) => `${agents[index]!.name} own`)
  let found: ReadonlyArray<string> = []
  for (let attempt = 0; attempt < ATTEMPTS && !isDeepStrictEqual(found, expected); attempt++) {
    const before = await writtenBy(agents)
    await compactTopic(context, bootstrap, `of-${agents.length}-agents-${attempt}`)
    found = [...(await writtenBy(agents))].filter(([name, bytes]) => bytes > before.get(name)!).map(([name]) => name)
  }
  assert.deepEqual(found, expected)
}

/** Returns the bytes that rewrites have written, keyed by agent and target. */
async function writtenBy(agents: ReadonlyArray<Agent>): Promise<ReadonlyMap<string, number>> {
  const written = new Map<string, number>()
  for (const { name, metrics } of agents) {
    await until(`${name} gives its metrics`, deadlineMs, async () => {
      const read = await metrics()
      if (read === undefined) return false
      for (const target of ["own", "other"]) written.set(`${name} ${target}`, read.sum(WRITTEN, `target="${target}"`))
      return true
    })
  }
  return written
}

async function compactTopic(context: Context, bootstrap: string, topic: string): Promise<void> {
  const place = { bootstrap, topic, deadlineMs }
  await createTopic(await adminOf(bootstrap, context), topic, EAGER, PARTITIONS)
  const keys = Array.from({ length: 10 * PARTITIONS }, (_, index) => Buffer.from(`key-${index}`))
  const records = ["old", "new"].flatMap((value) => keys.map((key) => ({ key, value: Buffer.from(value) })))
  await kcatProduce({ ...place, records, compression: "none" })
  await until("only the new values are left", deadlineMs, async () => {
    const read = await kcatConsume(place)
    return read.length === keys.length && read.every(({ value }) => value.toString() === "new")
  })
}
