// For each outcome, the response and the fate of the producer's next batch. The expectations do not come from the table.
import { assert, it } from "vitest"
import { unavailable } from "#core/log/commit-log.ts"
import { isRefusedWhole } from "#core/log/features/segments/format.ts"
import { BATCH_RESULT_BY_ID, isDeferred, isDuplicate } from "#core/log/format/batch-result.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { LaneRouter } from "#core/produce/lanes.ts"
import { OUTCOME_RULES } from "#core/produce/outcome-rules.ts"
import { toPartitionResponse } from "#core/produce/produce-response.ts"
import { ForwardError } from "#core/produce/produced-batch.ts"
import { needsReview } from "#core/produce/retries/retry-review.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { pending, quorumNotReached } from "./buffer-world.ts"

const decided = (result) => ({ result, baseOffset: 5, appendTimeMs: -1 })
const resultsWhere = (holds) => BATCH_RESULT_BY_ID.filter(holds)

/** Returns the error and the log start offset. */
const responseTo = (outcome, transaction?: object, apiVersion = 11) => {
  const accepted = { partition: 0, state: { logStartOffset: 3 }, summary: { transaction } }
  const { errorCode, logStartOffset } = toPartitionResponse(accepted, outcome, apiVersion)
  return [errorName(errorCode), logStartOffset]
}

it("each result of the sequencer has its error", () => {
  assert.deepEqual(
    { ...Object.groupBy(BATCH_RESULT_BY_ID, (result) => responseTo(decided(result))[0]) },
    {
      NONE: ["accepted", "duplicate"],
      DUPLICATE_SEQUENCE_NUMBER: ["duplicateWithoutOffset"],
      OUT_OF_ORDER_SEQUENCE_NUMBER: ["outOfOrderSequence"],
      NOT_ENOUGH_REPLICAS: ["tooLate", "staleTransaction", "declined", "snapshotPending", "held"],
      NOT_ENOUGH_REPLICAS_AFTER_APPEND: ["clockAhead", "originalAtRisk"],
      UNKNOWN_TOPIC_OR_PARTITION: ["unknownTopic", "unknownPartition"],
      POLICY_VIOLATION: ["mirrored", "transactionTooLarge", "unverifiable"],
      OFFSET_OUT_OF_RANGE: ["notNext"],
      INVALID_PRODUCER_EPOCH: ["invalidProducerEpoch"],
      INVALID_PRODUCER_ID_MAPPING: ["unknownTransactionalProducer"],
      INVALID_TXN_STATE: ["notInTransaction"]
    }
  )
})

it("a failure to get a result shows whether the batch may have been appended", () => {
  assert.deepEqual(responseTo(quorumNotReached({ segmentId: "a" })), ["NOT_ENOUGH_REPLICAS", -1])
  assert.deepEqual(responseTo(unavailable("definite", "down")), ["NOT_ENOUGH_REPLICAS", -1])
  assert.deepEqual(responseTo(unavailable("indefinite", "down")), ["NOT_ENOUGH_REPLICAS_AFTER_APPEND", -1])
})

it("the error of a mirror's source reaches the client with the log start offset", () => {
  const error = new ForwardError({ errorCode: errorCodes.UNKNOWN_PRODUCER_ID, message: "unknown" })
  assert.deepEqual(responseTo(error), ["UNKNOWN_PRODUCER_ID", 3])
})

it("a transactional batch gets the responses of Kafka's transaction coordinator", () => {
  assert.deepEqual(
    resultsWhere((result) => responseTo(decided(result), {})[1] === -1),
    ["invalidProducerEpoch", "notInTransaction", "unknownTransactionalProducer"]
  )
  assert.deepEqual(responseTo(decided("notInTransaction"), {}, 11), ["TRANSACTION_ABORTABLE", -1])
  assert.deepEqual(responseTo(decided("notInTransaction"), {}, 10), ["INVALID_TXN_STATE", -1])
  assert.deepEqual(responseTo(decided("notInTransaction")), ["INVALID_TXN_STATE", 3])
})

it("duplicates are reviewed, and so are the refusals that may hide one", () => {
  assert.deepEqual(
    resultsWhere((result) => needsReview(decided(result))),
    ["duplicate", "outOfOrderSequence", "duplicateWithoutOffset", "snapshotPending", "originalAtRisk"]
  )
})

it("the router makes the next batch wait for a retry after the same results as the sequencer", () => {
  const blocksNext = (result) => {
    const entered = []
    const lane = { append: (batches) => entered.push(...batches) }
    const gate = (batches, route) => route(batches)
    const router = new LaneRouter({ state: createLogState(0), nowMs: () => 0, gate, laneOf: () => lane })
    for (const sequence of [0, 1]) router.append([pending(0, "create", 7, sequence)], () => undefined)
    entered[0].resolveDecided(decided(result))
    return entered[1].isBehindLost(0)
  }
  assert.deepEqual(resultsWhere(blocksNext), resultsWhere(isDeferred))
})

it.each(BATCH_RESULT_BY_ID)("the table and the log agree whether %s is a duplicate or fails a commit", (result) => {
  const { kind, later } = OUTCOME_RULES[result]
  assert.equal(kind === "duplicate", isDuplicate(result))
  assert.equal(later === "fail", isRefusedWhole({ runs: [[decided(result)]] }))
})
