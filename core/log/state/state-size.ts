/**
 * The size of the log state, and its limits [pure]. Every agent holds the whole state, so the limits follow the memory
 * of the smallest agent.
 *
 * Invariant: the limits refuse only growth, and applying an entry does not check them. They may therefore change when
 * agents join or leave, and a cluster that is above a limit continues to work.
 */
import { GiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Configs } from "../format/resource.ts"
import { logLimits } from "../limits.ts"

/** Deleted topics count until they are purged, so restoring one needs no room. */
export interface StateSize {
  readonly topics: number
  readonly partitions: number
  /** The configs of all resources, except reserved names, which have their own limit. */
  readonly configBytes: number
}

export interface StateLimits extends StateSize {
  /** The committed offsets of all groups. */
  readonly offsets: number
  /** The producer states of all principals. */
  readonly producers: number
}

export const NO_SIZE: StateSize = { topics: 0, partitions: 0, configBytes: 0 }

export const NO_LIMITS: StateLimits = {
  topics: Infinity,
  partitions: Infinity,
  configBytes: Infinity,
  offsets: Infinity,
  producers: Infinity
}

export const stateLimitsOf = (smallestMemoryBytes: number): StateLimits => {
  const gib = smallestMemoryBytes / GiB
  const scaled = (perGiB: number): number => Math.floor(perGiB * Math.min(gib, logLimits.stateGiBMax))
  return {
    topics: scaled(logLimits.topicsMax),
    partitions: scaled(logLimits.partitionsMax),
    configBytes: scaled(logLimits.configsBytesMax),
    offsets: Math.min(Math.floor(logLimits.offsetsMax * gib), logLimits.offsetsCeiling),
    producers: Math.floor(logLimits.producersMax * gib)
  }
}

/** Estimates the memory of a resource's configs. `name` is left out for a topic, which counts by itself. */
export const configBytesOf = (configs: Iterable<Configs[number]>, name = ""): number => {
  const bytes = sumOf([...configs], ([key, value]) => key.length + value.length + logLimits.configOverheadBytes)
  return bytes === 0 ? 0 : bytes + name.length
}

export const sizeOfTopic = (partitions: number, configs: Iterable<Configs[number]>): StateSize => ({
  topics: 1,
  partitions,
  configBytes: configBytesOf(configs)
})

export const sizeWith = (size: StateSize, growth: Partial<StateSize>, sign: 1 | -1 = 1): StateSize => ({
  topics: size.topics + sign * (growth.topics ?? 0),
  partitions: size.partitions + sign * (growth.partitions ?? 0),
  configBytes: size.configBytes + sign * (growth.configBytes ?? 0)
})

/** `state` is the log state or the sequencer's overlay. */
export const hasRoomFor = (
  state: { readonly size: StateSize },
  limits: StateSize,
  growth: Partial<StateSize>
): boolean =>
  (["topics", "partitions", "configBytes"] as const).every((part) => {
    const added = growth[part] ?? 0
    return added <= 0 || state.size[part] + added <= limits[part]
  })

export const NO_ROOM_FOR_TOPICS =
  "the cluster has reached its limit on topics, partitions or configs, which meridian status shows: give all agents " +
  "more memory, or delete unused topics. A deleted topic counts until it can no longer be restored"
