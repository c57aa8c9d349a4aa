/**
 * All sections of the status, one on each line. This list loads their views, and only an agent loads their collectors.
 *
 * `#sections/NAME` is NAME/collect.ts. In the browser it is NAME/view.ts (`imports` in package.json), because the
 * bundler and the type checker of the page follow lazy imports too, and must not reach the agent's code.
 */
import { collectedBy } from "../view.ts"

export const archive = collectedBy(await import("./archive/view.ts"), () => import("#sections/archive"))
export const clients = collectedBy(await import("./clients/view.ts"), () => import("#sections/clients"))
export const erasure = collectedBy(await import("./erasure/view.ts"), () => import("#sections/erasure"))
export const events = collectedBy(await import("./events/view.ts"), () => import("#sections/events"))
export const format = collectedBy(await import("./format/view.ts"), () => import("#sections/format"))
export const groups = collectedBy(await import("./groups/view.ts"), () => import("#sections/groups"))
export const inline = collectedBy(await import("./inline/view.ts"), () => import("#sections/inline"))
export const latency = collectedBy(await import("./latency/view.ts"), () => import("#sections/latency"))
export const limits = collectedBy(await import("./limits/view.ts"), () => import("#sections/limits"))
export const mirrors = collectedBy(await import("./mirrors/view.ts"), () => import("#sections/mirrors"))
export const peerProof = collectedBy(await import("./peer-proof/view.ts"), () => import("#sections/peer-proof"))
export const shareGroups = collectedBy(await import("./share-groups/view.ts"), () => import("#sections/share-groups"))
export const snapshots = collectedBy(await import("./snapshots/view.ts"), () => import("#sections/snapshots"))
export const topics = collectedBy(await import("./topics/view.ts"), () => import("#sections/topics"))
export const transactions = collectedBy(await import("./transactions/view.ts"), () => import("#sections/transactions"))

export { agents } from "./overview/agents.ts"
export { placements } from "./overview/placements.ts"
export { buckets, regions } from "./overview/regions.ts"
