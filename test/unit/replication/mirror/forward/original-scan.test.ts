/**
 * Goal: a scan for originals ends, does not repeat its reads, and has a result that does not depend on a bucket's speed.
 * Method: a partition with one batch in each run. Each read takes 50 ms on a test clock.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { stampRun } from "#core/fetch/run-bytes.ts"
import { createLogState, type RunRef } from "#core/log/state/log-state.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { OriginalScan } from "#replication/mirror/forward/originals.ts"
import { makeSharedIds } from "#replication/mirror/forward/shared-ids.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { batchOf, commitOf, runOf, settle, TOPIC } from "../../../log/log-builders.ts"

const retryOf = (baseSequence: number) => {
  const records = [{ key: null, value: Buffer.from(String(baseSequence)) }]
  const batch = buildBatch({ records, producerId: 7, producerEpoch: 0, baseSequence, timestampMs: 0 })
  return { batch, comparesTimestamps: true }
}

const makeWorld = (sequences: Iterable<number>, readMs = 50) => {
  const state = createLogState(0)
  settle(state, [{ kind: "create-topic", topicId: TOPIC, name: "orders", partitions: 1, configs: [] }])
  const [batches, reads] = [new Array<Buffer>(), new Array<number>()]
  const append = (sequence: number): void => {
    const { batch } = retryOf(sequence)
    const run = runOf([batchOf({ offsetCount: 1 })], { byteLength: batch.length, crc: crc32c(batch) })
    settle(state, [commitOf(batches.push(batch), [run])])
  }
  for (const sequence of sequences) append(sequence)
  const read = (run: RunRef, use: (bytes: Buffer) => unknown) => {
    const bytes = Buffer.from(batches[run.baseOffset]!)
    stampRun(bytes, run)
    reads.push(run.baseOffset)
    return Effect.map(Effect.sleep(readMs), () => use(bytes))
  }
  const services = { log: { state, barrier: Effect.void }, runs: { read } } as never
  return { state, services, partition: state.topicById(TOPIC)!.partitions[0]!, append, reads }
}

const finish = <A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.flatMap(Effect.forkChild(effect), (fiber) => Effect.andThen(TestClock.adjust(10_000), Fiber.join(fiber)))

it.effect("ends although the partition gets runs faster than one can be read", () =>
  Effect.gen(function* () {
    const { services, partition, append } = makeWorld(Array(20).keys())
    const write = Effect.map(Effect.sleep(25), () => append(partition.highWatermark))
    yield* Effect.forkChild(Effect.repeat(write, { times: 30 }))
    const scan = new OriginalScan(services, partition)
    assert.deepEqual(yield* finish(scan.find([retryOf(999)], { untilMs: 500 })), [undefined])
  })
)

it.effect("reads each run once for a producer that wrote before and after its late batches", () =>
  Effect.gen(function* () {
    const { services, partition, reads } = makeWorld([0, 1, 5, 6])
    const scan = new OriginalScan(services, partition, 2)
    const find = (sequence: number) => finish(scan.find([retryOf(sequence)], {}))
    for (const late of [2, 3, 4]) assert.deepEqual(yield* find(late), [undefined])
    assert.deepEqual(reads, [0, 1, 2, 3])
    assert.deepEqual(yield* find(5), [{ offset: 2, isWhole: true }])
    assert.deepEqual(yield* find(1), [{ offset: 1, isWhole: true }])
  })
)

it.effect("a producer's retry is refused beyond the limits of a search, but not because of a slow bucket", (test) =>
  Effect.gen(function* () {
    const { state, services, partition } = makeWorld(Array(40).keys(), 3_000)
    const duplicate = { result: "duplicateWithoutOffset", baseOffset: -1, appendTimeMs: -1 } as const
    const confirm = finish(
      makeSharedIds(state, "here", () => undefined).confirm(services, partition, retryOf(34), duplicate)
    )
    assert.deepEqual(yield* confirm, duplicate)
    test.onTestFinished(changeLimits({ searchRunsMax: 1 }))
    assert.include(yield* confirm, { result: "unverifiable" })
  })
)

it.effect("a search stops reading once its topic is pinned to another region", (test) =>
  Effect.gen(function* () {
    test.onTestFinished(changeLimits({ forwardScanRunsAtOnce: 1 }))
    const { state, services, partition, reads } = makeWorld(Array(9).keys())
    const duplicate = { result: "duplicateWithoutOffset", baseOffset: -1, appendTimeMs: -1 } as const
    const change = {
      resource: { type: "topic", name: TOPIC },
      before: [],
      after: [["meridian.placement", "local:there"]]
    }
    const pin = () => settle(state, [{ kind: "configure", ...change }])
    yield* Effect.forkChild(Effect.map(Effect.sleep(75), pin))
    const confirm = makeSharedIds(state, "here", () => undefined).confirm(services, partition, retryOf(8), duplicate)
    assert.include((yield* finish(Effect.flip(confirm))).message, "orders is pinned to there")
    assert.deepEqual(reads, [0, 1])
  })
)
