/**
 * The timeout of a `mirror` request [pure]. The command and the agent use the same value, because otherwise the shorter
 * of their timeouts would apply.
 */
import { type CommandArguments } from "#core/agent/cluster-commands.ts"
import { mirrorLimits } from "./limits.ts"

const SURVEYS: ReadonlySet<unknown> = new Set([
  "apply",
  "promote",
  "rollback",
  "end-feed",
  "confirm-owner",
  "late-partitions",
  "uncopied"
])

export const mirrorTimeoutMs = ({ action }: CommandArguments): number =>
  SURVEYS.has(action) ? mirrorLimits.mirrorSurveyMs : mirrorLimits.mirrorCommandMs
