/** Reads the mirror state that is stored in the configs of a mirror topic (core/model/mirror-config.ts) [pure]. */
import { type PartitionOffset, type PartitionPlace } from "#core/client/list-offsets.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import {
  MIRROR_DIVERGED_CONFIG,
  MIRROR_SEALED_CONFIG,
  MIRROR_SOURCE_ID_CONFIG,
  MIRROR_SOURCE_NAME_CONFIG,
  MIRROR_START_CONFIG,
  MIRROR_TRANSACTIONAL_CONFIG
} from "#core/model/mirror-config.ts"
import { numbersIn } from "#core/model/number-list.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"

type Topic = Pick<TopicState, "configs">

export const sourceNameOf = ({ name, configs }: Pick<TopicState, "name" | "configs">): string =>
  configs.get(MIRROR_SOURCE_NAME_CONFIG) ?? name

export const sourcePlaceOf = ({ topic, partition }: PartitionState): PartitionPlace => ({
  topic: sourceNameOf(topic),
  partition
})

export const placesOf = (topic: string, partitions: number): ReadonlyArray<PartitionPlace> =>
  Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))

export const placeText = ({ topic, partition }: PartitionPlace): string => `${topic}/${partition}`

/** Indexes the offsets by `placeText`. */
export const offsetsByPlace = (offsets: ReadonlyArray<PartitionOffset>): ReadonlyMap<string, number> =>
  new Map(offsets.map((each) => [placeText(each), each.offset]))

/** Returns the agents that copy the topic's partitions. A pinned topic has none while its region is down. */
export const copiersOf = ({ configs }: Topic, members: ReadonlyArray<AgentRecord>): ReadonlyArray<AgentRecord> => {
  const pinnedRegion = pinnedRegionOf(configs)
  const candidates = members.filter(({ region }) => region === (pinnedRegion ?? region))
  return agentsForRole("mirror", members, candidates)
}

export const isSealed = ({ configs }: Topic): boolean => configs.has(MIRROR_SEALED_CONFIG)

export const isTransactional = ({ configs }: Topic): boolean => configs.has(MIRROR_TRANSACTIONAL_CONFIG)

export const divergedOf = ({ configs }: Topic): ReadonlyArray<number> => numbersIn(configs.get(MIRROR_DIVERGED_CONFIG))

/**
 * Returns the offset at which mirroring started, for each partition. Partitions that were added later have no entry,
 * and start at 0.
 */
export const startOffsetsOf = ({ configs }: Topic): ReadonlyArray<number> => numbersIn(configs.get(MIRROR_START_CONFIG))

/** Returns whether a source topic no longer has the id that was recorded for it. Old brokers have no topic ids. */
export const hasNewId = (recordedId: string | undefined, sourceId: string): boolean =>
  sourceId !== UUID_ZERO && (recordedId ?? sourceId) !== sourceId

/** Returns whether the source of a mirror topic was deleted and created again. `sourceId` is its current id. */
export const isRecreated = ({ configs }: Topic, sourceId: string): boolean =>
  hasNewId(configs.get(MIRROR_SOURCE_ID_CONFIG), sourceId)

/** Returns the message for a mirror topic that has diverged from its source. It lists the operator's two options. */
export const divergedText = (mirror: string, topic: string): string =>
  `the source has truncated or recreated the topic: ${choicesText(mirror, topic)}`

export const goneText = (mirror: string, topic: string): string =>
  `the source has deleted the topic, or hides it from the mirror's user: ${choicesText(mirror, topic)}`

const choicesText = (mirror: string, topic: string): string =>
  `discard the mirror topic with \`meridian mirror restart ${mirror} --topic ${topic}\`, or keep it with \`meridian mirror promote ${mirror} --without-source --topic ${topic}\``
