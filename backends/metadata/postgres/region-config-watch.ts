/**
 * Reads CockroachDB's survival goal periodically, and finishes the region configuration (region-config.ts) in the
 * background.
 *
 * Invariants:
 * - The agent reads the goal from the database. It never infers the goal from the statements that it sent or from the
 *   recorded configuration. After several failed reads, it reports the goal as unknown.
 * - An unfinished configuration is retried with backoff for as long as the agent runs.
 * - Once the configuration has completed, the agent only reads the goal and changes nothing more. So agents with
 *   different topologies do not move the primary region back and forth, and an operator can lower the goal to remove a
 *   region.
 */
import { Effect, Result } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type DatabaseRegions, type DatabaseSurvival, type ServerDurability } from "#core/ports/database-survival.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { goalDurability } from "./durability-rule.ts"
import { expectsRegionGoal, LOG_TTL_SQL, type RegionConfig } from "./region-config.ts"
import { type Configured } from "./configure-regions.ts"

type Configure = Effect.Effect<Configured, MetadataError>

interface WatchParts {
  readonly wanted: RegionConfig
  readonly read: Effect.Effect<DatabaseRegions, MetadataError>
  /** Undefined if this agent must not change the schema. */
  readonly configure: Configure | undefined
}

const RUN_MIGRATE = "run `meridian metadata migrate --config FILE`"

export class RegionConfigWatch {
  private readonly parts: WatchParts
  private actual: DatabaseRegions | undefined
  private failedReads = 0
  private readWhy: string | undefined = "it has not been read yet"
  private unfinishedWhy: string | undefined
  /** True until the first attempt has ended. Until then, a missing survival goal is not an error. */
  private isFirstAttempt: boolean
  private isErrorLogged = false

  constructor(parts: WatchParts) {
    this.parts = parts
    this.isFirstAttempt = parts.configure !== undefined
    this.unfinishedWhy = this.isFirstAttempt ? "the region configuration is in progress" : undefined
  }

  readonly survival = (): DatabaseSurvival => {
    const { actual } = this
    const isRegionGoalExpected = expectsRegionGoal(this.parts.wanted)
    const isGoalMissing = isRegionGoalExpected && actual?.goal !== "region"
    const why = actual === undefined ? this.readWhy : (this.unfinishedWhy ?? (isGoalMissing ? RUN_MIGRATE : undefined))
    return { actual, isRegionGoalExpected, why }
  }

  /** Sets a missing goal if this agent may do so. It fails if another attempt may succeed. */
  readonly ensureGoal: Effect.Effect<ServerDurability, MetadataError> = Effect.gen({ self: this }, function* () {
    const { wanted, read, configure } = this.parts
    this.actual = yield* read
    if (this.actual.goal === "region" || configure === undefined || !expectsRegionGoal(wanted)) {
      return goalDurability(this.actual.goal, undefined)
    }
    const { regionConfig } = yield* configure
    this.actual = yield* read
    const why = "why" in regionConfig ? regionConfig.why : undefined
    if (this.actual.goal === "region" || regionConfig.kind !== "failed") return goalDurability(this.actual.goal, why)
    const cause = new Error(why)
    return yield* new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "survival", cause })
  })

  /** Runs until it is interrupted. Reads continue while a slow region configuration is in progress. */
  readonly run: Effect.Effect<never> = Effect.suspend(() => {
    const reads = Effect.forever(Effect.andThen(this.refresh(), Effect.sleep(metadataStoreLimits.regionsReadMs)))
    const { configure } = this.parts
    return configure === undefined
      ? reads
      : Effect.raceFirst(reads, Effect.andThen(this.finish(configure), Effect.never))
  })

  private readonly refresh = Effect.fnUntraced(function* (this: RegionConfigWatch) {
    const read = yield* Effect.result(this.parts.read)
    if (Result.isFailure(read)) {
      this.failedReads += 1
      this.readWhy = messageOf(read.failure)
      if (this.failedReads !== metadataStoreLimits.regionsReadFailuresMax) return
      this.actual = undefined
      return yield* logEvent("database.survival_goal_unknown", { why: this.readWhy })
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

  private readonly finish = Effect.fnUntraced(function* (this: RegionConfigWatch, configure: Configure) {
    const backoff = { firstMs: metadataStoreLimits.regionsRetryMs, maxMs: metadataStoreLimits.regionsRetryMaxMs }
    let loggedTtlWhy: string | undefined
    for (let attempts = 1; ; attempts += 1) {
      const { regionConfig, logTtl } = yield* Effect.catch(configure, (error) => Effect.succeed(failedWith(error)))
      const why = "why" in regionConfig ? regionConfig.why : undefined
      if (regionConfig.kind === "applied") yield* logEvent("database.placement_applied")
      if (why !== undefined && why !== this.unfinishedWhy) {
        yield* logEvent("database.placement_failed", { why })
      }
      if (logTtl.kind === "refused" && logTtl.why !== loggedTtlWhy) {
        loggedTtlWhy = logTtl.why
        yield* logEvent("database.setting_not_applied", { why: logTtl.why, statement: LOG_TTL_SQL })
      }
      this.unfinishedWhy = why
      this.isFirstAttempt = false
      yield* this.refresh()
      if (why === undefined && logTtl.kind !== "failed") return
      yield* Effect.sleep(regionConfig.kind === "refused" ? backoff.maxMs : pauseAfter(attempts, backoff))
    }
  })
}

const messageOf = ({ cause, message }: MetadataError): string => (cause instanceof Error ? cause.message : message)

const failedWith = (error: MetadataError): Configured => {
  const failed = { kind: "failed", why: messageOf(error) } as const
  return { regionConfig: failed, logTtl: failed }
}
