/**
 * Goal: a throttled client gets its answer all the same, also one that was encoded before. Method: a dispatcher with one
 * handler, and quotas that let everybody wait.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { type ResponseFrame, type RequestHandles } from "#core/server/request.ts"
import { makeDispatcher, type RequestCounters } from "#core/server/dispatcher.ts"
import { EncodedReply } from "#core/server/reply.ts"
import { protocolLimits } from "#core/protocol/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { encodeRequest, encodeResponse, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"

const THROTTLE_MS = 77
const nodes = [1, 2, 3]
const partitionCount = Math.ceil(protocolLimits.messageElementsMax / (1 + 2 * nodes.length)) + 1

/** More elements than a request may have. */
const body = {
  throttleTimeMs: 0,
  brokers: [],
  clusterId: "c",
  controllerId: 1,
  topics: [
    {
      errorCode: 0,
      name: "t",
      topicId: UUID_ZERO,
      isInternal: false,
      partitions: Array.from({ length: partitionCount }, (_, partitionIndex) => ({
        errorCode: 0,
        partitionIndex,
        leaderId: 1,
        leaderEpoch: 0,
        replicaNodes: nodes,
        isrNodes: nodes,
        offlineReplicas: []
      }))
    }
  ]
}

const bytesOf = ({ chunks }: ResponseFrame): Buffer => Buffer.concat(chunks)

describe("an answer that was encoded before", () => {
  // The first has no throttle time, the last has tags before it.
  it.effect.each([2, 3, 12])("tells its client to wait, however long it is: version %i", (version) =>
    Effect.gen(function* () {
      const encoded = (correlationId: number, throttleTimeMs: number) =>
        bytesOf(encodeResponse({ api: Metadata, version, correlationId, body: { ...body, throttleTimeMs } }))
      const kept = encoded(0, 0)
      const { dispatch } = makeDispatcher({
        served: [{ api: Metadata, overlaps: false, handle: () => Effect.succeed(new EncodedReply(kept)) }],
        counters: {} as RequestCounters,
        clock: yield* Clock.Clock,
        quotas: { begin: () => ({ onWaiting: () => {}, countWork: () => {}, complete: () => THROTTLE_MS }) }
      })
      const request = encodeRequest({
        api: Metadata,
        version,
        correlationId: 5,
        clientId: null,
        body: { topics: null }
      })
      const frame = bytesOf(request).subarray(LENGTH_PREFIX_BYTES)
      const answer = yield* dispatch(frame, { peer: "test", listener: "test" }, {} as RequestHandles)
      assert.isTrue("chunks" in answer)
      assert.strictEqual((answer as ResponseFrame).throttleMs, THROTTLE_MS)
      assert.isTrue(bytesOf(answer as ResponseFrame).equals(encoded(5, THROTTLE_MS)))
      assert.isTrue(kept.equals(encoded(0, 0)), "what is kept has not changed")
    })
  )
})
