/**
 * Lets an agent use the other agents of its region as a block cache. It is implemented in core/peer.
 *
 * An agent that receives a block request never proxies it to a third agent, so requests cannot form a cycle. A failed
 * request costs one extra bucket read.
 */
import { Context, type Effect, Schema } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type BlockAddress, type NeededRun } from "./blocks.ts"

/** The agent that provides a block for its region: the segment's author, or else an agent that reads it from a bucket. */
export interface BlockOwner {
  readonly name: string
  readonly session: Uuid
  readonly zone: string
}

export class BlockRequestFailed extends Schema.TaggedError<BlockRequestFailed>()("BlockRequestFailed", {
  reason: Schema.Literals([
    /** The owner is dead, frozen, partitioned or too slow. This agent sends it no requests for a while. */
    "Unreachable",
    /** The owner is overloaded, or already has too many requests from this agent. */
    "Overloaded",
    /** The owner could not read the block either, or did not understand the request. */
    "Refused"
  ]),
  owner: Schema.String,
  cause: Schema.Defect()
}) {
  override get message(): string {
    return `agent ${this.owner} returned no block: ${this.reason}: ${String(this.cause)}`
  }
}

export class BlockPeers extends Context.Service<
  BlockPeers,
  {
    /** Returns the block's owner, or undefined if this agent is the owner. It does no I/O. */
    readonly ownerOf: (block: BlockAddress) => BlockOwner | undefined
    /** Returns the number of agents among which large blocks are divided. */
    readonly ownerCount: () => number
    /**
     * Requests distinct runs of one block from its owner. Returns their stored bytes in the order of the request, in an
     * ordinary buffer. Only the length of the result is checked.
     */
    readonly requestRuns: (
      owner: BlockOwner,
      block: BlockAddress,
      runs: ReadonlyArray<NeededRun>
    ) => Effect.Effect<Buffer, BlockRequestFailed>
    /** Reports that the owner returned corrupt bytes. This agent then sends that owner no requests for a while. */
    readonly distrust: (owner: BlockOwner) => void
    /** The session, region and zone of this agent. */
    readonly session: Uuid
    readonly region: string
    readonly zone: string
  }
>()("meridian/core/fetch/BlockPeers") {}
