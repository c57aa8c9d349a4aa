/**
 * Observes in the metadata database how the cluster reacts to an outage: which agents leave and rejoin, which agent is
 * the sequencer, and how many copies are missing from the region's buckets.
 */
import { Effect, type Scope } from "effect"
import { isProduction } from "#core/model/agent-profile.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { drillLimits } from "./limits.ts"
import { countText } from "./report.ts"
import { type Screen } from "./screen.ts"

type Store = MetadataStore["Service"]

export interface Watch {
  /** Returns the latest count of missing copies, or undefined if they have not been counted yet. */
  readonly missingCopies: () => number | undefined
  /**
   * Waits until all of the region's agents and segment copies have been present for `drillHealedMs`. Returns the start
   * of that period in milliseconds since the drill started, or undefined on a timeout. Run this after the region has
   * been restored.
   */
  readonly healed: Effect.Effect<number | undefined>
}

interface Options {
  readonly store: Store
  readonly topology: Topology
  readonly region: string
  readonly screen: Screen
}

/** Records the state of the cluster before the outage, and then polls the database until the scope closes. */
export const startWatch = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<Watch, MetadataError, Scope.Scope> {
  const { store, topology, region, screen } = options
  const report = (what: string): void => screen.report("agents", what)
  const buckets = topology.buckets.filter((bucket) => bucket.region === region).map(({ name }) => name)
  let agents = yield* readAgents(store)
  let sequencer = yield* readSequencer(store)
  let missing: number | undefined
  /** The time since which all of the region's agents and segment copies have been present. */
  let completeSinceMs: number | undefined
  const needed = countIn(agents, region)
  if (sequencer !== "") report(`${sequencer} is the sequencer`)

  const pollAgents = Effect.gen(function* () {
    const [current, holder] = [yield* readAgents(store), yield* readSequencer(store)]
    for (const name of agents.keys())
      if (!current.has(name)) report(`${name} left the cluster: clients are no longer sent to it`)
    for (const name of current.keys()) if (!agents.has(name)) report(`${name} joined the cluster`)
    if (holder !== sequencer)
      report(`${holder} ${sequencer === "" ? "becomes the sequencer" : `takes over as sequencer from ${sequencer}`}`)
    agents = current
    sequencer = holder
  })

  const pollCopies = Effect.gen(function* () {
    const [atMs, before] = [screen.now(), missing ?? 0]
    missing = yield* countMissing(store, new Set(buckets))
    if (missing > 0 && before === 0)
      report(`segments could not be written to bucket ${buckets.join(" or ")}: they will be copied there later`)
    if (missing === 0 && before > 0) report("all missing copies are repaired")
    completeSinceMs = missing === 0 && countIn(agents, region) >= needed ? (completeSinceMs ?? atMs) : undefined
  })

  // A failed query is ignored, and the next poll repeats it.
  const poll = (query: Effect.Effect<void, MetadataError>, pauseMs: number) =>
    startBackgroundTask({ work: Effect.ignore(query), pauseMs })
  yield* poll(pollAgents, drillLimits.drillWatchMs)
  yield* poll(pollCopies, drillLimits.drillCopiesMs)
  const healed = Effect.gen(function* () {
    const deadlineMs = screen.now() + drillLimits.drillHealMs
    completeSinceMs = undefined
    while (screen.now() < deadlineMs) {
      if (screen.now() - (completeSinceMs ?? Infinity) >= drillLimits.drillHealedMs) return completeSinceMs
      yield* Effect.sleep(drillLimits.drillWatchMs)
    }
    return undefined
  })
  return { missingCopies: () => missing, healed }
})

/** Returns the region of each agent, by agent name. */
const readAgents = (store: Store): Effect.Effect<ReadonlyMap<string, string>, MetadataError> =>
  Effect.map(store.agents, (agents) => new Map(agents.filter(isProduction).map(({ name, region }) => [name, region])))

/** Counts a region's agents. Names are not compared, because agents may return under new names, as pods do. */
const countIn = (agents: ReadonlyMap<string, string>, region: string): number =>
  [...agents.values()].filter((each) => each === region).length

const readSequencer = (store: Store): Effect.Effect<string, MetadataError> =>
  Effect.map(store.shardNotes, ([note]) => note?.holder ?? "")

const countMissing = Effect.fnUntraced(function* (store: Store, buckets: ReadonlySet<string>) {
  let count = 0
  const limit = drillLimits.drillCopiesPage
  let after: { readonly segmentId: string; readonly bucket: string } | undefined
  for (let rows = 0; rows < drillLimits.drillCopiesCounted; rows += limit) {
    const page = yield* store.missingCopies(after === undefined ? { limit } : { after, limit })
    count += page.filter(({ bucket }) => buckets.has(bucket)).length
    after = page.at(-1)
    if (page.length < limit) break
  }
  return count
})

/** Formats the number of missing copies for the progress line. */
export const copiesText = (missing: number | undefined): string =>
  missing === undefined ? "" : `${countText(missing)} ${missing === 1 ? "copy" : "copies"} missing`
