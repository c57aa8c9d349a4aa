/**
 * Rebuilds the inline commits that the log lacks from the packs, in the order of their creation.
 *
 * A pack is never committed again. Each of its batches carries the id and the creation time of its commit
 * (core/log/features/inline/inline-id.ts), so a salvage can treat a commit like a small segment. It does not matter whether the
 * lost rows accepted the pack, because a pack contains only batches that were committed.
 */
import { Effect } from "effect"
import { sealInline } from "#core/log/features/inline/inline-command.ts"
import { declinedIdOf, type InlineIdentity, readInlineId } from "#core/log/features/inline/inline-id.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { stampBatch } from "#core/records/stamp-batch.ts"
import { REFUSED, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { batchesOf, type FoundCommit, withTransactions } from "./found-commit.ts"
import { recoveryLimits } from "./limits.ts"
import { type SalvageParts } from "./salvage-parts.ts"
import { type NextSegment, type ValidCopy } from "./segment-loader.ts"
import { noteSkippedPack } from "./skipped-ranges.ts"
import { type StoredSegment } from "./unknown-segments.ts"

type Parts = Pick<SalvageParts, "store" | "state" | "ledger" | "isDryRun">

export class InlineCommits {
  readonly #parts: Parts
  /** Undefined after the last pack. */
  #nextPack: NextSegment | undefined
  /** The commits that have been read and not taken, newest first. */
  readonly #waiting: Array<FoundCommit> = []
  #waitingBytes = 0
  #newestMs = -1

  constructor(parts: Parts, nextPack: NextSegment) {
    this.#parts = parts
    this.#nextPack = nextPack
  }

  /** Returns the oldest commit if it was created by this time. A commit is returned twice if its pack was written twice. */
  readonly take = Effect.fnUntraced(function* (this: InlineCommits, untilMs: number) {
    while (this.#nextPack !== undefined && this.#mayLackOlder(untilMs)) {
      const pack = yield* this.#nextPack
      if (pack === undefined) this.#nextPack = undefined
      else if (typeof pack.copy === "string") yield* skipPack(this.#parts, pack.stored, pack.copy)
      else this.#add(pack.stored, pack.copy)
    }
    const oldest = this.#waiting.at(-1)
    if (oldest === undefined || oldest.command.createdAtMs > untilMs) return undefined
    this.#waitingBytes -= oldest.bytes.length
    return this.#waiting.pop()
  })

  /** Packs are in the order of the log, and a commit is decided within `limits.commandResolveMs` of its creation. */
  #mayLackOlder(untilMs: number): boolean {
    const nextMs = Math.min(untilMs, this.#waiting.at(-1)?.command.createdAtMs ?? Infinity)
    const isPassed = this.#newestMs > nextMs + limits.commandResolveMs + recoveryLimits.clockSkewMs
    return !isPassed && this.#waitingBytes < recoveryLimits.inlineBytesAhead
  }

  #add(stored: StoredSegment, copy: ValidCopy): void {
    const lacking = new Map<Uuid, { readonly builder: SegmentBuilder; readonly identity: InlineIdentity }>()
    for (const each of copy.summary.runs.flatMap((run) => batchesOf(copy.bytes, run))) {
      // Markers and skipped offsets belong to no commit.
      if (batchHeader.isControl(each.batch, 0) || batchHeader.recordCount(each.batch, 0) === 0) continue
      const identity = readInlineId(each.batch, 0)
      this.#newestMs = Math.max(this.#newestMs, identity.createdAtMs)
      if (isDecided(this.#parts.state, identity)) continue
      const commit = lacking.getOrInsertComputed(identity.segmentId, () => ({
        builder: new SegmentBuilder(),
        identity
      }))
      stampBatch(each.batch, 0, { baseOffset: 0, leaderEpoch: -1 })
      assert(commit.builder.add(each) !== REFUSED, "the batches of an inline commit must fit into one builder")
    }
    for (const { builder, identity } of lacking.values()) {
      const { command } = sealInline(builder, identity)
      const { bytes } = command
      const runs = command.runs.map((run) => withTransactions(bytes, run))
      this.#waiting.push({ command: { ...command, runs }, bytes, bucketSet: stored.address.bucketSet })
      this.#waitingBytes += bytes.length
    }
    this.#waiting.sort((left, right) => right.command.createdAtMs - left.command.createdAtMs)
  }
}

const skipPack = (parts: Parts, { key, address }: StoredSegment, why: string): Effect.Effect<void, MetadataError> => {
  parts.ledger.skipped(key, why)
  return parts.isDryRun ? Effect.void : noteSkippedPack(parts.store, address.segmentId)
}

/** Returns whether the log has decided this segment or inline commit, or no longer knows. */
export const isDecided = ({ segments }: Parts["state"], { segmentId, createdAtMs }: InlineIdentity): boolean =>
  createdAtMs <= segments.forgottenMs || segments.has(segmentId) || segments.has(declinedIdOf(segmentId))
