/** Reads the snapshots from the log state, which holds at most `logLimits.snapshotsMax` of them. */
import { partitionCountOf } from "#core/log/features/snapshots/snapshots.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { statusLimits } from "../../limits.ts"
import { defineSection } from "../../collector.ts"
import { section as view } from "./view.ts"

export const section = defineSection(view, {
  collect: ({ log: { state } }) => ({
    snapshots: state.snapshots.taken.map((snapshot) => {
      const { name, takenAtMs, expiresAtMs, topics } = snapshot
      const shown = topics.slice(0, statusLimits.statusNamesMax).map(({ topicId }) => state.topicById(topicId)!.name)
      return {
        name,
        takenAt: isoTime(takenAtMs),
        expiresAt: isoTime(expiresAtMs),
        topics: { total: topics.length, shown },
        partitions: partitionCountOf(snapshot)
      }
    })
  })
})
