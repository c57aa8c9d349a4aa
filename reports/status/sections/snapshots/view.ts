/** The snapshots, which keep their records from retention and compaction until they expire [pure]. */
import { agoText, firstItemsText } from "#core/model/text/formatting.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { adviceCell, type Cell, countCell } from "../../cell.ts"
import { nameOf, note, onPage, type SectionView, table } from "../../view.ts"

export interface SnapshotsFields {
  /** The snapshots that have been taken, oldest first. */
  readonly snapshots: ReadonlyArray<{
    readonly name: string
    readonly takenAt: string
    readonly expiresAt: string
    readonly topics: Shortened<string>
    readonly partitions: number
  }>
}

export const section: SectionView<SnapshotsFields> = {
  title: "Snapshots",
  position: 110,
  view: ({ snapshots, time }) => {
    if (snapshots.length === 0)
      return [onPage(note(undefined, "No snapshot keeps records from retention or compaction."))]
    return [
      table(snapshots, {
        nameOf,
        columns: [
          { head: "snapshot", kind: "name", cell: nameOf },
          { head: "topics", kind: "sentence", cell: ({ topics }) => firstItemsText(topics.shown, topics.total) },
          { head: "partitions", kind: "number", isOptional: true, cell: ({ partitions }) => countCell(partitions) },
          { head: "age", kind: "number", isOptional: true, cell: ({ takenAt }) => agoText(takenAt, time) },
          { head: "expires in", kind: "number", cell: ({ expiresAt }) => agoText(time, expiresAt) }
        ]
      }),
      note(undefined, snapshotAdvice(snapshots.length === 1 ? snapshots[0]!.name : "NAME"))
    ]
  }
}

/** Meridian has validated the name, so it needs no quoting. */
export const snapshotAdvice = (name: string): Cell =>
  adviceCell(
    "Until it expires, a snapshot keeps its records past their retention and compaction, and its topics cannot be deleted. " +
      `\`meridian snapshot delete ${name}\` ends it earlier.`
  )
