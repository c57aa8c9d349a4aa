/**
 * Keeps this cluster's client quotas in sync with a mirror's source, if the mirror's document enables that.
 *
 * The quotas of a copied entity include the mirror's name (`QUOTA_OWNER`), which a change by a client removes.
 *
 * Invariants:
 * - The quotas of an entity that belongs to an operator or to another mirror are never changed.
 * - After the first promotion, a quota is only raised. Operators then throttle the source's clients and clean up there,
 *   and even a removal can subject a client to a lower default.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { describeQuotas, type EntityQuotas } from "#core/client/admin/quotas.ts"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import {
  ENFORCED_QUOTAS,
  nameOfQuotaEntity,
  precedenceOf,
  QUOTA_OWNER,
  type QuotaEntity,
  quotaEntityOf,
  quotaEntityProblem,
  quotaProblem,
  quotasIn
} from "#core/config/client-quota.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type Precondition } from "#core/log/submit-while.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { allOf, isRunning, storeConfigsWhile } from "../precondition.ts"
import { hasPromoted, isFullyPromoted, promotedOf } from "../promotion/promoted-topics.ts"
import { type NotCarried } from "./carried-configs.ts"

type Configs = ReadonlyMap<string, string>
type QuotaDocument = Pick<MirrorDocument, "name" | "quotas">

/** Fails with `isUnsupported` before Kafka 2.6, and with `Refused` without DescribeConfigs on the cluster. */
export const readSourceQuotas = (source: Cluster): Effect.Effect<ReadonlyArray<EntityQuotas>, ClusterError> =>
  describeQuotas(source, mirrorLimits.mirrorQueryMs)

/** Returns the text that the document's patterns match, such as `user=ann,client-id=<default>`. */
export const quotaEntityText = (entity: QuotaEntity): string =>
  [...entity]
    .toSorted(([left], [right]) => (left < right ? 1 : -1))
    .map(([type, name]) => `${type}=${name ?? "<default>"}`)
    .join(",")

/** `name` is the quota's key. */
export interface QuotaNotCarried extends NotCarried {
  readonly entity: QuotaEntity
  /** Whether setting the quota in this cluster removes the difference. */
  readonly isEnforceable: boolean
}

export interface CarriedQuotas {
  /** The configs that the mirror's entities must have, by resource name. They are empty for an entity to be removed. */
  readonly wanted: ReadonlyMap<string, Configs>
  /** The source's quotas that this cluster will not enforce with the same value. */
  readonly notCarried: ReadonlyArray<QuotaNotCarried>
}

/** Decides which quotas are copied [pure]. A dry run without a cluster has no `state`. */
export const carriedQuotas = (
  document: QuotaDocument,
  all: ReadonlyArray<EntityQuotas>,
  state?: LogState
): CarriedQuotas => {
  const isSelected = (entity: QuotaEntity): boolean =>
    document.quotas !== undefined && isIncluded(document.quotas, quotaEntityText(entity))
  const isTooMany = all.filter(({ entity }) => isSelected(entity)).length > mirrorLimits.mirrorQuotasMax
  const isFrozen = state !== undefined && promotedOf(state, document.name).size > 0
  const isOver = isFrozen && isFullyPromoted(state, document.name)
  const obstacleOf = (entity: QuotaEntity, current: Configs): string | undefined => {
    if (!isSelected(entity)) return "`quotas` in the mirror file does not include it"
    if (isTooMany) return `a mirror copies the quotas of at most ${mirrorLimits.mirrorQuotasMax} entities`
    if (isOver) return "all topics of the mirror are promoted"
    const isForeign = current.size > 0 && current.get(QUOTA_OWNER) !== document.name
    return isForeign ? "the entity has other quotas in this cluster" : undefined
  }
  const isRemoving = state !== undefined && document.quotas !== undefined && !isFrozen && !isTooMany
  const wanted = new Map<string, Configs>(
    isRemoving ? quotasOfMirror(state, document.name).map(({ name }) => [name, new Map()]) : []
  )
  const notCarried: Array<QuotaNotCarried> = []
  for (const { entity, values } of all) {
    const name = nameOfQuotaEntity(entity)
    const current = state?.configsOf({ type: "quota", name }) ?? new Map<string, string>()
    const obstacle = obstacleOf(entity, current)
    const configs = new Map(isFrozen ? current : [])
    for (const { key, value } of values) {
      const problem = enforcementProblem(entity, key, value)
      const isWithheld = isFrozen && !(value >= Number(current.get(key)))
      const reason = problem ?? obstacle ?? (isWithheld ? WITHHELD : undefined)
      if (reason === undefined) configs.set(key, String(value))
      else if (problem !== undefined || current.get(key) !== String(value))
        notCarried.push({ entity, name: key, value: String(value), reason, isEnforceable: problem === undefined })
    }
    if (obstacle === undefined && configs.size > 0) wanted.set(name, configs.set(QUOTA_OWNER, document.name))
  }
  return { wanted, notCarried }
}

