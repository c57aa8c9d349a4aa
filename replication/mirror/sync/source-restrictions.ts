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
export class RestrictionWatch {
  readonly #mirror: OpenMirror
  /** Only restricted topics have an entry. The keys here and in `#fetched` are names at the source. */
  readonly #required = new Map<string, Configs>()
  /** The topics that had records since their restrictions were last requested. */
  readonly #fetched = new Set<string>()
  readonly #lock = Semaphore.makeUnsafe(1)

  constructor(mirror: OpenMirror) {
    this.#mirror = mirror
  }

  /** Fails unless fetched records may be copied. After a break in reading, it reads the restrictions first. */
  admit(topic: TopicState, isAfterBreak: boolean): Effect.Effect<void, Failure> {
    const name = sourceNameOf(topic)
    this.#fetched.add(name)
    if (!isAfterBreak) return this.#check(name, topic)
    // Waiting partitions share one request.
    const refreshed = this.#lock.withPermit(
      Effect.suspend(() => (this.#fetched.has(name) ? this.#read() : Effect.void))
    )
    return Effect.flatMap(refreshed, () => this.#check(name, topic))
  }

  get refresh(): Effect.Effect<void, Failure> {
    return this.#lock.withPermit(Effect.suspend(() => this.#read()))
  }

  #check(name: string, { configs }: TopicState): Effect.Effect<void, Failure> {
    const required = this.#required.get(name)
    const missing = required && missingRestrictions(required, configs)
    if (missing === undefined || missing.size === 0) return Effect.void
    const message = `copying waits until the mirror topic has the source's ${restrictionsText(missing)}`
    return Effect.fail(new MirrorError({ message }))
  }

  /** A topic that the source does not describe keeps its known restrictions, and the controller reports it. */
  #read(): Effect.Effect<void, Failure> {
    const names = [...this.#fetched]
    this.#fetched.clear()
    return readSourceConfigs(this.#mirror.source, names, RESTRICTION_CONFIGS).pipe(
      Effect.onError(() => Effect.sync(() => names.forEach((name) => this.#fetched.add(name)))),
      Effect.map((described) => {
        for (const [name, configs] of described ?? []) {
          if ("_tag" in configs) continue
          const required = requiredRestrictions(this.#mirror.document, configs)
          if (required.size === 0) this.#required.delete(name)
          else this.#required.set(name, required)
        }
      })
    )
  }
}
