/** Collects the declarations of all features (all.ts) for the engine, which knows only their interface [pure]. */
import { assert } from "#core/model/assert.ts"
import { type LogFeature, type OverlayParts, type SharedState, type StateParts } from "./feature.ts"
import * as all from "./all.ts"

/** The union of the `FeatureTypes` of all features. */
export type AllTypes = NonNullable<(typeof all)[keyof typeof all]["types"]>

type Intersection<Union> = (Union extends unknown ? (each: Union) => void : never) extends (all: infer All) => void
  ? All
  : never

type ViewOf<Types> = Types extends { view: infer View }
  ? View
  : Types extends { state: infer State }
    ? Readonly<State>
    : never

/** The fields that all features add to the log state, to its view and to its overlay. */
export type AllStates = Intersection<Extract<AllTypes, { state: object }>["state"]>
export type AllViews = Intersection<ViewOf<AllTypes>>
export type AllOverlays = Intersection<Extract<AllTypes, { overlay: object }>["overlay"]>

/** A feature without its own types. The engine passes each declaration only the commands and effects of its kind. */
interface AnyFeature
  extends
    LogFeature<{ commands: never; effects: never }>,
    Partial<StateParts<object> & OverlayParts<object, SharedState>> {}

export const FEATURES = Object.values(all) as ReadonlyArray<unknown> as ReadonlyArray<AnyFeature>

/** Returns the declarations of one kind of all features, by name, and each with its name. */
export const collectKinds = <Name extends string, Kind>(part: "commands" | "effects"): Readonly<Record<Name, Kind>> => {
  const kinds = FEATURES.flatMap((feature) => Object.entries<object>(feature[part]))
  const byName = uniqueMap(
    "kind",
    kinds.map(([kind, declared]) => [kind, { ...declared, kind }])
  )
  return Object.fromEntries(byName) as Record<Name, Kind>
}

/** Throws if two declarations have the same key. The tables are built on import, so no agent and no test starts then. */
export const uniqueMap = <Key, Value>(what: string, pairs: ReadonlyArray<readonly [Key, Value]>): Map<Key, Value> => {
  const map = new Map<Key, Value>()
  for (const [key, value] of pairs) {
    assert(!map.has(key), `two log features declare the same ${what}: ${String(key)}`)
    map.set(key, value)
  }
  return map
}
