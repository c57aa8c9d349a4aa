/** Decides how soon the archive must have an entry [pure]. */
import { EVICTED_RESOURCE } from "#core/log/features/transactions/evicted-producers.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { keyOfResource } from "#core/log/state/resource-configs.ts"
import { isMissedResource, isShareNoteResource } from "../mirror/mirrors-in-log.ts"

/** An operator is waiting for these changes of topics, placements, owners and access. */
const CHANGES: ReadonlySet<LogEffect["kind"]> = new Set([
  "topic-created",
  "topic-deleted",
  "topic-kept",
  "topic-restored",
  "partitions-created",
  "configured",
  "security-changed",
  "region-abandoned",
  "snapshot-taken",
  "snapshot-removed"
] as const)

/**
 * A request may be waiting for these effects too, but they can be frequent: retention, mirrors and Kafka Streams move
 * log starts, a carry-over has many steps, and mirrors copy the start offsets of share groups. They are
 * archived at the pace of a busy log.
 */
const FREQUENT_CHANGES: ReadonlySet<LogEffect["kind"]> = new Set([
  "log-start-moved",
  "late-records-carried",
  "shares-reset"
] as const)

/** A cluster with these effects writes to its buckets anyway, so it is no trickle. */
const BUSY: ReadonlySet<LogEffect["kind"]> = new Set(["segment-committed", "transaction-ended"] as const)

/** Background work can change these reserved brokers many times a minute. */
const isBookkeeping = (effect: LogEffect): boolean =>
  effect.kind === "configured" &&
  (keyOfResource(effect.resource) === keyOfResource(EVICTED_RESOURCE) ||
    isMissedResource(effect.resource) ||
    isShareNoteResource(effect.resource))

export type Urgency = "change" | "busy" | "trickle"

export const isChange = ({ effects, isFromCheckpoint }: AppliedEntry): boolean =>
  isFromCheckpoint === true || effects.some((effect) => CHANGES.has(effect.kind) && !isBookkeeping(effect))

export const isFrequentChange = ({ effects }: AppliedEntry): boolean =>
  effects.some(({ kind }) => FREQUENT_CHANGES.has(kind))

export const urgencyOf = (applied: AppliedEntry): Urgency => {
  if (isChange(applied)) return "change"
  return isFrequentChange(applied) || applied.effects.some(({ kind }) => BUSY.has(kind)) ? "busy" : "trickle"
}
