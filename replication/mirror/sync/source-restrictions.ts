/**
 * Keeps a mirror topic at least as restricted as its source topic (core/model/restrictions.ts).
 *
 * The controller gives the topic the source's restrictions (topic-plan.ts). Other agents copy the records, so each of them
 * checks the source too, and copies nothing while the topic lacks a restriction.
 */
import { Effect, Semaphore } from "effect"
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { missingRestrictions, restrictionsIn, restrictionsText } from "#core/model/restrictions.ts"
import {
  INLINE_CONFIG,
  PLACEMENT_CONFIG,
  type PlacementCheck,
  pinnedRegionOf,
  placementOf
} from "#core/model/topic-placement.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { sourceNameOf } from "../mirrored-topic.ts"
import { readSourceConfigs } from "../source/source-cluster.ts"

type Configs = ReadonlyMap<string, string>

export const RESTRICTION_CONFIGS: ReadonlyArray<string> = [INLINE_CONFIG, PLACEMENT_CONFIG]

/** Returns the restrictions of a source topic, except those for which the document sets a value. */
export const requiredRestrictions = (
  { settings = {} }: Pick<MirrorDocument, "settings">,
  described: ReadonlyArray<TopicConfig>
): Configs =>
  restrictionsIn(
    new Map(described.flatMap(({ name, value }) => (value === null || name in settings ? [] : [[name, value]])))
  )

/** Returns why a topic with these configs cannot get the required pin. A source never ends a pin of this cluster. */
export const unfollowedPinProblem = (
  required: Configs,
  configs: Configs,
  checkPlacement: PlacementCheck
): string | undefined => {
  const [there, here] = [pinnedRegionOf(required), pinnedRegionOf(configs)]
  if (there === undefined || there === here) return undefined
  const why = here === undefined ? checkPlacement(placementOf(required)) : `its copy is pinned to ${here}`
  const fix = `set settings.${PLACEMENT_CONFIG} in the mirror file, or add the topic to topics.exclude`
  return why && `the source pins it to ${there}, which this cluster cannot follow (${why}): ${fix}`
}

/** What one agent knows about the restrictions of the source topics that it copies. */
export type RestrictionWatch = ReturnType<typeof makeRestrictionWatch>

export const makeRestrictionWatch = ({ source, document }: OpenMirror) => {
  /** Only restricted topics have an entry. The keys here and in `fetched` are names at the source. */
  const known = new Map<string, Configs>()
  /** The topics that had records since their restrictions were last requested. */
  const fetched = new Set<string>()
  const lock = Semaphore.makeUnsafe(1)
  /** A topic that the source does not describe keeps its known restrictions, and the controller reports it. */
  const read = Effect.gen(function* () {
    const names = [...fetched]
    fetched.clear()
    const putBack = () => Effect.sync(() => names.forEach((name) => fetched.add(name)))
    const described = yield* Effect.onError(readSourceConfigs(source, names, RESTRICTION_CONFIGS), putBack)
    for (const [name, configs] of described ?? []) {
      if ("_tag" in configs) continue
      const required = requiredRestrictions(document, configs)
      if (required.size === 0) known.delete(name)
      else known.set(name, required)
    }
  })
  const check = (name: string, { configs }: TopicState): Effect.Effect<void, Failure> => {
    const required = known.get(name)
    const missing = required && missingRestrictions(required, configs)
    if (missing === undefined || missing.size === 0) return Effect.void
    const message = `copying waits until the mirror topic has the source's ${restrictionsText(missing)}`
    return Effect.fail(new MirrorError({ message }))
  }
  /** Fails unless fetched records may be copied. After a break in reading, it reads the restrictions first. */
  const admit = (topic: TopicState, isAfterBreak: boolean): Effect.Effect<void, Failure> => {
    const name = sourceNameOf(topic)
    fetched.add(name)
    if (!isAfterBreak) return check(name, topic)
    // Waiting partitions share one request.
    const refreshed = lock.withPermit(Effect.suspend(() => (fetched.has(name) ? read : Effect.void)))
    return Effect.flatMap(refreshed, () => check(name, topic))
  }
  return { admit, refresh: lock.withPermit(read) }
}
