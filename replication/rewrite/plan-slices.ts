/**
 * Divides the outputs of a merge plan into the slices whose inputs a worker reads at once [pure].
 *
 * A plan does not record its slices, and a worker may have less memory than the planner assumed. The worker therefore
 * finds its own slices. Their boundaries affect the number of GETs, but not the bytes of the outputs.
 */
import { type PlannedOutput } from "#core/log/features/rewrites/format.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

export type PlanInputs = ReadonlyMap<RewritePiece, ReadonlyArray<RunRef>>

/**
 * Each slice has at most `memoryBytes` of input, unless it is a single output. A slice that is half full also ends
 * where the following outputs read only later segments, because a segment that two slices share costs two GETs.
 */
export const slicesOf = (
  outputs: ReadonlyArray<PlannedOutput>,
  inputs: PlanInputs,
  memoryBytes: number
): ReadonlyArray<ReadonlyArray<PlannedOutput>> => {
  const slices: Array<Array<PlannedOutput>> = []
  let open = { bytes: Infinity, lastSeq: 0 }
  for (const output of outputs) {
    const { bytes, firstSeq, lastSeq } = extentOf(output, inputs)
    if (open.bytes + bytes > memoryBytes || (2 * open.bytes >= memoryBytes && firstSeq > open.lastSeq)) {
      slices.push([])
      open = { bytes: 0, lastSeq: 0 }
    }
    slices.at(-1)!.push(output)
    open = { bytes: open.bytes + bytes, lastSeq: Math.max(open.lastSeq, lastSeq) }
  }
  return slices
}

const extentOf = ({ pieces }: PlannedOutput, inputs: PlanInputs): Record<"bytes" | "firstSeq" | "lastSeq", number> => ({
  bytes: pieces.reduce((sum, { inputBytes }) => sum + inputBytes, 0),
  firstSeq: Math.min(...pieces.map((piece) => inputs.get(piece)![0]!.segment.seq)),
  lastSeq: Math.max(...pieces.map((piece) => inputs.get(piece)!.at(-1)!.segment.seq))
})
