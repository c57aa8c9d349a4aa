/**
 * Syncs the `share.*` configs of a share group. Each value is copied from the cluster in which it has changed since both
 * clusters last agreed (group-note.ts). If it has changed in both, neither is overwritten.
 */
import { Effect } from "effect"
import { fetchConfigs, type ConfigValue, alterConfigs } from "#core/client/admin/configs.ts"
import { type ConfigDefinition, shownValue } from "#core/config/config-definition.ts"
import { GROUP_CONFIGS, groupConfigsProblem, groupDefaultOf } from "#core/config/group-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { storeConfigsWhile } from "../precondition.ts"
import { carriedGroupConfigs } from "../sync/carried-configs.ts"
import { type GroupRound, isRefusal, refusalText } from "./group-round.ts"

type Warnings = ReadonlyArray<string>

const CONFIGS = GROUP_CONFIGS.filter(({ name }) => name.startsWith("share."))

/** Returns a warning for each config that cannot be synced. */
export const syncConfigs = (round: GroupRound, mayFeed: boolean): Effect.Effect<Warnings, Failure> =>
  Effect.gen(function* () {
    const resource = { type: "group", name: round.groupId } as const
    const found = yield* fetchConfigs(round.source, resource, mirrorLimits.mirrorRequestMs)
    const cluster = round.log.state.configsOf(ALL_BROKERS)
    const { notCarried } = carriedGroupConfigs(found, { isShareGroup: true, cluster })
    const synced = CONFIGS.filter(({ name }) => !notCarried.some((left) => left.name === name))
    const warnings = yield* Effect.forEach(synced, (config) =>
      syncConfig(round, config, found.get(config.name), mayFeed)
    )
    return warnings.flat()
  }).pipe(
    Effect.catchIf(isRefusal, (refusal) =>
      Effect.succeed([`its configs are not synced: ${refusalText(refusal, "DescribeConfigs")}`])
    )
  )

const syncConfig = Effect.fnUntraced(function* (
  round: GroupRound,
  { name, type }: ConfigDefinition,
  described: ConfigValue | undefined,
  mayFeed: boolean
): Effect.fn.Return<Warnings, Failure> {
  const { log, groupId, note } = round
  const resource = { type: "group", name: groupId } as const
  const cluster = log.state.configsOf(ALL_BROKERS)
  const defaultValue = groupDefaultOf(name, cluster)
  const own = log.state.configsOf(resource).get(name)
  const value = shownValue(type, own ?? defaultValue)
  const agreed = note.configOf(name) ?? defaultValue
  const there = described?.value ?? undefined
  if (there === undefined)
    return mayFeed && value !== defaultValue ? [`${name} is not fed, because the source does not support it`] : []
  const agree = (common: string): Warnings => {
    note.setConfig(name, common === defaultValue ? undefined : common)
    return []
  }
  if (value === there) return agree(value)
  // The defaults of the source's brokers must not change a group that already runs here.
  const isForeignDefault = !described!.isOwn && round.epoch > 0 && agreed === defaultValue
  if (there === agreed || isForeignDefault)
    return mayFeed && value !== agreed && !round.isDryRun ? yield* feedConfig(round, name, value) : []
  if (value !== agreed) return [`${name} is ${value} here and ${there} at the source: set the same value in both`]
  const changed = (current: ReadonlyMap<string, string>): ReadonlyMap<string, string> => {
    const configs = new Map(current).set(name, there)
    if (there === defaultValue) configs.delete(name)
    return current.get(name) === own ? configs : current
  }
  const problem = groupConfigsProblem(changed(log.state.configsOf(resource)), cluster)
  if (problem !== undefined) return [`${name}=${there} is not copied: ${problem}`]
  if (round.isDryRun) return []
  yield* storeConfigsWhile(log, note.isCurrent, resource, changed)
  return agree(there)
})

/** The value is noted only when the source reports it, because its brokers return the old value for a moment. */
const feedConfig = ({ source, groupId, note }: GroupRound, name: string, value: string) => {
  const options = { timeoutMs: mirrorLimits.mirrorRequestMs }
  return note.check().pipe(
    Effect.andThen(alterConfigs(source, { type: "group", name: groupId }, new Map([[name, value]]), options)),
    Effect.as<Warnings>([]),
    Effect.catchIf(isRefusal, (refusal) =>
      Effect.succeed([`${name}=${value} is not fed: ${refusalText(refusal, "AlterConfigs")}`])
    )
  )
}
