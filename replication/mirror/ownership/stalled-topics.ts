/**
 * Refuses a promotion or a rollback that waits for records which are not being transferred.
 *
 * A pinned topic has no agent while its region is down, and the command would wait forever. Other failures may end at
 * any moment. The command waits for that, but a dry run must not predict it.
 */
import { Effect } from "effect"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { collectReports } from "../status/collected-reports.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorReport } from "../status/mirror-report.ts"
import { copiersOf } from "../mirrored-topic.ts"

interface Waiting {
  readonly pending: ReadonlyArray<{ readonly topic: string; readonly behind: number | undefined }>
  readonly refusals: ReadonlyArray<string>
}

export const refuseIfStalled = Effect.fnUntraced(function* <Response extends Waiting>(
  cluster: Parameters<typeof collectReports>[0],
  { name, isDryRun }: { readonly name: string; readonly isDryRun: boolean },
  response: Response
): Effect.fn.Return<Response> {
  const { log, directory } = cluster
  const lagging = response.pending.flatMap(({ topic, behind = 0 }) =>
    behind > 0 ? (log.state.topicByName(topic) ?? []) : []
  )
  if (lagging.length === 0 || response.refusals.length > 0) return response
  const reports = isDryRun ? [...(yield* collectReports(cluster, name)).reports.values()] : []
  const failures = new Map(reports.flatMap(failuresIn))
  const refusals = lagging.flatMap((topic) => {
    const why =
      copiersOf(topic, directory.members()).length === 0
        ? `${pinnedRegionOf(topic.configs) ?? "the cluster"} has no live agent for it: see \`meridian status\``
        : failures.get(topic.name)
    return why === undefined ? [] : [`topic ${topic.name}: its last records are not being transferred: ${why}`]
  })
  return { ...response, refusals: refusals.slice(0, mirrorLimits.mirrorProblemsShown) }
})

const failuresIn = ({ partitions, feed, problem }: MirrorReport) =>
  [
    ...partitions.map(
      ({ topic, trouble, lag }) => [topic, trouble ?? (lag === undefined ? problem : undefined)] as const
    ),
    ...(feed?.partitions ?? []).map(({ topic, failure }) => [topic, failure] as const)
  ].filter(([, why]) => why !== undefined)
