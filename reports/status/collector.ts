/**
 * The agent's half of a status section: how its fields and problems are collected. view.ts describes the other half.
 *
 * An open page requests the status every second, and a cluster may have 100,000 partitions. A collector therefore limits
 * the length of its lists (`Largest`), and yields during long loops. Everybody who may describe the cluster sees the
 * status, so its fields must contain no secrets, principals or records.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Reporter } from "#regions/agent-report.ts"
import { type Assembled, type StatusFacts } from "./overview/assemble.ts"
import { type StatusProblem } from "./overview/overview.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type MirrorPlan } from "#replication/mirror/plan/plan-document.ts"
import { type SectionView } from "./view.ts"

/** A collector returns the optional fields too. `collectedBy` (view.ts) recognizes its section by them. */
export interface Section<Fields, Services> extends SectionView<Required<Fields>> {
  /** Runs once, when the agent starts. It may use any of the agent's services. */
  readonly start: Effect.Effect<Collector<Fields>, never, Services>
}

export interface Collector<Fields> {
  /** Runs on the agent that responds to a request for the status. */
  readonly collect: (source: StatusSource) => Collected<Fields> | Effect.Effect<Collected<Fields>>
  /** Runs every second on every agent, with the monotonic time. It must be quick. */
  readonly sample?: (nowMs: number) => void
  /** Returns the fields that every agent adds to its report. `collect` reads them with `reportsWith`. */
  readonly report?: () => object
  /** Removes the values of configs, for callers that may lack the permission DescribeConfigs. */
  withoutConfigs?(fields: Fields): Fields
  /** Removes what identifies clients, for the callers of an HTTP port that may not see it without a token. */
  withoutClientIds?(fields: Fields): Fields
}

/** Any problem makes the cluster `degraded`. */
export type Collected<Fields> = Required<Fields> & { readonly problems?: ReadonlyArray<StatusProblem> }

export interface StatusSource extends Assembled, Pick<StatusFacts, "nowMs" | "topology"> {
  readonly log: Pick<CommitLog["Service"], "state" | "databaseMs">
  readonly topics: StatusFacts["log"]["topics"]
  /** The names of the agents that have not left the cluster, and the reports of those that have sent one. */
  readonly members: ReadonlyArray<string>
  readonly reports: ReadonlyArray<Reporter>
  readonly mirrorPlans: ReadonlyArray<MirrorPlan>
}

/** Joins the two halves of a section. A collector that needs no services or state can be given directly. */
export const defineSection = <Fields, Services = never>(
  view: SectionView<Fields>,
  start: NoInfer<Collector<Fields>> | Effect.Effect<NoInfer<Collector<Fields>>, never, Services>
): Section<Fields, Services> => ({ ...view, start: "collect" in start ? Effect.succeed(start) : start })

/** Keeps the largest of many items in descending order, and counts all of them. */
export class Largest<Item> {
  readonly #shownMax: number
  readonly #kept: Array<{ readonly size: number; readonly item: Item }> = []
  #total = 0

  constructor(shownMax: number) {
    this.#shownMax = shownMax
  }

  /** `make` is called only if the item is large enough. */
  add(size: number, make: () => Item): void {
    this.#total += 1
    const rank = this.#kept.findLastIndex((other) => other.size >= size) + 1
    if (rank >= this.#shownMax) return
    this.#kept.splice(rank, 0, { size, item: make() })
    if (this.#kept.length > this.#shownMax) this.#kept.pop()
  }

  list(): Shortened<Item> {
    return { total: this.#total, shown: this.#kept.map(({ item }) => item) }
  }
}
