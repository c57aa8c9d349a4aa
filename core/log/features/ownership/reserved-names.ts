/**
 * Stores the owners and restrictions of names that have no topic (core/model/ownership.ts) [pure]. They are the configs
 * of the reserved broker `reserved/NAME`, which also covers the names that differ only in "." and "_", as a topic does.
 * A reservation applies only while its mirror exists. Without a mirror, it counts as a retired name. A free name is stored
 * only if it keeps a restriction, and has the config `free`.
 *
 * Invariant: the entry that deletes a topic also stores its name's owner and restrictions, and the entry that gives the
 * name a topic removes them. No command can therefore find the name free or unrestricted in between.
 */
import {
  admits,
  afterDeletion,
  asFree,
  asRetired,
  FREE,
  type Reservation,
  restrictionsOf,
  type RetiredName,
  type TopicOwnership,
  type Vacancy
} from "#core/model/ownership.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import {
  areSameConfigs,
  isReservationResource,
  RESERVATION_PREFIX,
  sortedConfigs
} from "#core/log/state/resource-configs.ts"
import { type Configure } from "../configs/format.ts"
import { type ConfigResource, type Configs } from "#core/log/format/resource.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { limits } from "#core/model/limits.ts"
import { restrictionsIn } from "#core/model/restrictions.ts"
import { INLINE_CONFIG, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type DecideContext } from "../feature.ts"

/** The log state, or the sequencer's overlay. */
interface ConfigReader {
  readonly configsOf: (resource: ConfigResource) => Iterable<Configs[number]>
}

export const MIRROR_PREFIX = "mirror/"

/** Returns the resource that holds a mirror's document (replication/mirror/mirrors-in-log.ts). */
export const mirrorResource = (name: string): ConfigResource => ({ type: "broker", name: MIRROR_PREFIX + name })

export const reservationResource = (name: string): ConfigResource => ({
  type: "broker",
  name: RESERVATION_PREFIX + collisionKey(name)
})

const vacancyIn = (state: ConfigReader, resource: ConfigResource): Vacancy => {
  const { name, mirror, placement, sourceTopic, inline, free } = Object.fromEntries(state.configsOf(resource))
  if (name === undefined) return FREE
  if (free !== undefined) return asFree({ name, placement, inline })
  const applies = mirror !== undefined && [...state.configsOf(mirrorResource(mirror))].length > 0
  return applies
    ? { kind: "reserved", name, mirror, placement, sourceTopic, inline }
    : asRetired({ name, sourceTopic, placement, inline })
}

/** Returns the configs sorted by key. */
const encodeVacancy = (vacancy: Vacancy): Configs => {
  if (vacancy.name === undefined) return []
  const fields = { mirror: undefined, ...vacancy, free: vacancy.kind === "free" ? "true" : undefined }
  return (["free", "inline", "mirror", "name", "placement", "sourceTopic"] as const).flatMap((key) =>
    fields[key] === undefined ? [] : [[key, fields[key]] as const]
  )
}

/** Builds a command that takes effect only if the name's reservation is still as it is in this log state. */
export const buildVacancyChange = (state: Pick<BaseView, "configsOf">, name: string, vacancy: Vacancy): Configure => {
  const resource = reservationResource(name)
  return {
    kind: "configure",
    resource,
    before: sortedConfigs(state.configsOf(resource)),
    after: encodeVacancy(vacancy)
  }
}

/** Builds the command that ends a reservation, and keeps the name's restrictions. */
export const buildUnreserve = (state: BaseView, reservation: Reservation): Configure =>
  buildVacancyChange(state, reservation.name, asFree(reservation))

export const vacancyOf = (state: ConfigReader, name: string): Vacancy => vacancyIn(state, reservationResource(name))

export const reservationOf = (state: ConfigReader, name: string): Reservation | undefined => {
  const vacancy = vacancyOf(state, name)
  return vacancy.kind === "reserved" ? vacancy : undefined
}

/** Returns the placement that the next mirror topic of this name inherits. */
export const inheritedPlacementOf = (state: ConfigReader, name: string): string | undefined =>
  vacancyOf(state, name).placement

/** Returns the configs that any topic under this name gets, unless its creation sets them. */
export const restrictionsOfName = (state: ConfigReader, name: string): ReadonlyMap<string, string> =>
  restrictionsOf(vacancyOf(state, name))

type ConfigLister = Pick<BaseView, "configs" | "configsOf">

/** Returns all stored names, oldest first. */
export const vacanciesOf = (state: ConfigLister): ReadonlyArray<Vacancy> =>
  [...state.configs.values()].flatMap(({ resource }) =>
    isReservationResource(resource) ? vacancyIn(state, resource) : []
  )

/** Works like `vacanciesOf`, but decodes only the vacancies of one source topic, or of its mirror topic's name. */
export const vacanciesOfTopic = (state: BaseView, sourceTopic: string, name: string): ReadonlyArray<Vacancy> => {
  const found: Array<Vacancy> = []
  for (const { resource, configs } of state.configs.values()) {
    const key = configs.get("sourceTopic") ?? configs.get("name")
    if ((key === sourceTopic || key === name) && isReservationResource(resource)) found.push(vacancyIn(state, resource))
  }
  return found
}

/** Returns the reservations of a mirror, oldest first. */
export const reservationsOf = (state: ConfigLister, mirror: string): ReadonlyArray<Reservation> =>
  vacanciesOf(state).flatMap((each) => (each.kind === "reserved" && each.mirror === mirror ? [each] : []))

/** Returns the retired names, oldest first. */
export const retiredNamesOf = (state: ConfigLister): ReadonlyArray<RetiredName> =>
  vacanciesOf(state).filter((each) => each.kind === "retired")

/** Returns whether a new or undeleted topic gets the name. If so, the caller must add the topic in this entry. */
export const takeName = (context: DecideContext, name: string, first: TopicOwnership): boolean => {
  if (!admits(vacancyOf(context.overlay, name), first)) return false
  store(context, name, FREE)
  return true
}

/**
 * Returns false if there is no room for the name's restrictions. Otherwise the caller must delete the topic in this entry.
 * The name of a mirror topic always has room, because mirrors create no topics while the table is full.
 */
export const vacateName = (
  context: DecideContext,
  { topicId, name }: { readonly topicId: Uuid; readonly name: string }
): boolean => {
  const { overlay } = context
  const configs = overlay.configMapOf({ type: "topic", name: topicId })
  const inline = restrictionsIn(configs).get(INLINE_CONFIG)
  const placement = placementText(placementOf(configs))
  const vacancy = afterDeletion(overlay.ownershipOf(topicId), { name, placement, inline })
  const isOrdinary = vacancy.kind === "free" && vacancy.name !== undefined
  if (isOrdinary && overlay.reservationCount >= limits.reservedNamesMax) return false
  store(context, name, vacancy)
  return true
}

const store = ({ overlay, emit }: DecideContext, name: string, vacancy: Vacancy): void => {
  const [resource, configs] = [reservationResource(name), encodeVacancy(vacancy)]
  if (areSameConfigs(overlay.configsOf(resource), configs)) return
  overlay.configure(resource, configs)
  emit({ kind: "configured", resource, configs })
}
