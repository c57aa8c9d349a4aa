/**
 * Serves runs to other agents.
 *
 * Invariants: at most `peerLimits.peerBlocksServed` requests are in progress, and responses that have not been written
 * to their sockets total at most `servedBytesMaxOf(cache.bytes)`. A request reserves the memory for its response
 * before it reads the block. The request times out after `limits.peerBlockTimeoutMs`, because the requesting agent has
 * stopped waiting by then. A request is never proxied to a third agent.
 */
import { Context, Effect, Layer } from "effect"
import { Budget } from "#core/model/budget.ts"
import { type BlockAddress, type NeededRun, totalBytesOf } from "#core/fetch/cache/blocks.ts"
import { type Hold } from "#core/server/request.ts"
import { RunReader } from "#core/fetch/run-reader.ts"
import { isCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type PeerBlock } from "./api/10004-peer-block.ts"
import { peerLimits } from "./limits.ts"
import { type PeerHandlers } from "./peer-session.ts"

type Request = RequestOf<typeof PeerBlock>
type Response = ResponseInput<typeof PeerBlock>

export class BlockServer extends Context.Service<
  BlockServer,
  {
    readonly block: PeerHandlers["block"]
    /** Returns the bytes that are reserved for responses. */
    readonly bytesInFlight: () => number
  }
>()("meridian/core/peer/BlockServer") {
  static readonly layer: Layer.Layer<BlockServer, never, RunReader | Metrics> = Layer.effect(
    BlockServer,
    Effect.gen(function* () {
      const { observe } = yield* Metrics
      const server = makeBlockServer(yield* RunReader)
      yield* observe("meridian_peer_block_bytes_in_flight", () => [{ value: server.bytesInFlight() }])
      return server
    })
  )
}

export const servedBytesMaxOf = (cacheBytes: number): number =>
  Math.max(peerLimits.peerBlockBytesInFlight, peerLimits.peerBlockCacheShare * cacheBytes)

const makeBlockServer = (runs: RunReader["Service"]): BlockServer["Service"] => {
  const budget = new Budget(servedBytesMaxOf(runs.capacityBytes))
  let served = 0
  return BlockServer.of({
    bytesInFlight: () => budget.held,
    block: (request, _from, hold) =>
      Effect.suspend(() => {
        const wanted = parseRequest(request)
        if (wanted === undefined) return Effect.succeed(refusal(errorCodes.INVALID_REQUEST, "invalid block request"))
        if (served >= peerLimits.peerBlocksServed) {
          const why = `${served} blocks are already being read`
          return Effect.succeed(refusal(errorCodes.THROTTLING_QUOTA_EXCEEDED, why))
        }
        served++
        return reserve(budget, totalBytesOf(wanted.runs), hold).pipe(
          Effect.andThen(runs.serveRuns(wanted.block, wanted.runs, hold)),
          Effect.match({
            onSuccess: (bytes): Response => ({ errorCode: errorCodes.NONE, errorMessage: null, bytes }),
            onFailure: (error) => refusal(errorCodes.KAFKA_STORAGE_ERROR, error.message)
          }),
          Effect.timeoutOrElse({
            duration: limits.peerBlockTimeoutMs,
            orElse: () => Effect.succeed(refusal(errorCodes.REQUEST_TIMED_OUT, "the block was not read in time"))
          }),
          Effect.ensuring(Effect.sync(() => served--))
        )
      })
  })
}

/** Reserves memory until the response has been written to the socket, or the socket has closed. */
const reserve = (budget: Budget, bytes: number, hold: Hold): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    const giveUp = budget.reserve(bytes, () => {
      hold(() => budget.release(bytes))
      resume(Effect.void)
    })
    return Effect.sync(giveUp)
  })

const refusal = (errorCode: number, why: string): Response => ({
  errorCode,
  errorMessage: why.slice(0, limits.errorMessageLengthMax),
  bytes: Buffer.alloc(0)
})

/**
 * Parses the request, or returns undefined if it is invalid. The segment's address is trusted, because it comes from
 * the log.
 */
const parseRequest = (request: Request): { block: BlockAddress; runs: ReadonlyArray<NeededRun> } | undefined => {
  const { segmentId, createdAtMs, bucketSet, ackedBuckets, segmentBytes, byteOffset, byteLength, runs } = request
  const isPlace =
    isCount(createdAtMs) &&
    isCount(segmentBytes) &&
    segmentBytes <= limits.objectBytesMax &&
    isCount(byteOffset) &&
    byteLength >= 1 &&
    byteLength <= limits.peerBlockBytesMax &&
    byteOffset + byteLength <= segmentBytes
  const isNamed = [bucketSet, ...ackedBuckets].every((name) => name.length <= limits.agentNameLengthMax)
  const isBounded = ackedBuckets.length <= peerLimits.peerBlockBucketsMax && runs.length <= limits.peerRunsMax
  const isInside = (run: NeededRun): boolean =>
    run.byteLength >= 1 && run.byteOffset >= byteOffset && run.byteOffset + run.byteLength <= byteOffset + byteLength
  if (!isPlace || !isNamed || !isBounded || runs.length === 0 || !runs.every(isInside)) return undefined
  const isDistinct = new Set(runs.map((run) => run.byteOffset)).size === runs.length && totalBytesOf(runs) <= byteLength
  if (!isDistinct) return undefined
  const segment = { segmentId, createdAtMs, bucketSet, ackedBuckets, segmentBytes }
  return { block: { segment, byteOffset, byteLength }, runs }
}
