/**
 * A producer for a mirror topic. Its writes must be refused with `POLICY_VIOLATION` while the mirror runs. After the
 * promotion, its records must follow the mirrored ones.
 */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type CopiedPartition } from "../checkers/copied.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Actor, RETRY_MS_MAX, RETRY_MS_MIN } from "./actor.ts"
import { encodePayload } from "./payload.ts"

/** Above the indexes of all other producers. */
const PRODUCER = 2_000

/** Writes one record to each partition, and retries until it is acknowledged or gets a non-retriable error. */
export const writeToCopies = Effect.fnUntraced(function* (
  actor: Actor,
  copies: ReadonlyArray<CopiedPartition>,
  expected: "refused" | "written"
) {
  for (const [number, copy] of copies.entries()) {
    const end = copy.nextOffset
    const { errorCode, baseOffset } = yield* untilAnswered(actor, copy, number)
    const facts = { partition: copy.truth.name, error: errorName(errorCode), baseOffset, end }
    const isWritten = errorCode === errorCodes.NONE && baseOffset >= end
    if (expected === "written" ? isWritten : errorCode === errorCodes.POLICY_VIOLATION) continue
    throw new CheckFailed("copied", `a record is not ${expected} as it should be`, facts)
  }
})

const untilAnswered = Effect.fnUntraced(function* (
  { client, random }: Actor,
  { truth }: CopiedPartition,
  number: number
) {
  const records = buildBatch({
    timestampMs: client.process.clock.currentTimeMillisUnsafe(),
    records: [{ key: Buffer.from("taken over"), value: encodePayload({ producer: PRODUCER, number, attempt: 0 }, 20) }]
  })
  const { topic, partition: index } = truth
  const topicData = [{ name: topic.name, partitionData: [{ index, records }] }]
  while (true) {
    const asked = yield* Effect.result(client.ask(Produce, 9, { acks: -1, timeoutMs: 30_000, topicData }))
    if (asked._tag === "Success") {
      const answer = asked.success.answer.responses[0]!.partitionResponses[0]!
      if (!isRetriable(answer.errorCode)) return answer
      if (answer.errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER) yield* client.close
    }
    yield* Effect.sleep(random.between(RETRY_MS_MIN, RETRY_MS_MAX))
  }
})
