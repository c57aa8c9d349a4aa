/** Combines a partition's consecutive runs into pieces, each of which becomes one merged run [pure]. */
import { type PartitionState } from "#core/log/state/log-state.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type StoredRun } from "../rewrite/rewrite-kind.ts"
import { bytesOfRuns, pieceOf } from "../rewrite/stored-runs.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

/** Returns pieces of about `mergeRunBytes`. A short remainder is added to the previous piece. */
export const mergePiecesOf = (
  partition: PartitionState,
  generation: number,
  runs: ReadonlyArray<StoredRun>
): ReadonlyArray<RewritePiece> => {
  const { mergeRunBytes } = rewriteLimits
  const pieces: Array<Array<StoredRun>> = []
  let rest = bytesOfRuns(runs)
  let bytes = 0
  for (const stored of runs) {
    const { byteLength } = stored.run
    const isFull =
      bytes + byteLength > 2 * mergeRunBytes || (bytes >= mergeRunBytes && bytes + rest > 2 * mergeRunBytes)
    if (pieces.length === 0 || isFull) {
      pieces.push([])
      bytes = 0
    }
    pieces.at(-1)!.push(stored)
    bytes += byteLength
    rest -= byteLength
  }
  return pieces.map((piece) => pieceOf(partition, generation, piece))
}
