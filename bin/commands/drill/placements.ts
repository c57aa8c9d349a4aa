/**
 * The drill's test of the other placements (docs/topics.md). Each gets a topic with the same clients and checks as
 * the drill's main topic, which has the placement `quorum`.
 *
 * The region is restored afterwards, so no placement may lose a record. The placements differ in how long their clients pause.
 */
import { Effect, Exit, Scope } from "effect"
import { INLINE_CONFIG, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type CreateTopic, type Load, type LoadOptions, startLoad, type Starting } from "./load.ts"
import { type PlacementReport } from "./report.ts"

interface Options extends LoadOptions {
  readonly createTopic: CreateTopic
  /** The region that the drill takes down. */
  readonly region: string
}

interface Tested {
  readonly placement: string
  readonly inline: "true" | "false"
}

/** One local topic is pinned to the region that goes down, and one to a region that stays up. */
const testedPlacements = ({ regions, region }: Options): ReadonlyArray<Tested> => {
  const pinned = [regions.find(({ name }) => name === region), regions.find(({ name }) => name !== region)]
  const placements = ["async", ...pinned.flatMap((each) => (each === undefined ? [] : `local:${each.name}`))]
  // An inline write would not depend on the placement's buckets.
  const withoutInline = placements.map((placement): Tested => ({ placement, inline: "false" }))
  return [{ placement: "quorum", inline: "true" }, ...withoutInline]
}

interface Started<Report> {
  readonly clients: Load["clients"]
  readonly finish: Effect.Effect<Report>
}

export const startPlacements = Effect.fnUntraced(function* (
  options: Options
): Starting<Started<ReadonlyArray<PlacementReport>>, never> {
  const start = (tested: Tested, index: number) => startOrSkip(options, tested, `${options.topic}-${index + 1}`)
  const started = yield* Effect.forEach(testedPlacements(options), start, { concurrency: "unbounded" })
  return {
    clients: started.flatMap(({ clients }) => clients),
    finish: Effect.forEach(started, ({ finish }) => finish, { concurrency: "unbounded" })
  }
})

/** A placement that the cluster refuses, or that the drill's clients cannot reach, is reported as not tested. */
const startOrSkip = Effect.fnUntraced(function* (
  options: Options,
  tested: Tested,
  topic: string
): Starting<Started<PlacementReport>, never> {
  const { createTopic, screen } = options
  const placement = tested.inline === "true" ? `${tested.placement}, inline` : tested.placement
  const start = Effect.gen(function* () {
    const configs = { [PLACEMENT_CONFIG]: tested.placement, [INLINE_CONFIG]: tested.inline }
    // A deleted topic that could still be restored would keep its region from being evacuated.
    yield* createTopic(topic, { ...configs, "meridian.delete.grace.ms": "0" })
    // The timeline covers only the main topic. The report has the pauses and problems of these clients.
    return yield* startLoad({ ...options, topic, screen: { now: () => screen.now(), report: () => {} } })
  })
  const scope = yield* Scope.fork(yield* Effect.scope)
  const started = yield* Effect.result(Scope.provide(start, scope))
  if (started._tag === "Success") {
    screen.report("drill", `runs the same clients on a topic with the placement ${placement}`)
    const { clients, finish } = started.success
    return { clients, finish: Effect.map(finish, (result) => ({ placement, wasRun: true, topic, ...result })) }
  }
  yield* Scope.close(scope, Exit.void)
  const why = started.failure.message
  screen.report("drill", `does not test the placement ${placement}: ${why}`)
  return { clients: [], finish: Effect.succeed({ placement, wasRun: false, why }) }
})
