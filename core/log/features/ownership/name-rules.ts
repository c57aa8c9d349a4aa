/**
 * Keeps the owner of a name while it has no topic [pure].
 *
 * Invariant: the entry that deletes a topic which the source may own also reserves its name, and the entry that gives
 * the name a topic ends the reservation. No command can therefore find the name free in between.
 */
import { encodeVacancy, reservationResource, vacancyOf } from "./reserved-names.ts"
import { areSameConfigs } from "../../state/resource-configs.ts"
import { admits, afterDeletion, FREE, type TopicOwnership, type Vacancy } from "#core/model/ownership.ts"
import { placementOf, placementText } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type DecideContext } from "#core/log/features/feature.ts"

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
