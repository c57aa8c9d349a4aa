/**
 * Verifies that bytes are a complete, intact segment before it is copied [pure].
 *
 * The header, footer and trailer have their own checksum, and the run checksums cover all other bytes. The batches are
 * not validated again.
 */
import { crc32c } from "#core/records/crc32c.ts"
import { type SegmentIdentity } from "./segment-key.ts"
import { segmentLimits } from "./limits.ts"
import { SegmentFormatError, checkSegmentHeader, decodeFooter, decodeIndex } from "./segment-format.ts"

/**
 * Returns any problem that is visible in the object's last bytes. `tail` must have at least SEGMENT_TAIL_BYTES, or be
 * the whole object.
 */
export const findTailProblem = (tail: Buffer, objectBytes: number, address: SegmentIdentity): string | undefined =>
  faultOf(() => {
    const footer = decodeFooter(tail, objectBytes)
    // The footer is longer than `tail`. `decodeFooter` has checked that the footer's location fits the object's size,
    // and nothing more can be checked.
    if (footer.kind === "need-more") return undefined
    const { segmentId, createdAtMs } = footer.index
    const isExpected = segmentId === address.segmentId && createdAtMs === address.createdAtMs
    return isExpected ? undefined : `it is segment ${segmentId}, created at ${createdAtMs}`
  })

/**
 * Verifies the whole object, and returns the problem if there is one. It yields between slices, so that it does not
 * block the event loop.
 */
export function* findSegmentProblem(bytes: Buffer, address: SegmentIdentity): Generator<void, string | undefined> {
  const fault = faultOf(() => {
    checkSegmentHeader(bytes)
    return findTailProblem(bytes, bytes.length, address)
  })
  if (fault !== undefined) return fault
  for (const [number, run] of decodeIndex(bytes).runs.entries()) {
    const end = run.byteOffset + run.byteLength
    let crc = 0
    for (let at = run.byteOffset; at < end; at += segmentLimits.repairCheckSliceBytes) {
      crc = crc32c(bytes.subarray(at, Math.min(end, at + segmentLimits.repairCheckSliceBytes)), crc)
      yield
    }
    if (crc !== run.crc) return `run ${number}: its checksum does not match the index`
  }
  return undefined
}

/** Converts a SegmentFormatError into its message. Any other error is a defect. */
const faultOf = (check: () => string | undefined): string | undefined => {
  try {
    return check()
  } catch (error) {
    if (error instanceof SegmentFormatError) return error.message
    throw error
  }
}
