/**
 * The status of a cluster as one document, for operators and their scripts. `GET /status` and `meridian status --json`
 * return it. It consists of the overview (regions/status/overview.ts) and the fields of the sections below.
 *
 * The field names are a public interface. Fields may be added, but none may be removed or change its meaning. `null`
 * means that a value is unknown or does not apply. Times are in UTC.
 *
 * `#sections/NAME` is sections/NAME/collect.ts in the program, and sections/NAME/view.ts in the browser (`imports` in
 * package.json). The page therefore contains the views of the same sections, but none of the agent's code.
 */
import { section as events } from "#sections/events"
import { section as format } from "#sections/format"
import { section as groups } from "#sections/groups"
import { section as latency } from "#sections/latency"
import { section as limits } from "#sections/limits"
import { section as mirrors } from "#sections/mirrors"
import { section as peerProof } from "#sections/peer-proof"
import { section as snapshots } from "#sections/snapshots"
import { section as topics } from "#sections/topics"
import { section as transactions } from "#sections/transactions"
import { agents } from "./sections/overview/agents.ts"
import { placements } from "./sections/overview/placements.ts"
import { buckets, regions } from "./sections/overview/regions.ts"

/** The sections, in the order in which the terminal and the page show them. */
export const SECTIONS = [
  regions,
  topics,
  groups,
  events,
  mirrors,
  placements,
  agents,
  buckets,
  latency,
  transactions,
  snapshots,
  format,
  limits,
  peerProof
] as const

/** The intersection of the fields that the sections show. */
export type ClusterStatus = (typeof SECTIONS)[number]["view"] extends (status: infer All) => unknown ? All : never
