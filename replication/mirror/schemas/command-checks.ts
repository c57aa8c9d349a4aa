/** What `mirror apply` and `mirror promote` check for a mirror with schemas. */
import { Effect } from "effect"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { unsealedOf } from "../promotion/drain.ts"
import { pendingOf, type Promotion } from "../promotion/promotion.ts"
import { forbiddenRegistry } from "../source/allowed-secrets.ts"
import { collectReports } from "../status/collected-reports.ts"
import { schemaLimits } from "./limits.ts"
import { requestPass } from "./schema-task.ts"
import { SIDES } from "./schemas-section.ts"

/** The registries are not contacted, because one that is down must not delay the copy of the records. */
export const schemasProblem = ({ settings }: MirrorServices, { schemas }: MirrorDocument): string | undefined => {
  if (schemas === undefined) return undefined
  const problems = SIDES.flatMap(
    (side) => forbiddenRegistry(schemas[side], settings.mirrorSecrets)?.replace(/^/, `schemas.${side}.`) ?? []
  )
  return problems.join("\n") || undefined
}

type Mirror = Parameters<typeof collectReports>[0] & { readonly document: MirrorDocument }

interface Options {
  readonly topics: ReadonlyArray<string>
  readonly isDryRun: boolean
  /** `now` in a command's first request, and then `schemas.seq` of the previous response. An older program omits it. */
  readonly schemasSince?: number | "now" | undefined
}

/**
 * Runs `promote` once a pass has succeeded that began after the command's first request. No producer is held meanwhile.
 * The log orders the request and the pass, so the agents' clocks do not matter.
 */
export const afterSchemaPass = Effect.fnUntraced(function* (
  mirror: Mirror,
  { topics, isDryRun, schemasSince }: Options,
  promote: Effect.Effect<Promotion, Failure>
): Effect.fn.Return<Promotion, Failure> {
  const unsealed = unsealedOf(mirror, topics)
  if (mirror.document.schemas === undefined || unsealed.length === 0) return yield* promote
  const seq = typeof schemasSince === "number" ? schemasSince : yield* requestPass(mirror)
  const control = yield* awaitPass(mirror, seq)
  const last = control?.observed?.schemas
  const isFinished = last !== undefined && last.seq >= seq
  const schemas = { seq, isWaiting: !isFinished && control !== undefined && schemasSince !== undefined }
  const pending = unsealed.map((topic) => pendingOf(topic, undefined))
  const unchanged: Promotion = { pending, refusals: [], promoted: [], groups: [], warnings: [], schemas }
  if (schemas.isWaiting) return unchanged
  const problem = isFinished
    ? last.problem
    : "no agent has reported a new pass of the schemas: see `meridian mirror status`"
  const promotion = problem === undefined || isDryRun ? yield* promote : unchanged
  // The last pass should not wait for its period.
  if (promotion.pending.length === 0) yield* Effect.ignore(requestPass(mirror))
  return { ...promotion, schemas, refusals: [...(problem === undefined ? [] : [problem]), ...promotion.refusals] }
})

/** Returns the controller's report when it has a pass that began at `seq` or later, or when the time is over. */
const awaitPass = Effect.fnUntraced(function* (mirror: Mirror, seq: number) {
  const untilMs = (yield* monotonicMs) + schemaLimits.schemaPromotionWaitMs
  while (true) {
    const { reports } = yield* collectReports(mirror, mirror.document.name)
    const control = reports.values().find((report) => report.control !== undefined)?.control
    if ((control?.observed?.schemas?.seq ?? 0) >= seq || (yield* monotonicMs) >= untilMs) return control
    yield* Effect.sleep(schemaLimits.schemaPromotionCheckMs)
  }
})
