/**
 * Checks that an evacuation completes only when the bucket is no longer needed. At that moment, the members of the
 * quorum must have every earlier segment. At the end, all records must be readable without the bucket.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type BucketMembers, bucketMembersIn } from "#regions/bucket-members.ts"
import { drainedRegions, REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { logLimits } from "#core/log/limits.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Process } from "../engine/process.ts"
import { type CopyName } from "../outside/database.ts"
import { QuorumHistory } from "./quorum-history.ts"
import { type Simulation } from "../simulation.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

/** An agent that reaches the database, as repair must, applies an entry within this time. */
const LEARNED_MS = 5_000

const countingOf = (members: BucketMembers): ReadonlyArray<string> =>
  [...members].flatMap(([name, { state }]) => (state === "counts" ? [name] : []))

const checkChange = (members: BucketMembers, drained: ReadonlySet<string>): void => {
  const counting = countingOf(members)
  if (members.size > 0 && counting.length < 2) {
    throw new CheckFailed("evacuated", "too few buckets are left for a quorum", { counting })
  }
  for (const [bucket, { state, region }] of members) {
    if (state === "counts" || drained.has(region)) continue
    throw new CheckFailed("evacuated", "a region that may be switched off still has its clients", { bucket })
  }
}

export class Evacuated {
  readonly quorums: QuorumHistory
  readonly #simulation: Pick<Simulation, "world" | "cluster" | "truth" | "plan">
  #members: BucketMembers = new Map()
  #drained: ReadonlySet<string> = new Set()
  /** The buckets that were evacuated and have not rejoined, including those that no topology lists any more. */
  readonly #left = new Set<string>()
  givenUp = 0
  /** The last entry that changed the members, and the members before it. */
  #lastChange: { readonly seq: number; readonly before: BucketMembers } | undefined
  /** When each bucket last joined the quorum. */
  readonly #joined = new Map<string, { readonly seq: number; readonly sinceMs: number }>()
  /** The missing copies whose rows repair deleted while it could assume that their bucket was not a member. */
  readonly #dropped = new Set<string>()

  constructor(simulation: Pick<Simulation, "world" | "cluster" | "truth" | "plan">) {
    this.#simulation = simulation
    this.quorums = new QuorumHistory({ writes: simulation.plan.buckets.set.writes, counts: () => true })
  }

  /** Returns the regions whose bucket has been evacuated. A bucket has the name of its region. */
  left(): ReadonlyArray<string> {
    return [...this.#left]
  }

  /** Returns the drained regions. */
  out(): ReadonlyArray<string> {
    return [...this.#drained]
  }

  putting(key: string, writer: Process): void {
    const host = this.#simulation.cluster.agents.find(({ process }) => process === writer)
    this.quorums.putting(key, { startedAtMs: writer.startedAtMs, appliedSeq: host?.running?.log.state.seq })
  }

  forgotten(copies: ReadonlyArray<CopyName>, nowMs: number): void {
    for (const { segmentId, bucket } of copies) {
      if (this.needsNone(bucket, nowMs)) this.#dropped.add(`${segmentId} ${bucket}`)
    }
  }

  /**
   * Whether only a scrub finds the missing copy, because its author or repair did not know that the bucket had joined.
   */
  isForScrub({ segment, bucket }: { readonly segment: SegmentCommitted; readonly bucket: string }): boolean {
    const joined = this.#joined.get(bucket)
    if (joined === undefined) return false
    return (
      !this.quorums.wasKnown(segmentKey(segment), joined.seq) || this.#dropped.has(`${segment.segmentId} ${bucket}`)
    )
  }

  /** Whether agents may assume that the bucket needs no copy. The scrub after it rejoins finds the missing copies. */
  needsNone(bucket: string, nowMs: number): boolean {
    const state = this.#members.get(bucket)?.state ?? "counts"
    return state !== "counts" || nowMs <= (this.#joined.get(bucket)?.sinceMs ?? -Infinity) + LEARNED_MS
  }

  /** Returns whether the entry must refuse the segment, because no evacuation waits for its copies. */
  mustRefuse({ ackedBuckets, bucketSet, createdAtMs }: SegmentCommitted, seq: number): boolean {
    const members = this.#lastChange?.seq === seq ? this.#lastChange.before : this.#members
    const isOutdated = ackedBuckets
      .flatMap((bucket) => members.get(bucket) ?? [])
      .filter(({ state, sets }) => state !== "counts" && sets.includes(bucketSet))
      .some(({ sinceMs }) => createdAtMs > sinceMs + logLimits.evacuationNoticeMs)
    if (isOutdated) for (const host of this.#simulation.cluster.agents) host.outdatedSegmentsMs.add(createdAtMs)
    return isOutdated
  }

  applied(effect: LogEffect, seq: number): void {
    if (effect.kind !== "configured" || effect.resource.name !== REGIONS_RESOURCE.name) return
    const configs = new Map(effect.configs)
    const localZones = this.#simulation.plan.buckets.localZones?.buckets ?? []
    const members = new Map([...bucketMembersIn(configs)].filter(([bucket]) => !localZones.includes(bucket)))
    checkChange(members, drainedRegions({ configsOf: () => configs }))
    for (const [bucket, { state, sinceMs }] of members) {
      if (sinceMs === 0 && (this.#members.get(bucket)?.sinceMs ?? 0) > 0) {
        throw new CheckFailed("evacuated", "a change has overwritten another that it had not seen", { bucket })
      }
      if (state === "counts") this.#left.delete(bucket)
      const hasJoined = state === "counts" && sinceMs > 0 && this.#members.get(bucket)?.state !== "counts"
      if (hasJoined) this.#joined.set(bucket, { seq, sinceMs })
      if (state !== "left" || this.#members.get(bucket)?.state === "left") continue
      this.#left.add(bucket)
      this.givenUp++
      this.#check(bucket, members, sinceMs)
    }
    if (members.size > 0) this.quorums.changed(countingOf(members), { seq, atMs: this.#simulation.world.nowMs })
    if (this.#lastChange?.seq !== seq) this.#lastChange = { seq, before: this.#members }
    this.#members = members
    this.#drained = drainedRegions({ configsOf: () => configs })
  }

  #check(bucket: string, members: BucketMembers, sinceMs: number): void {
    const { cluster, truth } = this.#simulation
    const counting = countingOf(members)
    const hasJoined = this.#members.size === 0 || this.#members.has(bucket)
    for (const { effect } of truth.livingSegments()) {
      // A bucket that has not joined leaves at once. That removes no copy, unless an agent has written one anyway.
      if (!hasJoined && cluster.bucketNamed(bucket).stored(segmentKey(effect)) === undefined) continue
      // Later segments do not rely on the bucket (`mustRefuse`).
      if (effect.createdAtMs > sinceMs + logLimits.evacuationNoticeMs) continue
      const lacking = counting.filter((name) => cluster.bucketNamed(name).stored(segmentKey(effect)) === undefined)
      if (lacking.length === 0) continue
      throw new CheckFailed("evacuated", "a bucket is given up, and another one lacks a segment", {
        bucket,
        lacking,
        key: segmentKey(effect)
      })
    }
  }
}
