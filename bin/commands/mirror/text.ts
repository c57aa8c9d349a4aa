/**
 * Formats the output of `meridian mirror apply` and `list` [pure]. Names come from another cluster, so all output
 * passes through `linesText`, which escapes them.
 */
import { plural } from "#core/model/text/formatting.ts"
import { type MirrorSummary } from "#replication/mirror/mirror-requests.ts"
import { type Difference } from "#replication/mirror/differences/difference-document.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { type GroupSync } from "#replication/mirror/status/mirror-report.ts"
import { type OffsetForecast } from "#replication/mirror/offsets/forecast.ts"
import { type SchemaStatus } from "#replication/mirror/plan/plan-document.ts"
import { subjectOf } from "#replication/mirror/document/placement-changes.ts"
import { type PlacementChange, type SourcePreview } from "#replication/mirror/document/preview.ts"
import { type Lines, linesText, listed, textTable } from "../shared/output.ts"

export interface Detail {
  readonly verbose: boolean
}

/** Returns the first items and a count of the rest, or all items with `--verbose`. */
export const shortened = (items: Lines, { verbose }: Detail): Lines => {
  const hidden = items.length - mirrorLimits.mirrorNamesShown
  return verbose || hidden <= 0 ? items : [...items.slice(0, -hidden), moreText(hidden)]
}

const moreText = (count: number): string => `and ${count} more (--verbose lists all)`

export const TRANSACTIONAL = "has transactional producers"

const PLANS: Readonly<Record<SourcePreview["topics"][number]["plan"], string>> = {
  create: "will be copied",
  follow: "is being copied",
  promoted: "is promoted",
  trouble: "cannot be copied"
}

export const previewText = (preview: SourcePreview, detail: Detail = { verbose: false }): string => {
  const { topics, others, groups, acls, skipped, troubles, warnings = [] } = preview
  // A topic that needs attention is never hidden.
  const shown = topics.filter(
    ({ why, isTransactional }, index) =>
      detail.verbose || index < mirrorLimits.mirrorNamesShown || why !== undefined || isTransactional
  )
  const hidden = shown.length === topics.length ? [] : [moreText(topics.length - shown.length)]
  const rows = shown.map(({ sourceTopic, topic, partitions, plan, why, isTransactional }) => {
    const notes = [
      topic !== sourceTopic && ` as ${topic}`,
      why !== undefined && `: ${why}`,
      isTransactional && `; ${TRANSACTIONAL}`
    ]
    return [sourceTopic, String(partitions), [PLANS[plan], ...notes.filter((note) => note !== false)].join("")]
  })
  return linesText(
    rows.length === 0 ? [] : [...textTable(["topic", "partitions", ""], rows), ...hidden],
    listed("not matched", unmatchedLines(others, detail)),
    placementLines(preview.placements ?? [], detail),
    forecastLines(preview.forecasts ?? [], detail),
    differenceLines(preview.differences, detail),
    listed("skipped", skipped),
    listed("warnings", warnings),
    listed("problems", troubles),
    [
      `groups: ${groups.matched} of ${groups.all} matched${copiedText(groups, detail)}`,
      ...(acls === undefined ? [] : [`ACLs: ${acls.here} here, from ${acls.all} at the source`])
    ]
  )
}

const HOW_TO_ACCEPT = "each blocks the promotion until it is fixed, or until `accept` in the mirror file has its name"
const NO_FIX = "none, so check that no application depends on it"

/** Prints nothing if the clusters were not compared. Only `--verbose` describes the accepted differences. */
export const differenceLines = (differences: ReadonlyArray<Difference> | undefined, { verbose }: Detail): Lines => {
  if (differences?.length === 0) return ["differences from the source: none"]
  const { accepted = [], open = [] } = Object.groupBy(differences ?? [], (each) =>
    each.isAccepted ? "accepted" : "open"
  )
  return listed("differences from the source", [
    ...[...open, ...(verbose ? accepted : [])].flatMap(({ name, description, affected, fixes, isAccepted }) => [
      `${name}${isAccepted ? " (accepted)" : ""}: ${description}`,
      `    affects: ${affected}`,
      ...(fixes.length === 0 ? [NO_FIX] : fixes).map((fix) => `    fix: ${fix}`)
    ]),
    ...(open.length === 0 ? [] : [HOW_TO_ACCEPT]),
    ...(accepted.length === 0 || verbose ? [] : [`accepted: ${accepted.map(({ name }) => name).join(", ")}`])
  ])
}

const unmatchedLines = (others: SourcePreview["others"], detail: Detail): Lines =>
  [...Map.groupBy(others, ({ why }) => why)].map(([why, some]) => {
    const topics = some.map(({ sourceTopic }) => sourceTopic)
    return `${shortened(topics, detail).join(", ")}: ${why}`
  })

const placementLines = (changes: ReadonlyArray<PlacementChange>, detail: Detail): Lines => {
  const groups = Map.groupBy(changes, ({ from, to }) => (from === undefined ? to : `from ${from} to ${to}`))
  const lines = Array.from(groups, ([change, some]) => {
    // Future topics are never hidden.
    const [named, future] = [some.flatMap(({ topic }) => topic ?? []), some.filter(({ topic }) => topic === undefined)]
    return `${change}: ${[...shortened(named, detail), ...future.map(subjectOf)].join(", ")}`
  })
  return listed(changes.every(({ from }) => from === undefined) ? "placement" : "placement changes", lines)
}

/** Lists the topics by the reason why their offsets are the same at the source, or are not. */
export const forecastLines = (forecasts: ReadonlyArray<OffsetForecast>, detail: Detail): Lines => {
  const lines = [...Map.groupBy(forecasts, ({ why }) => why)].map(([why, some]) => {
    const names = some.map(({ topic }) => topic)
    const topics = shortened(names, detail).join(", ")
    return some[0]!.isIdentical
      ? `${topics}: identical in both clusters, because ${why}`
      : `${topics}: different, because ${why}; committed offsets are translated, but offsets that are stored outside Kafka are not`
  })
  return listed("offsets after the promotion", lines)
}

const copiedText = ({ matched, copied }: SourcePreview["groups"], detail: Detail): string => {
  if (copied === undefined || matched === 0) return ""
  if (copied.length === 0) return "; none has committed offsets in the topics that will be copied"
  return `; with committed offsets in these topics: ${shortened(copied, detail).join(", ")}`
}

/** Lists the reasons why a promotion or a rollback is refused. Returns undefined if there are none. */
export const refusalText = (subject: string, refusals: Lines, isDryRun: boolean): string | undefined =>
  linesText(listed(`the ${subject} ${isDryRun ? "would be" : "is"} refused`, refusals)).trimEnd() || undefined

export const summaryText = ({ name, isPaused, topics, promoted }: MirrorSummary): string =>
  `mirror ${name}${isPaused ? " (paused)" : ""}: ${plural(topics, "topic")}${promoted === 0 ? "" : `, ${promoted} promoted`}`

export const groupsText = (groups: ReadonlyArray<GroupSync>): string => {
  const counts = [...Map.groupBy(groups, ({ state }) => state)].map(([state, { length }]) => `${length} ${state}`)
  return `groups: ${counts.length === 0 ? "none" : counts.join(", ")}`
}

export const schemaLines = (status: SchemaStatus | undefined): Lines => {
  if (status === undefined) return []
  const { state, lastPass: last } = status
  const copied =
    last && `; ${plural(last.versions, "version")} of ${plural(last.subjects, "subject")} as of ${last.time}`
  return [`schemas: ${state === "ended" ? "copied until the promotion" : state}${copied ?? ""}`]
}
