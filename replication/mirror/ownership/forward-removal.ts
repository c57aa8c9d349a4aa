/** Checks a mirror document that removes `forward`, because producers that have moved then get a fatal error [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type CollectedReports } from "../status/collected-reports.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { mirrorIn, mirrorResource } from "../mirrors-in-log.ts"
import { type SourcePreview } from "../document/preview.ts"
import { namesText } from "../mirrored-topic.ts"

export const removesForward = (state: LogState, { name, forward }: MirrorDocument): boolean =>
  forward !== true && mirrorIn(state.configsOf(mirrorResource(name)))?.document.forward === true

/** Adds a problem if agents report recent producers. Otherwise it adds a warning, because the reports can be incomplete. */
export const withForwardRemoval = (
  preview: SourcePreview,
  { state, reports, atMs }: CollectedReports,
  { allowsActiveClients }: { readonly allowsActiveClients: boolean }
): SourcePreview => {
  const writers = [...reports.values()]
    .flatMap(({ forwarded }) => forwarded?.writers ?? [])
    .filter(
      ({ topic, lastAtMs }) =>
        atMs - lastAtMs < mirrorLimits.mirrorRecentWritesMs && isMirrored(state.topicByName(topic))
    )
    .map(({ clientId, topic }) => `${JSON.stringify(clientId)} on ${topic}`)
  const recent = writers.length === 0 ? "" : ` (recent producers: ${namesText([...new Set(writers)].toSorted())})`
  const effect = `the file ends write forwarding, so writes to mirror topics get POLICY_VIOLATION${recent}`
  if (writers.length === 0 || allowsActiveClients)
    return { ...preview, warnings: [effect, ...(preview.warnings ?? [])] }
  const message = `${effect}: write \`forward: true\`, or add --allow-active-clients`
  return { ...preview, problems: [...preview.problems, { path: "forward", message }] }
}
