/**
 * Keeps this cluster's producer ids apart from those of other clusters [pure]. A producer keeps its id when DNS or a
 * load balancer switches it to another cluster (docs/internals/decisions/0027-mirrors.md).
 *
 *     0                              base, from 2^37 to 2^38                  2^40
 *     | ambiguous |     foreign      | own -->      |         foreign         |
 *
 * Kafka counts its ids from 0, and so did this cluster below format level 6. It continues at its base, which is a
 * hash of the cluster id. The ids that it has issued before are *ambiguous*, because a source may have issued them too.
 */
import { hash } from "node:crypto"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import {
  endOffsetOf,
  originalOffsetsOf,
  type ProducerState,
  rememberedRangesOf,
  sequenceResult,
  unlessEmpty
} from "./producer-states.ts"
import { type ConfigResource } from "../format/resource.ts"
import { type BatchSummary, type ForwardedBatch } from "#core/segment/run-summary.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { logLimits } from "../limits.ts"

/** This reserved broker has configs once the ids have moved to the base. */
export const PRODUCER_IDS_RESOURCE: ConfigResource = { type: "broker", name: "producer-ids" }

/** It leaves room below 2^40 for the ids that recoveries skip. */
export const BASE_MIN = 2 ** 37
/** An agent whose log state lags must recognize the ids that other agents have issued since. */
const UNSEEN_IDS_MAX = 2 ** 24

/** The part of the log state that classifies producer ids. */
export interface Issuer {
  readonly clusterId: Uuid | undefined
  readonly nextProducerId: number
  readonly configsOf: (resource: ConfigResource) => ReadonlyMap<string, string>
}

/** A recovery must get the same base as the log entries that it has lost, so this function must never change. */
export const baseOf = (clusterId = ""): number =>
  BASE_MIN + (hash("sha256", clusterId, "buffer").readUIntBE(8, 6) % BASE_MIN)

export const producerIdKindOf = (issuer: Issuer, producerId: number): "ambiguous" | "own" | "foreign" => {
  const { clusterId, nextProducerId } = issuer
  const configs = issuer.configsOf(PRODUCER_IDS_RESOURCE)
  if (producerId < Number(configs.get("ambiguous") ?? nextProducerId)) return "ambiguous"
  // This runs for each copied batch, so it avoids the hash where it can.
  if (configs.size === 0 && producerId < BASE_MIN) return "foreign"
  const base = Number(configs.get("base") ?? baseOf(clusterId))
  return producerId >= base && producerId < Math.max(base, nextProducerId) + UNSEEN_IDS_MAX ? "own" : "foreign"
}

export const isAmbiguousId = (issuer: Issuer, producerId: number): boolean =>
  producerId >= 0 && producerIdKindOf(issuer, producerId) === "ambiguous"

type ProducerOf = (key: number) => ProducerState | undefined

const COLLISION_KEYS_FROM = 2 ** 51

/** Returns the key under which a partition follows the source's producer with this ambiguous id. */
export const collisionKeyOf = (producerId: number): number => COLLISION_KEYS_FROM + producerId

export const producerIdOfKey = (key: number): number => key % COLLISION_KEYS_FROM

/**
 * Returns the producer state that decides about a batch. It is the one under the collision key if the batch seems to
 * repeat a write to the source. The agent then compares the records (replication/mirror/forward/shared-ids.ts).
 */
export const decidingProducerOf = (producerOf: ProducerOf, batch: BatchSummary): ProducerState | undefined => {
  const here = producerOf(batch.producerId)
  if (batch.transaction !== undefined || batch.producerId >= BASE_MIN) return here
  const there = producerOf(collisionKeyOf(batch.producerId))
  return there !== undefined && seemsToRepeat(there, here, batch) ? there : here
}

/** A producer that writes to both clusters has its next sequences at later offsets. Two producers rarely do. */
const seemsToRepeat = (there: ProducerState, here: ProducerState | undefined, batch: BatchSummary): boolean => {
  if (there.owner !== SOURCE_OWNER || there.epoch !== batch.producerEpoch) return false
  const { baseOffset } = originalOffsetsOf(there, batch, -1)
  // The lengths may differ, because a carry-over splits very large batches.
  if (!rememberedRangesOf(there).some((range) => range.baseOffset === baseOffset)) return false
  if (here === undefined || here.batches.length === 0) return true
  const result = sequenceResult(here, batch)
  return result === "outOfOrderSequence" || (result === "accepted" && endOffsetOf(here) <= baseOffset)
}

/**
 * The log tracks a limited number of the producers of mirrors' sources. Beyond the limit, a partition keeps one
 * placeholder for all further producers, which expires when the last of them would have. Until then, the first batch of
 * any producer from another cluster may be a retry, and is refused. The placeholder's key is above all collision keys.
 * Checkpoints store it, so it must never change.
 */
export const UNTRACKED_KEY = 2 ** 51 + 2 ** 40

const isStranger = (issuer: Issuer, producerOf: ProducerOf, producerId: number): boolean =>
  producerOf(producerId) === undefined &&
  producerOf(collisionKeyOf(producerId)) === undefined &&
  producerIdKindOf(issuer, producerId) !== "own"

/** Returns the batch itself, or the placeholder's batch if the log has no room for its producer. */
export const withinTrackingLimit = (
  issuer: Issuer,
  producerOf: ProducerOf,
  trackedCount: number,
  batch: ForwardedBatch
): ForwardedBatch =>
  batch.owner === SOURCE_OWNER &&
  trackedCount >= logLimits.sourceProducersMax &&
  isStranger(issuer, producerOf, producerIdOfKey(batch.producerId))
    ? { ...batch, producerId: UNTRACKED_KEY, producerEpoch: 0, baseSequence: 0 }
    : batch

export const hasUntracked = (producerOf: ProducerOf): boolean => producerOf(UNTRACKED_KEY)?.owner === SOURCE_OWNER

export const mayBeUntracked = (issuer: Issuer, producerOf: ProducerOf, { producerId }: BatchSummary): boolean =>
  isStranger(issuer, (key) => unlessEmpty(producerOf(key)), producerId) && hasUntracked(producerOf)
