import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { refused } from "#core/produce/produce-response.ts"
import { enterTransactional } from "#core/produce/retries/implied-acks.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"

const OK = "NONE"
const FAILED = "LEADER_NOT_AVAILABLE"
const WITHHELD = "NOT_ENOUGH_REPLICAS_AFTER_APPEND"
const RECORD = { key: null, value: null }

/** Enters a request with one batch of two records. The returned effect responds, and yields the client's error. */
const enter = (history, [baseSequence, error, { name = "t", index = 0, ...changes } = {}]) => {
  const batch = { producerId: 7, producerEpoch: 0, isTransactional: true, baseSequence, timestampMs: 1, ...changes }
  const records = buildBatch({ ...batch, records: [RECORD, RECORD] })
  const screen = enterTransactional(history, { topicData: [{ name, partitionData: [{ index, records }] }] })
  const screened = screen([{ name, partitionResponses: [refused(index, errorCodes[error])] }])
  return Effect.map(screened, ([topic]) => errorName(topic.partitionResponses[0].errorCode))
}

it.effect.each([
  {
    name: "the batches behind a failed one",
    steps: [
      [0, FAILED],
      [2, OK],
      [4, "DUPLICATE_SEQUENCE_NUMBER"]
    ],
    expected: [FAILED, WITHHELD, WITHHELD]
  },
  {
    name: "a batch behind two failed ones",
    steps: [
      [0, FAILED],
      [2, FAILED],
      [4, OK]
    ],
    expected: [FAILED, FAILED, WITHHELD]
  },
  {
    name: "a batch whose sequence has wrapped",
    steps: [
      [2 ** 31 - 2, FAILED],
      [0, OK]
    ],
    expected: [FAILED, WITHHELD]
  },
  {
    name: "no batch behind a successful retry",
    steps: [
      [0, FAILED],
      [0, OK],
      [2, OK]
    ],
    expected: [FAILED, OK, OK]
  },
  {
    name: "only the first attempt after a retry elsewhere",
    steps: [
      [0, FAILED],
      [2, OK],
      [2, OK],
      [4, OK]
    ],
    expected: [FAILED, WITHHELD, OK, OK]
  }
])("withholds the acknowledgement of $name", ({ steps, expected }) =>
  Effect.gen(function* () {
    const history = new ConnectionHistory({ seq: 0, atMs: 0 })
    assert.deepEqual(yield* Effect.forEach(steps, (step) => enter(history, step)), expected)
  })
)

it.effect.each([{ name: "u" }, { index: 1 }, { producerId: 8 }, { producerEpoch: 1 }, { isTransactional: false }])(
  "a batch with %o neither is withheld nor hides the failure",
  (other) =>
    Effect.gen(function* () {
      const history = new ConnectionHistory({ seq: 0, atMs: 0 })
      const steps = [
        [0, FAILED],
        [0, OK, other],
        [2, OK, other],
        [2, OK]
      ]
      assert.deepEqual(yield* Effect.forEach(steps, (step) => enter(history, step)), [FAILED, OK, OK, WITHHELD])
    })
)

it.effect("a batch that completes first waits for the outcome of the one before it", () =>
  Effect.gen(function* () {
    const history = new ConnectionHistory({ seq: 0, atMs: 0 })
    const [first, second] = [enter(history, [0, FAILED]), enter(history, [2, OK])]
    assert.deepEqual(yield* Effect.all([second, first], { concurrency: 2 }), [WITHHELD, FAILED])
  })
)
