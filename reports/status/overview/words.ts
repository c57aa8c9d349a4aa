/** Describes the parts of the overview [pure]. The terminal and the status page use the same texts. */
import { isoTime } from "#core/model/text/formatting.ts"
import { type BucketStatus, type DatabaseSurvivalStatus, type RegionStatus, type StatusProblem } from "./overview.ts"
import { type Remedy } from "./remedies.ts"

/** Returns the time, in whole seconds, at which something started that has lasted `forMs`. */
export const sinceOf = (nowMs: number, forMs: number | undefined): string | null =>
  forMs === undefined ? null : isoTime(Math.round((nowMs - forMs) / 1_000) * 1_000)

export const problem = (
  kind: StatusProblem["kind"],
  name: string,
  text: string,
  remedy: Remedy,
  { why = null, since = null }: Partial<Pick<StatusProblem, "why" | "since">> = {}
): StatusProblem => ({ kind, name, text, why, since, ...remedy })

/** `a, b and c`, or `a, b or c`. */
export const allOf = (names: ReadonlyArray<string>): string => new Intl.ListFormat("en-GB").format(names)
export const anyOf = (names: ReadonlyArray<string>): string =>
  new Intl.ListFormat("en-GB", { type: "disjunction" }).format(names)

export const capitalized = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}`

export const sentence = (text: string): string => `${capitalized(text)}${text.endsWith(".") ? "" : "."}`

/** Warns that a drain does not move the clients of pinned topics. `topics` lists them. */
export const pinnedWarning = (region: string, topics: string): string =>
  `the agents of ${region} keep serving the topics that are pinned to it: ${topics}. ` +
  "The clients of those topics stay connected, and cannot use them while the agents are stopped"

/** The kinds of problem that are displayed with their kind and name in front of the text. */
const NAMED = new Set<StatusProblem["kind"]>(["region", "bucket", "agent"])

/** Formats a problem with its subject: `bucket west does not accept writes`. */
export const problemText = ({ kind, name, text }: StatusProblem): string => {
  if (kind === "copies") return `bucket ${name} ${text}`
  return NAMED.has(kind) ? `${kind} ${name} ${text}` : text
}

const GOALS = {
  region: "survives a region failure",
  zone: "survives a zone failure only",
  none: "has no survival goal",
  unknown: "survival goal unknown"
} as const

export const survivalText = (goal: DatabaseSurvivalStatus["goal"]): string => GOALS[goal]

/** Formats the name of an agent group: `analytics (read-only)`. */
export const agentGroupText = ({ name, isReadOnly }: { readonly name: string; readonly isReadOnly: boolean }): string =>
  isReadOnly ? `${name} (read-only)` : name

/** A region without live agents has been down since its last agent stopped responding. */
export const downSince = ({ agents }: RegionStatus): string | undefined => {
  const times = agents.flatMap(({ since }) => since ?? [])
  return times.toSorted().at(-1)
}

/** An evacuation removes a region's buckets from the quorum, after which they may be switched off. */
export const isEvacuated = ({ membership }: BucketStatus): boolean => membership === "leaving" || membership === "left"

/** Names the maintenance of a drained region, given its buckets. */
export const maintenanceOf = (buckets: ReadonlyArray<BucketStatus>): string => {
  if (buckets.some(({ membership }) => membership === "leaving")) return "being evacuated"
  return buckets.some(isEvacuated) ? "evacuated" : "drained"
}
