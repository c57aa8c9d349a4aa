/**
 * Goal: a share group finds the gaps among its locked offsets in one read, and reads no topic of another region.
 * A slow read still delivers its records.
 * Method: a partition of one compacted run, whose records are at the offsets 0, 1 and 900.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { gapRunOf } from "#core/fetch/gap-runs.ts"
import { FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { Budget } from "#core/model/budget.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { attemptDelivery } from "#core/groups/shares/delivery.ts"
import { readLocked } from "#core/groups/shares/locked-records.ts"
import { makeShareSessions } from "#core/groups/shares/share-sessions.ts"
import { startPartitions } from "#core/groups/shares/start-offsets.ts"
import { commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log/log-builders.ts"

const BYTES = Buffer.concat(
  [0, 1, 900].map((baseOffset) => buildBatch({ baseOffset, records: [{ key: null, value: null }] }))
)
const RUN = { ...gapRunOf({ baseOffset: 0, nextOffset: 901 }), byteLength: BYTES.length }

const makePartition = (topicId: string) => ({
  topic: { topicId, configs: new Map() },
  partition: 0,
  logStartOffset: 0,
  residentOffset: 0,
  highWatermark: RUN.nextOffset,
  runCount: 1,
  run: () => RUN,
  runIndexOf: () => 0
})

const makeReadServices = (read) => ({
  runs: { read, noteServed: () => {}, fetchSpanBytes: () => 0 },
  responseBudget: new FetchResponseBudget(10_000),
  fetchBudget: new Budget(10_000)
})

const findEmpty = (baseOffset: number, nextOffset: number, bytesMax = 1_000) => {
  const services = { ...makeReadServices((_, use) => void use(BYTES)), log: { state: createLogState(0) } }
  const locked = [{ state: makePartition("jobs"), ranges: [{ baseOffset, nextOffset }] }]
  return Effect.map(readLocked(services, locked, { bytesMax, hold: () => {} }), ([{ empty }]) => empty)
}

it.effect("a gap at the end of a lock is empty, but offsets beyond the limit on bytes are not", () =>
  Effect.gen(function* () {
    assert.deepEqual(yield* findEmpty(0, 500), [{ baseOffset: 2, nextOffset: 900 }])
    assert.deepEqual(yield* findEmpty(400, 500), [{ baseOffset: 400, nextOffset: 900 }])
    assert.deepEqual([yield* findEmpty(0, 1), yield* findEmpty(0, 500, 1)], [[], []])
  })
)

it.effect("an agent looks for no start offset in a topic that is pinned to another region during its barrier", () =>
  Effect.gen(function* () {
    const [pinned, other, started] = [makePartition("pinned"), makePartition("other"), []]
    const log = {
      state: { shares: { group: () => ({}) }, shareFloors: new Map(), configsOf: () => new Map() },
      databaseMs: () => 0,
      barrier: Effect.sync(() => pinned.topic.configs.set("meridian.placement", "local:west")),
      submit: ({ offsets }) => Effect.sync(() => (started.push(...offsets), { result: "done" }))
    }
    yield* startPartitions({ log, cluster: { region: "east" } }, "workers", [pinned, other])
    assert.deepEqual(started, [{ topicId: "other", partition: 0, offset: 901 }])
  })
)

it.effect.each([
  { result: "settled", lockedMs: [55_000] },
  { result: "lock-lost", lockedMs: [] }
])("a read of 15 s delivers its records only under a renewed lock: $result", ({ result, lockedMs }) =>
  Effect.gen(function* () {
    const state = stateWithTopic()
    const place = { groupId: "workers", topicId: TOPIC, partition: 0 }
    settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
    state.shares.apply({ kind: "shares-reset", ...place, offsets: [{ ...place, offset: 0 }], removed: [] })
    const submit = (command) =>
      Effect.map(Clock.currentTimeMillis, (elapsedMs) => ({
        results: settle(state, [command], NOW_MS + elapsedMs)[0].results.map(() => result)
      }))
    const log = { state, submit, onApplied: () => () => {} }
    const shares = yield* makeShareSessions(log, "east")
    const services = {
      ...makeReadServices((_, use) => Effect.map(Effect.sleep(15_000), () => void use(BYTES))),
      log,
      shares,
      entropy: { uuid: () => TOPIC },
      cluster: { region: "east" }
    }
    const partition = { ...makePartition(TOPIC), topic: state.topicById(TOPIC) }
    const delivering = yield* Effect.forkChild(
      attemptDelivery(services, {
        session: shares.admit({ ...place, epoch: 0, connection: {}, added: [place] }),
        config: shares.configOf(place.groupId),
        candidates: [{ state: partition, queue: shares.queues.open(place), claim: 1 }],
        recordsMax: 1,
        bytesMax: 1_000,
        hold: () => {}
      })
    )
    yield* TestClock.adjust(15_000)
    const reads = yield* Fiber.join(delivering)
    assert.deepEqual(
      reads.map(() => state.shares.partition(place).pending[0].lockedUntilMs - NOW_MS),
      lockedMs
    )
  })
)
