/** Builds the command that commits batches inline (format.ts) [pure]. */
import { type Uuid } from "#core/model/uuid.ts"
import { type SealedSegment, type SegmentBuilder } from "#core/segment/segment-builder.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { type InlineIdentity } from "./inline-id.ts"
import { type CommitInline } from "./format.ts"

export interface SealedInline extends Pick<SealedSegment, "slotOf"> {
  readonly command: CommitInline
}

/** Seals the builder. The command has a copy of the segment's data, without its header and index. */
export const sealInline = (builder: SegmentBuilder, identity: InlineIdentity, previousId?: Uuid): SealedInline => {
  const { chunks, runs, slotOf } = builder.seal(identity)
  const command: CommitInline = {
    kind: "commit-inline",
    ...identity,
    previousId,
    bytes: chunks[0].subarray(SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES + builder.byteLength),
    runs: runs.map((run) => ({ ...run, byteOffset: run.byteOffset - SEGMENT_HEADER_BYTES }))
  }
  return { command, slotOf }
}
