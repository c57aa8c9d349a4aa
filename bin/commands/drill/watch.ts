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

interface Seen {
  /** The region of each agent, by agent name. */
  agents: ReadonlyMap<string, string>
  sequencer: string
  missing: number | undefined
  /** The time since which all of the region's agents and segment copies have been present. */
  completeSinceMs: number | undefined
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
  const { store, region, screen } = options
  const before = yield* readAgents(store)
  const needed = countIn(before, region)
  const seen: Seen = {
    agents: before,
    sequencer: yield* readSequencer(store),
    missing: undefined,
    completeSinceMs: undefined
  }
  if (seen.sequencer !== "") screen.report("agents", `${seen.sequencer} is the sequencer`)
  // A failed query is ignored, and the next poll repeats it.
  const poll = (query: Effect.Effect<void, MetadataError>, pauseMs: number) =>
    startBackgroundTask({ work: Effect.ignore(query), pauseMs })
  yield* poll(pollAgents(options, seen), drillLimits.drillWatchMs)
  yield* poll(pollCopies(options, seen, needed), drillLimits.drillCopiesMs)
  const healed = Effect.gen(function* () {
    const deadlineMs = screen.now() + drillLimits.drillHealMs
    seen.completeSinceMs = undefined
    while (screen.now() < deadlineMs) {
      const sinceMs = seen.completeSinceMs
      if (sinceMs !== undefined && screen.now() - sinceMs >= drillLimits.drillHealedMs) return sinceMs
      yield* Effect.sleep(drillLimits.drillWatchMs)
    }
    return undefined
  })
  return { missingCopies: () => seen.missing, healed }
})

const readAgents = (store: Store): Effect.Effect<ReadonlyMap<string, string>, MetadataError> =>
  Effect.map(store.agents, (agents) => new Map(agents.filter(isProduction).map(({ name, region }) => [name, region])))

/** Counts a region's agents. Names are not compared, because agents may return under new names, as pods do. */
const countIn = (agents: ReadonlyMap<string, string>, region: string): number =>
  [...agents.values()].filter((each) => each === region).length

const readSequencer = (store: Store): Effect.Effect<string, MetadataError> =>
  Effect.map(store.shardNotes, ([note]) => note?.holder ?? "")

const pollAgents = Effect.fnUntraced(function* ({ store, screen }: Options, seen: Seen) {
  const agents = yield* readAgents(store)
  const sequencer = yield* readSequencer(store)
  const before = seen.agents
  seen.agents = agents
  for (const name of before.keys()) {
    if (!agents.has(name)) screen.report("agents", `${name} left the cluster: clients are no longer sent to it`)
  }
  for (const name of agents.keys()) if (!before.has(name)) screen.report("agents", `${name} joined the cluster`)
  if (sequencer === seen.sequencer) return
  screen.report(
    "agents",
    seen.sequencer === ""
      ? `${sequencer} becomes the sequencer`
      : `${sequencer} takes over as sequencer from ${seen.sequencer}`
  )
  seen.sequencer = sequencer
})

const pollCopies = Effect.fnUntraced(function* (
  { store, topology, region, screen }: Options,
  seen: Seen,
  needed: number
) {
  const buckets = topology.buckets.filter((bucket) => bucket.region === region).map(({ name }) => name)
  const atMs = screen.now()
  const missing = yield* countMissing(store, new Set(buckets))
  if (missing > 0 && (seen.missing ?? 0) === 0) {
    screen.report(
      "agents",
      `segments could not be written to bucket ${buckets.join(" or ")}: they will be copied there later`
    )
  }
  if (missing === 0 && (seen.missing ?? 0) > 0) screen.report("agents", "all missing copies are repaired")
  seen.missing = missing
  const isComplete = missing === 0 && countIn(seen.agents, region) >= needed
  seen.completeSinceMs = isComplete ? (seen.completeSinceMs ?? atMs) : undefined
})

const countMissing = Effect.fnUntraced(function* (store: Store, buckets: ReadonlySet<string>) {
  let count = 0
  let rows = 0
  const limit = drillLimits.drillCopiesPage
  let after: { readonly segmentId: string; readonly bucket: string } | undefined
  while (rows < drillLimits.drillCopiesCounted) {
    const page = yield* store.missingCopies(after === undefined ? { limit } : { after, limit })
    count += page.filter(({ bucket }) => buckets.has(bucket)).length
    rows += page.length
    after = page.at(-1)
    if (page.length < limit) break
  }
  return count
})

/** Formats the number of missing copies for the progress line. */
export const copiesText = (missing: number | undefined): string =>
  missing === undefined ? "" : `${countText(missing)} ${missing === 1 ? "copy" : "copies"} missing`
