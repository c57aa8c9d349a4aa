/**
 * Stores the ownership of names that have no topic (core/model/ownership.ts) [pure]. A reservation is the configs of the
 * reserved broker `reserved/NAME`. It also covers the names that differ only in "." and "_", as a topic does. A retired
 * name has the same resource, without a mirror.
 *
 * Older agents preserve reservations but never remove them. A reservation therefore applies only while its mirror
 * exists and the name has no topic. Without its mirror, it counts as a retired name.
 *
 * Invariant: the entry that deletes a topic which the source may own also reserves its name, and the entry that gives
 * the name a topic ends the reservation. No command can therefore find the name free in between.
 */
import {
  admits,
  afterDeletion,
  asRetired,
  FREE,
  type Reservation,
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
import { placementOf, placementText } from "#core/model/topic-placement.ts"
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
  const { name, mirror, placement, sourceTopic } = Object.fromEntries(state.configsOf(resource))
  if (name === undefined) return FREE
  const applies = mirror !== undefined && [...state.configsOf(mirrorResource(mirror))].length > 0
  return applies
    ? { kind: "reserved", name, mirror, placement, sourceTopic }
    : asRetired({ name, sourceTopic, placement })
}

/** Returns the configs sorted by key. */
const encodeVacancy = (vacancy: Vacancy): Configs => {
  const fields: Partial<Omit<Reservation, "kind">> = vacancy.kind === "free" ? {} : vacancy
  return (["mirror", "name", "placement", "sourceTopic"] as const).flatMap((key) =>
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

export const vacancyOf = (state: ConfigReader, name: string): Vacancy => vacancyIn(state, reservationResource(name))

export const reservationOf = (state: ConfigReader, name: string): Reservation | undefined => {
  const vacancy = vacancyOf(state, name)
  return vacancy.kind === "reserved" ? vacancy : undefined
}

/** Returns the placement that the next mirror topic of this name inherits. */
export const inheritedPlacementOf = (state: ConfigReader, name: string): string | undefined => {
  const vacancy = vacancyOf(state, name)
  return vacancy.kind === "free" ? undefined : vacancy.placement
}

type ConfigLister = Pick<BaseView, "configured" | "configsOf">

/** Returns the reservations and the retired names, oldest first. */
export const vacanciesOf = (state: ConfigLister): ReadonlyArray<Vacancy> =>
  state
    .configured("broker")
    .filter(isReservationResource)
    .map((resource) => vacancyIn(state, resource))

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

/** The topic must be deleted next. Its reservation replaces it, so the limit on config resources does not apply. */
export const vacateName = (
  context: DecideContext,
  { topicId, name }: { readonly topicId: Uuid; readonly name: string }
): void => {
  const { overlay } = context
  const placement = placementText(placementOf(new Map(overlay.configsOf({ type: "topic", name: topicId }))))
  store(context, name, afterDeletion(overlay.ownershipOf(topicId), { name, placement }))
}

const store = ({ overlay, emit }: DecideContext, name: string, vacancy: Vacancy): void => {
  const [resource, configs] = [reservationResource(name), encodeVacancy(vacancy)]
  if (areSameConfigs(overlay.configsOf(resource), configs)) return
  overlay.configure(resource, configs)
  emit({ kind: "configured", resource, configs })
}
