/**
 * The topic configs that mark and describe mirror topics [pure]. Only mirrors set them, and a promotion removes all of
 * them.
 */

/** The name of the mirror, which is the only writer of the topic. */
export const MIRROR_CONFIG = "meridian.mirror"

/**
 * The topic's id in the source cluster, if known. If the source cluster reports a different id, the source topic was
 * recreated.
 */
export const MIRROR_SOURCE_ID_CONFIG = "meridian.mirror.source.id"

/** The topic's name in the source cluster, if it differs. */
export const MIRROR_SOURCE_NAME_CONFIG = "meridian.mirror.source.name"

/**
 * The offset at which mirroring started in each partition. The config is absent if all partitions started at 0. If
 * records after that offset are missing from the mirror topic, they have been lost.
 */
export const MIRROR_START_CONFIG = "meridian.mirror.start"

/** The partitions whose mirroring has stopped, because the source cluster no longer has the history that was copied. */
export const MIRROR_DIVERGED_CONFIG = "meridian.mirror.diverged"

/**
 * The time at which the mirror topic was created, by the database's clock. Topics that older versions created do not
 * have it.
 */
export const MIRROR_CREATED_CONFIG = "meridian.mirror.created"

/**
 * For each partition, the offset below which the mirror may have missed a tombstone, or 0 if it cannot have missed any
 * (replication/mirror/missed-tombstones.ts).
 */
export const MIRROR_UNVERIFIED_CONFIG = "meridian.mirror.unverified"

/** Set if the mirror has copied transactional batches. */
export const MIRROR_TRANSACTIONAL_CONFIG = "meridian.mirror.transactional"

/**
 * The time, by the database's clock, until which a promotion waits for the last records from the source cluster. If the
 * promotion is abandoned, it ends by itself at this time.
 */
export const MIRROR_DRAINING_CONFIG = "meridian.mirror.draining.until"

/** Set when mirroring has ended permanently. The log then accepts only the markers that abort open transactions. */
export const MIRROR_SEALED_CONFIG = "meridian.mirror.sealed"
/** The value of the seal if all acknowledged forwarded writes were copied under a hold. Otherwise the value is `true`. */
export const SEALED_DRAINED = "drained"

/**
 * Set while a promotion, a rollback or a recovery holds the topic's writes (core/log/state/topic-ownership.ts). It is
 * the only one of these configs that a promoted topic can have.
 */
export const MIRROR_HOLD_CONFIG = "meridian.mirror.hold"

/**
 * An id that changes whenever a hold is lifted without a promotion, or `forward` is turned on. A delayed command of an
 * earlier promotion then no longer matches the topic's configs.
 */
export const MIRROR_LIFTED_CONFIG = "meridian.mirror.lifted"

/** The number of rollbacks of the topic. This config and the next two exist only after a rollback. */
export const MIRROR_TERM_CONFIG = "meridian.mirror.term"

/** For each partition, the offset at which the last rollback resumed mirroring. */
export const MIRROR_RESUMED_CONFIG = "meridian.mirror.resumed"

/** For each partition, this cluster's offset minus the source's, for the records since the last rollback. */
export const MIRROR_SHIFT_CONFIG = "meridian.mirror.shift"

export const isMirrorConfig = (name: string): boolean => name.startsWith(MIRROR_CONFIG)

/** Returns whether a promotion is in progress. */
export const isSwitching = (configs: ReadonlyMap<string, string>, databaseMs: number): boolean =>
  configs.has(MIRROR_SEALED_CONFIG) ||
  configs.has(MIRROR_HOLD_CONFIG) ||
  Number(configs.get(MIRROR_DRAINING_CONFIG) ?? 0) > databaseMs

/**
 * The client host by which the coordinator recognizes a mirror's commits. No real client can have this host, because it
 * is not an address.
 */
export const MIRROR_CLIENT_HOST = "/mirror"
