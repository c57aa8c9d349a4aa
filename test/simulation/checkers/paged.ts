/**
 * Checks that a window's runs are in index pages at the moment when its `indexed` entry appears in the database.
 * Several agents write the pages concurrently, and a page that arrives just after the entry would seldom be missed by a
 * fetch.
 */
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { type Window } from "#core/log/upkeep/window.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"

export const checkPaged = ({ truth, cluster: { database } }: Simulation, { after, through }: Window): void => {
  const ofWindow = truth.livingSegments().filter(({ seq }) => seq > after && seq <= through)
  for (const { seq, effect } of ofWindow) {
    for (const run of effect.runs.filter((each) => truth.references.hasRun(each))) {
      const { topicId, partition, baseOffset: offset } = run
      const query = { kind: "offset", offset } as const
      const row = database.readTruth(database.truth.findIndexPage({ topicId, partition, query }))
      const runs = row !== undefined && offset < row.nextOffset ? decodeIndexPage(row).runs : undefined
      if (runs?.run(runs.runIndexOf(offset)).segment.segmentId === effect.segmentId) continue
      throw new CheckFailed("paged", "a run has left memory that is in no page", { seq, topicId, partition, offset })
    }
  }
}
