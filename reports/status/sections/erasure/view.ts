/** Whether deleted records leave the buckets within the erasure deadline [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { note, onPage, type SectionView } from "../../view.ts"

export interface ErasureFields {
  readonly erasure?: ErasureStatus
}

export interface ErasureStatus {
  /** The setting `storage.erasure.deadline.ms`. */
  readonly deadlineMs: number
  /** The records that were deleted before this time are erased. It is null until the agents have confirmed such a time. */
  readonly erasedThrough: string | null
  readonly isOverdue: boolean
  /** What delays erasures now, as one clause for each cause. */
  readonly delays: ReadonlyArray<string>
}

export const erasureLines = ({
  deadlineMs,
  erasedThrough,
  isOverdue,
  delays
}: ErasureStatus): [string, ...Array<string>] => {
  const deadline = `the erasure deadline of ${durationText(deadlineMs)}`
  const erased = `records that were deleted before ${erasedThrough?.replace(/\.\d+/, "")} are erased`
  const summary =
    erasedThrough === null
      ? `${deadline} ${isOverdue ? "has been missed" : "has not been confirmed yet"}`
      : `${erased}, which ${isOverdue ? "misses" : "meets"} ${deadline}`
  return [summary, ...delays]
}

export const section: SectionView<ErasureFields> = {
  title: "Erasure",
  position: 112,
  view: ({ erasure }) => {
    if (erasure === undefined) return []
    const block = note("erasure", ...erasureLines(erasure))
    return [erasure.isOverdue ? block : onPage(block)]
  }
}
