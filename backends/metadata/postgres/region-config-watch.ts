/**
 * Reads CockroachDB's survival goal periodically, and finishes the placement in the background. The placement is the
 * configuration of the database's regions (region-config.ts).
 *
 * Invariants:
 * - The agent reads the goal from the database. It never infers the goal from the statements that it sent or from the
 *   recorded placement. After several failed reads, it reports the goal as unknown.
 * - An unfinished placement is retried with backoff for as long as the agent runs.
 * - Once the placement has completed, the agent only reads the goal and changes nothing more. So agents with different
 *   topologies do not move the primary region back and forth, and an operator can lower the goal to remove a region.
 */
import { Effect, Result } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type DatabaseRegions, type DatabaseSurvival } from "#core/ports/database-survival.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { expectsRegionGoal, type Placement, shortenLogTtl } from "./region-config.ts"
import { type Placed } from "./configure-regions.ts"

interface PlacementWatchParts {
  readonly wanted: Placement
  readonly read: Effect.Effect<DatabaseRegions, MetadataError>
  /** Undefined if this agent must not change the schema. */
  readonly place: Effect.Effect<Placed, MetadataError> | undefined
}

const RUN_MIGRATE = "run `meridian metadata migrate`"

export class PlacementWatch {
  private readonly parts: PlacementWatchParts
  private actual: DatabaseRegions | undefined
  private failedReads = 0
  private readWhy: string | undefined = "it has not been read yet"
  /** The reason why the placement is unfinished, or undefined if it is finished. */
  private placeWhy: string | undefined
  /** True until the first placement attempt has ended. Until then, a missing survival goal is not an error. */
  private isFirstAttempt: boolean
  private isErrorLogged = false

  constructor(parts: PlacementWatchParts) {
    this.parts = parts
    this.isFirstAttempt = parts.place !== undefined
    this.placeWhy = this.isFirstAttempt ? "the placement is in progress" : undefined
  }

  readonly survival = (): DatabaseSurvival => {
    const { actual } = this
    const isRegionGoalExpected = expectsRegionGoal(this.parts.wanted)
    const isGoalMissing = isRegionGoalExpected && actual?.goal !== "region"
    const why = actual === undefined ? this.readWhy : (this.placeWhy ?? (isGoalMissing ? RUN_MIGRATE : undefined))
    return { actual, isRegionGoalExpected, why }
  }

  /** Runs until it is interrupted. Reads continue while a slow placement is in progress. */
  readonly run: Effect.Effect<never> = Effect.suspend(() => {
    const reads = Effect.forever(Effect.andThen(this.refresh(), Effect.sleep(metadataStoreLimits.placementReadMs)))
    const { place } = this.parts
    return place === undefined ? reads : Effect.raceFirst(reads, Effect.andThen(this.finish(place), Effect.never))
  })

  private readonly refresh = Effect.fnUntraced(function* (this: PlacementWatch) {
    const read = yield* Effect.result(this.parts.read)
    if (Result.isFailure(read)) {
      this.failedReads += 1
      this.readWhy = messageOf(read.failure)
      if (this.failedReads !== metadataStoreLimits.placementReadFailuresMax) return
      this.actual = undefined
      return yield* logEvent("database.survival_goal_unknown", {
        why: this.readWhy
      })
    }
    this.failedReads = 0
    this.actual = read.success
    const { isRegionGoalExpected, why } = this.survival()
    const isMissing = isRegionGoalExpected && read.success.goal !== "region"
    if (this.isFirstAttempt || isMissing === this.isErrorLogged) return
    this.isErrorLogged = isMissing
    yield* isMissing
      ? logEvent("database.not_region_tolerant", { goal: read.success.goal, why })
      : logEvent("database.region_tolerant")
  })

  private readonly finish = Effect.fnUntraced(function* (
    this: PlacementWatch,
    place: Effect.Effect<Placed, MetadataError>
  ) {
    const backoff = { firstMs: metadataStoreLimits.placementRetryMs, maxMs: metadataStoreLimits.placementRetryMaxMs }
    let loggedTtlWhy: string | undefined
    for (let attempts = 1; ; attempts += 1) {
      const { placement, logTtl } = yield* Effect.catch(place, (error) => Effect.succeed(failedWith(error)))
      const why = "why" in placement ? placement.why : undefined
      if (placement.kind === "applied") yield* logEvent("database.placement_applied")
      if (why !== undefined && why !== this.placeWhy) {
        yield* logEvent("database.placement_failed", { why })
      }
      if (logTtl.kind === "refused" && logTtl.why !== loggedTtlWhy) {
        loggedTtlWhy = logTtl.why
        yield* logEvent("database.setting_not_applied", {
          why: logTtl.why,
          statement: shortenLogTtl.sql
        })
      }
      this.placeWhy = why
      this.isFirstAttempt = false
      yield* this.refresh()
      if (why === undefined && logTtl.kind !== "failed") return
      yield* Effect.sleep(placement.kind === "refused" ? backoff.maxMs : pauseAfter(attempts, backoff))
    }
  })
}

const messageOf = ({ cause, message }: MetadataError): string => (cause instanceof Error ? cause.message : message)

const failedWith = (error: MetadataError): Placed => {
  const failed = { kind: "failed", why: messageOf(error) } as const
  return { placement: failed, logTtl: failed }
}
