/**
 * Port: the copies that this agent writes for agents in other regions. It is implemented in
 * replication/quorum/relay/put-server.ts.
 */
import { Context, Effect } from "effect"
import { type RelayedPutOutcome } from "./segment-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"

export interface RelayedPut {
  readonly key: string
  readonly bucket: string
  /** The CRC-32C of `segment`, as its author computed it. */
  readonly crc: number
  readonly segment: Uint8Array
}

/** A segment, with the buckets that have acknowledged it to its author. */
export interface PartlyWrittenSegment extends SegmentAddress {
  readonly segmentBytes: number
  readonly ackedBuckets: ReadonlyArray<string>
}

export interface RelayedPuts {
  /** Writes the copy. If the caller is interrupted, the PUT continues. */
  readonly put: (put: RelayedPut) => Effect.Effect<RelayedPutOutcome>
  /**
   * Returns the segment's `ackedBuckets` together with the bucket to which this agent has written it, if those buckets
   * are a quorum of the current members. Otherwise returns undefined.
   */
  readonly quorumOf: (segment: PartlyWrittenSegment) => ReadonlyArray<string> | undefined
  /** Calls the listener whenever a bucket has acknowledged a copy. */
  readonly onStored: (listener: () => void) => void
}

/** By default an agent refuses all relayed PUTs. */
export const RelayedPuts = Context.Reference<RelayedPuts>("meridian/core/ports/RelayedPuts", {
  defaultValue: () => ({
    put: () => Effect.succeed({ kind: "refused", why: "this agent does not accept relayed PUTs" }),
    quorumOf: () => undefined,
    onStored: () => {}
  })
})