/** Returns the quotas of this cluster that the source lacks, except for the mirror's own copies [pure]. */
export const addedQuotasOf = (
  document: QuotaDocument,
  all: ReadonlyArray<EntityQuotas>,
  state?: LogState
): ReadonlyArray<{ readonly entity: QuotaEntity; readonly key: string }> => {
  const atSource = new Map(all.map(({ entity, values }) => [nameOfQuotaEntity(entity), values]))
  return (state?.configured("quota") ?? []).flatMap((resource) => {
    const configs = state!.configsOf(resource)
    return (configs.get(QUOTA_OWNER) === document.name ? [] : quotasIn(configs))
      .filter(({ key }) => atSource.get(resource.name)?.some((each) => each.key === key) !== true)
      .map(({ key }) => ({ entity: quotaEntityOf(resource.name), key }))
  })
}

const WITHHELD = "it could throttle the clients of promoted topics"

const enforcementProblem = (entity: QuotaEntity, key: string, value: number): string | undefined =>
  Object.values<string>(ENFORCED_QUOTAS).includes(key)
    ? (quotaEntityProblem(entity) ?? quotaProblem(entity, key, value))?.text
    : "this cluster does not enforce it"

/** Reads the quotas for a mirror whose document has `quotas`, or explains why it cannot copy them. */
export const surveyQuotas = ({ source }: OpenMirror): Effect.Effect<ReadonlyArray<EntityQuotas>, Failure> => {
  const refusal = (why: string): MirrorError => new MirrorError({ message: `${why}; or remove \`quotas\`` })
  return Effect.mapError(readSourceQuotas(source), (error) => {
    if (isUnsupported(error)) return refusal("the source cannot list its quotas: upgrade it to Kafka 2.6 or later")
    const fix = "the mirror's user needs the DescribeConfigs permission on the cluster"
    return error.reason === "Refused" ? refusal(`${failureText(error)}: ${fix}`) : error
  })
}

export const syncQuotas = Effect.fnUntraced(function* (mirror: OpenMirror): Effect.fn.Return<void, Failure> {
  const { document, log } = mirror
  if (document.quotas === undefined || isFullyPromoted(log.state, document.name)) return
  const all = yield* surveyQuotas(mirror)
  yield* log.ownBarrier
  const isAsSeen = allOf(isRunning(document), hasPromoted(document.name, promotedOf(log.state, document.name).size))
  const { wanted } = carriedQuotas(document, all, log.state)
  const store = ([name, configs]: readonly [string, Configs]): Effect.Effect<void, Failure> => {
    const resource = { type: "quota", name } as const
    if (isDeepStrictEqual(log.state.configsOf(resource), configs)) return Effect.void
    const change = (current: Configs): Configs =>
      current.size === 0 || current.get(QUOTA_OWNER) === document.name ? configs : current
    return storeConfigsWhile(log, isAsSeen, resource, change, auditOf(document.name, name))
  }
  for (const step of safeStepsOf(wanted))
    yield* Effect.forEach(step, store, { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true })
})

/**
 * A client with a high quota of its own must not be subject to a default in between. An entity is therefore set before
 * those that it overrides, and removed after them.
 */
export const safeStepsOf = (wanted: CarriedQuotas["wanted"]): ReadonlyArray<ReadonlyArray<[string, Configs]>> => {
  const levels = [...Map.groupBy(wanted, ([name]) => precedenceOf(quotaEntityOf(name)))]
    .toSorted(([left], [right]) => left - right)
    .map(([, level]) => level)
  return [
    ...levels.map((level) => level.filter(([, { size }]) => size > 0)),
    ...levels.map((level) => level.filter(([, { size }]) => size === 0)).toReversed()
  ]
}

/** An administrator of the source controls these quotas, so their changes are audited like those of a client. */
const auditOf = (mirror: string, name: string) => (before: Configs, after: Configs) => {
  if (before === after) return Effect.void
  const entity = Object.fromEntries(quotaEntityOf(name))
  const set = Object.fromEntries(quotasIn(after).map(({ key, value }) => [key, value]))
  const removed = quotasIn(before).flatMap(({ key }) => (after.has(key) ? [] : [key]))
  return auditChange("audit.alter_quotas", { principal: `Mirror:${mirror}` }, { entity, set, removed })
}

const quotasOfMirror = (state: LogState, mirror: string): ReturnType<LogState["configured"]> =>
  state.configured("quota").filter((resource) => state.configsOf(resource).get(QUOTA_OWNER) === mirror)

/** Turns the mirror's quotas into ordinary ones, so that a later mirror with the same name does not remove them. */
export const releaseQuotas = (
  log: CommitLog["Service"],
  mirror: string,
  precondition: Precondition
): Effect.Effect<void, Failure> => {
  const release = (current: Configs): Configs =>
    new Map(current.entries().filter(([key, value]) => key !== QUOTA_OWNER || value !== mirror))
  return Effect.forEach(
    quotasOfMirror(log.state, mirror),
    (resource) => storeConfigsWhile(log, precondition, resource, release),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true }
  )
}
