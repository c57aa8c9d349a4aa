/**
 * Counts what becomes of the records that an agent delivers to share consumers, and logs discarded records and refusals.
 *
 * A settlement is counted after its commit, and only for the records that it can still change. For example, a closing
 * session also releases the records that its last request accepts. Those must not count as expired or discarded.
 */
import { Effect } from "effect"
import { offsetCountOf, rangesOutside, splitRanges } from "#core/log/features/shares/offset-ranges.ts"
import { type PendingRange, type SharePlace } from "#core/log/features/shares/share-partition.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { type CausedRange, type SettlementCause } from "./acknowledgements.ts"
import { type StepResult, type ShareParts } from "./delivery-steps.ts"
import { shareLimits } from "./limits.ts"

export class ShareTelemetry {
  readonly records: Record<"delivered" | "redelivered" | "discarded" | SettlementCause, number> = {
    delivered: 0,
    redelivered: 0,
    discarded: 0,
    gap: 0,
    accept: 0,
    release: 0,
    reject: 0,
    renew: 0,
    timeout: 0,
    session_closed: 0
  }
  readonly #parts: ShareParts
  readonly #limiter = new LogLimiter({ pauseMs: shareLimits.shareLogMs, keysMax: shareLimits.shareLoggedGroupsMax })
  /** For each share partition, the ranges whose locks the settlements in flight will end. */
  readonly #ending = new Map<string, Set<ReadonlyArray<CausedRange>>>()

  constructor(parts: ShareParts) {
    this.#parts = parts
  }

  noteDelivery(ranges: ReadonlyArray<PendingRange>): void {
    this.records.delivered += offsetCountOf(ranges)
    this.records.redelivered += offsetCountOf(ranges.filter(({ deliveryCount }) => deliveryCount > 0))
  }

  /** Call this before the settlement is sent. */
  noteSettlement(place: SharePlace, ranges: ReadonlyArray<CausedRange>, decided: Effect.Effect<StepResult>): void {
    const { log, fork } = this.#parts
    const key = `${partitionKeyOf(place)} ${place.groupId}`
    const inFlight = this.#ending.get(key) ?? new Set()
    let locked: ReadonlyArray<CausedRange> = splitRanges(ranges, log.state.shares.partition(place)?.pending ?? [])
      .filter(([{ cause, lockId }, pending]) => cause !== undefined && lockId === pending?.lockId)
      .map(([part]) => part)
    for (const earlier of inFlight) locked = rangesOutside(locked, earlier)
    if (locked.length === 0) return
    const ending = locked.filter(({ outcome }) => outcome !== "renewed")
    this.#ending.set(key, inFlight.add(ending))
    fork(
      Effect.map(decided, (result) => {
        inFlight.delete(ending)
        if (inFlight.size === 0) this.#ending.delete(key)
        if (result === "settled") this.#count(place, locked)
      })
    )
  }

  /** Consumers retry most of these refusals without reporting them to the application. */
  noteLimitReached(
    groupId: string,
    { errorMessage: why }: { readonly errorMessage?: string | null | undefined }
  ): void {
    this.#warn("share.limit_reached", String(why), { group: truncate(groupId), why })
  }

  #count({ groupId, topicId, partition }: SharePlace, ranges: ReadonlyArray<CausedRange>): void {
    for (const { cause, baseOffset, nextOffset } of ranges) this.records[cause!] += nextOffset - baseOffset
    const discarded = ranges.filter(({ outcome }) => outcome === "discarded")
    if (discarded.length === 0) return
    const records = offsetCountOf(discarded)
    const { baseOffset, deliveryCount } = discarded[0]!
    this.records.discarded += records
    this.#warn("share.records_discarded", groupId, {
      group: truncate(groupId),
      topic: this.#parts.log.state.topicById(topicId)?.name,
      partition,
      firstOffset: baseOffset,
      records,
      deliveryCount
    })
  }

  #warn(event: EventName, key: string, fields: object): void {
    const others = this.#limiter.admit(`${event} ${key}`, this.#parts.nowMs())
    if (others !== undefined) this.#parts.fork(logEvent(event, { ...fields, ...others }))
  }
}
