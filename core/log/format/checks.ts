/** The checks and the size bounds that the declarations of several features share [pure]. */
import { assert, assertAbout, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { OWNER_BYTES } from "#core/security/rules/producer-owner.ts"
import { type OffsetToCommit, type TopicPartition } from "./partition.ts"
import { type Configs } from "./resource.ts"
import { type ProducerIdentity } from "./run.ts"

export const nothingToCheck = (): void => {}

export const assertTopicId = ({ topicId }: { readonly topicId: Uuid }): void =>
  assert(isUuid(topicId), "topicId must be a UUID")

/** Asserts that all values are whole numbers and not negative. */
export const assertCounts = (numbers: object): void => {
  for (const [name, value] of Object.entries(numbers)) assertCount(value, name)
}

export const assertPartition = ({ topicId, partition }: TopicPartition): void => {
  assert(isUuid(topicId), "topicId must be a UUID")
  assert(partition >>> 0 === partition, `partition must be a whole number >= 0, got ${partition}`)
}

export const assertOffset = (committed: OffsetToCommit): void => {
  const { offset, leaderEpoch, expiresAtMs } = committed
  assertPartition(committed)
  for (const [name, value, max] of [
    ["offset", offset, Number.MAX_SAFE_INTEGER - 1],
    ["leaderEpoch", leaderEpoch, 0x7fffffff],
    ["expiresAtMs", expiresAtMs, Number.MAX_SAFE_INTEGER - 1]
  ] as const) {
    assert(Number.isSafeInteger(value) && value >= -1 && value <= max, `${name} must be -1 to ${max}, got ${value}`)
  }
}

const EPOCH_MAX = 0x7fff
/** An entry stores the producer id plus one, which must still be a safe integer. */
const PRODUCER_ID_MAX = Number.MAX_SAFE_INTEGER - 1
const PRODUCER_ID_RULE = `producerId must be at most ${PRODUCER_ID_MAX}`

export const assertProducerId = (producerId: number): void => {
  assertCount(producerId, "producerId")
  assertAbout(producerId, producerId <= PRODUCER_ID_MAX, PRODUCER_ID_RULE)
}

export const assertIdentity = ({ producerId, producerEpoch }: ProducerIdentity): void => {
  assertProducerId(producerId)
  assert(
    Number.isInteger(producerEpoch) && producerEpoch >= 0 && producerEpoch <= EPOCH_MAX,
    "an epoch must be an int16"
  )
}

const OWNERS = 256 ** OWNER_BYTES

export const assertOwner = (owner = 0): void =>
  assert(Number.isInteger(owner) && owner >= 0 && owner < OWNERS, "an owner must fit into 48 bits")

/**
 * Returns whether the time is in the supported range, in which the difference between two times is an exact integer.
 */
export const isTime = (timeMs: number): boolean => Math.abs(timeMs) <= limits.timestampMsMax

/** The maximum size of an effect without its strings and lists. */
export const EFFECT_BYTES_MAX = 96
/** The maximum size of a committed offset: a topic id and five numbers. The metadata is counted separately. */
export const OFFSET_BYTES_MAX = 64
export const VARINT_BYTES_MAX = 8

/** The bound for a command whose effect has only numbers and ids. */
export const smallEffect = (): number => EFFECT_BYTES_MAX

export const stringBytesMax = (value: string): number => VARINT_BYTES_MAX + value.length * 3

/** Each string may be followed or referred to by a number. */
export const stringsBytesMax = (values: ReadonlyArray<string>): number =>
  values.reduce((bytes, value) => bytes + VARINT_BYTES_MAX + stringBytesMax(value), 0)

export const configsBytesMax = (configs: Configs): number =>
  configs.reduce((bytes, [key, value]) => bytes + stringBytesMax(key) + stringBytesMax(value), 0)

export const offsetsBytesMax = (offsets: ReadonlyArray<OffsetToCommit>): number =>
  offsets.reduce((bytes, { metadata }) => bytes + OFFSET_BYTES_MAX + metadata.length * 3, 0)

/** The `isPipelined` of a command that never needs an entry of its own. */
export const always = (): boolean => true
