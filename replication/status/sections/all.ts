/**
 * All sections of the status, one on each line.
 *
 * `#sections/NAME` is NAME/collect.ts in the program, and NAME/view.ts in the browser (`imports` in
 * package.json). The page therefore contains the views of the same sections, but none of the agent's code.
 */
export { section as events } from "#sections/events"
export { section as format } from "#sections/format"
export { section as groups } from "#sections/groups"
export { section as latency } from "#sections/latency"
export { section as limits } from "#sections/limits"
export { section as mirrors } from "#sections/mirrors"
export { section as peerProof } from "#sections/peer-proof"
export { section as snapshots } from "#sections/snapshots"
export { section as topics } from "#sections/topics"
export { section as transactions } from "#sections/transactions"
export { agents } from "./overview/agents.ts"
export { placements } from "./overview/placements.ts"
export { buckets, regions } from "./overview/regions.ts"
