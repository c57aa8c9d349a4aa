/**
 * The placements that a topic has had, as its entries in the log show them.
 *
 * An agent chooses how to store a batch by its own log state, which may be behind the log. After a change, the former
 * placement therefore remains valid for each batch that was created before every agent had applied the change.
 */
import { INLINE_CONFIG, localSetOf, PLACEMENT_CONFIG, QUORUM_SET } from "#core/model/topic-placement.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Configs } from "#core/log/format/resource.ts"

export interface Period {
  /** The value of the topic config. */
  readonly placement: string
  readonly isInline: boolean
  /** The seq of the entry that ended the period. */
  endedSeq: number
  /** The time by which every agent had applied that entry. */
  knownEndedAtMs: number
}

const LOCAL = "local:"

export const regionOfPlacement = (placement: string): string | undefined =>
  placement.startsWith(LOCAL) ? placement.slice(LOCAL.length) : undefined

export const bucketSetOf = (placement: string): string => {
  const region = regionOfPlacement(placement)
  return region === undefined ? QUORUM_SET : localSetOf(region)
}

export class PlacementHistory {
  readonly periods: Array<Period> = []

  constructor(configs: Configs) {
    this.configured(configs, 0)
  }

  get current(): Period {
    return this.periods.at(-1)!
  }

  /** The region to which the topic is pinned now. */
  get region(): string | undefined {
    return regionOfPlacement(this.current.placement)
  }

  get wasEverLocal(): boolean {
    return this.periods.some(({ placement }) => placement.startsWith(LOCAL))
  }

  configured(configs: Configs, seq: number): void {
    const values = new Map(configs)
    const placement = values.get(PLACEMENT_CONFIG) ?? "quorum"
    const isInline = values.get(INLINE_CONFIG) === "true"
    if (isInline && placement.startsWith(LOCAL)) {
      throw new CheckFailed("resident", "the log allows inline writes to a local topic", { seq, placement })
    }
    const last = this.periods.at(-1)
    if (last?.placement === placement && last.isInline === isInline) return
    if (last !== undefined) last.endedSeq = seq
    this.periods.push({ placement, isInline, endedSeq: Infinity, knownEndedAtMs: Infinity })
  }

  /** Records that every agent has applied the entries up to this seq. */
  appliedEverywhere(seq: number, nowMs: number): void {
    for (const period of this.periods) {
      if (period.endedSeq <= seq) period.knownEndedAtMs = Math.min(period.knownEndedAtMs, nowMs)
    }
  }

  /** Returns the periods that an agent may have used for a batch that its producer created at this time. */
  validFor(createdAtMs: number): ReadonlyArray<Period> {
    return this.periods.filter(({ knownEndedAtMs }) => createdAtMs <= knownEndedAtMs)
  }
}
