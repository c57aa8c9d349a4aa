/**
 * Decides what a mirror does with a topic of its source [pure]: create it in this cluster, keep it in sync, or leave it
 * alone.
 */
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { topicConfigsProblem } from "#core/config/topic-config.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { mirrorNameOf, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { limits } from "#core/model/limits.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { INLINE_CONFIG, isInlineValue, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { restrictionsIn } from "#core/model/restrictions.ts"
import { type MirrorDocument, pinnedSettings } from "../document/mirror-document.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { divergedText, isRecreated, sourceNameOf } from "../mirrored-topic.ts"
import { carriedTopicConfigs } from "./carried-configs.ts"
import { requiredRestrictions } from "./source-restrictions.ts"
import { type SourceTopic } from "../source/source-cluster.ts"

type Configs = TopicState["configs"]

export type TopicPlan =
  | { readonly kind: "create"; readonly settings: Configs }
  | { readonly kind: "follow"; readonly topic: TopicState; readonly settings: Configs }
  | { readonly kind: "promoted" }
  /** The topic cannot be mirrored. The value of `kind` is part of the released JSON format. */
  | { readonly kind: "refuse"; readonly why: string }

export interface TopicFacts {
  readonly source: SourceTopic
  /** The configs for the mirror topic, or the reason why they are unknown. */
  readonly settings: OrProblem<Configs>
  /** The name of the mirror topic. */
  readonly name: string
  /** The local topic with that name, or with a name that collides with it by Kafka's rule for "." and "_". */
  readonly topic: TopicState | undefined
  readonly wasPromoted: boolean
  /** The other mirror that is about to create a topic with that name. */
  readonly reservedFor?: string | undefined
  /** Set if the name still holds the pin of another source topic, or if the topic would inherit conflicting pins. */
  readonly pinProblem?: string | undefined
}

export const planTopic = (mirror: string, facts: TopicFacts): TopicPlan => {
  const { topic, settings } = facts
  if (facts.wasPromoted) return { kind: "promoted" }
  const why = conflictOf(mirror, facts)
  if (why !== undefined) return { kind: "refuse", why }
  // A topic whose configs are unknown is not mirrored, because the configs must be in effect before the first record is
  // written.
  if (typeof settings === "string") return { kind: "refuse", why: settings }
  const conflict = topicConfigsProblem(settings)
  if (conflict !== undefined) return { kind: "refuse", why: `${conflict}: change \`settings\` in the mirror file` }
  return topic === undefined ? { kind: "create", settings } : { kind: "follow", topic, settings }
}

const OTHER_NAME = "add it to topics.rename or topics.exclude"

const conflictOf = (mirror: string, facts: TopicFacts): string | undefined => {
  const { source, name, topic, reservedFor, pinProblem } = facts
  const problem = isInternalTopic(name) ? `${name} is an internal topic of this cluster` : topicNameProblem(name)
  if (problem !== undefined) return `${problem}: ${OTHER_NAME}`
  if (source.partitions > limits.partitionsPerTopicMax) {
    return `it has ${source.partitions} partitions, but the maximum is ${limits.partitionsPerTopicMax}: add it to topics.exclude`
  }
  if (topic === undefined)
    return reservedFor === undefined ? pinProblem : `mirror ${reservedFor} writes to ${name}: ${OTHER_NAME}`
  if (topic.name !== name)
    return `its name collides with ${topic.name}, because they differ only in "." and "_": ${OTHER_NAME}`
  const owner = mirrorNameOf(topic)
  if (owner === undefined) return unconfirmedProblem(topic) ?? ordinaryTopicText(topic)
  if (owner !== mirror) return `mirror ${owner} writes to ${name}: ${OTHER_NAME}`
  if (sourceNameOf(topic) !== source.name) return sameNameText(name, sourceNameOf(topic))
  const isOther = isRecreated(topic, source.topicId) || source.partitions < topic.partitions.length
  return isOther ? divergedText(mirror, name) : undefined
}

/** Even an empty topic must not simply be deleted, because a producer can write to it at any moment. */
const ordinaryTopicText = ({ name }: TopicState): string =>
  `this cluster already has an ordinary topic ${name}, so each cluster accepts records that the other lacks: to keep both topics, add it to topics.rename; for other options, see "Topic names" in docs/reference/mirrors.md`

export const sameNameText = (name: string, other: string): string =>
  `${name} is already the mirror topic of ${other}: ${OTHER_NAME}`

/**
 * Computes the configs of a mirror topic from those of its source (carried-configs.ts) and from the document.
 *
 * Of the source's `meridian.*` configs, only the restrictions are followed (source-restrictions.ts).
 *
 * `defaults` holds the cluster-wide dynamic broker configs of this cluster. `existing` holds the configs of the mirror
 * topic, or those that it inherits from a deleted one. The topic keeps its restrictions, and its placement if the source
 * has no pin, unless the document sets those configs.
 */
export const followedSettings = (
  mirror: Pick<MirrorDocument, "settings" | "followSettings">,
  configs: ReadonlyArray<TopicConfig>,
  defaults: ReadonlyMap<string, string>,
  existing?: ReadonlyMap<string, string>
): Configs => {
  const restrictions = new Map([...requiredRestrictions(mirror, configs), ...restrictionsIn(existing ?? new Map())])
  const placement = (existing ?? withDefaultPlacement(new Map(), defaults)).get(PLACEMENT_CONFIG)
  const settings = new Map(pinnedSettings(mirror))
  // The document does not know of this pin, and a pinned topic cannot be inline.
  const inheritsPin = restrictions.has(PLACEMENT_CONFIG) && !settings.has(PLACEMENT_CONFIG)
  if (inheritsPin && isInlineValue(settings.get(INLINE_CONFIG))) settings.delete(INLINE_CONFIG)
  for (const [name, value] of restrictions) if (!settings.has(name)) settings.set(name, value)
  if (placement !== undefined && !settings.has(PLACEMENT_CONFIG)) settings.set(PLACEMENT_CONFIG, placement)
  const carried = carriedTopicConfigs(configs, defaults)
  const isFollowed = (name: string): boolean => !settings.has(name) && isIncluded(mirror.followSettings, name)
  for (const [name, value] of carried.configs) if (isFollowed(name)) settings.set(name, value)
  return settings
}
