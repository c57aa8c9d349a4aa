/**
 * A bucket is given up only when nobody needs it: then the buckets that count have every segment of before; and when it is
 * switched off in the end, everything can still be read.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type BucketMembers, bucketMembersIn } from "#regions/bucket-members.ts"
import { drainedRegions, REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { scrubLimits } from "#replication/scrub/limits.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type QuorumTruth } from "./truth.ts"
import { type Simulation } from "../simulation.ts"

/** Agents apply an entry within this time, unless they are frozen or cut off. */
const LEARNED_MS = 5_000

const checkChange = (members: BucketMembers, drained: ReadonlySet<string>): void => {
  const counting = [...members].flatMap(([name, { state }]) => (state === "counts" ? [name] : []))
  if (members.size > 0 && counting.length < 2) {
    throw new CheckFailed("evacuated", "too few buckets are left for a quorum", { counting })
  }
  for (const [bucket, { state, region }] of members) {
    if (state === "counts" || drained.has(region)) continue
    throw new CheckFailed("evacuated", "a region that may be switched off still has its clients", { bucket })
  }
}

export class Evacuated {
  readonly #simulation: Pick<Simulation, "cluster" | "truth" | "plan">
  #members: BucketMembers = new Map()
  #changedAtMs = 0
  #drained: ReadonlySet<string> = new Set()
  /** Given up, and not put back since; also where no topology names them any more. */
  readonly #left = new Set<string>()
  givenUp = 0
  /** When each bucket last began to count, after it had not. */
  readonly #countsSinceMs = new Map<string, number>()

  constructor(simulation: Pick<Simulation, "cluster" | "truth" | "plan">) {
    this.#simulation = simulation
  }

  /** Regions whose bucket nobody needs. A bucket has its region's name. */
  left(): ReadonlyArray<string> {
    return [...this.#left]
  }

  /** Regions that are out of service. */
  out(): ReadonlyArray<string> {
    return [...this.#drained]
  }

  /** Undefined where nothing is noted, or where agents may not have applied the last change yet. */
  quorumAt(createdAtMs: number): QuorumTruth | undefined {
    if (this.#members.size === 0 || createdAtMs <= this.#changedAtMs + LEARNED_MS) return undefined
    const counting = [...this.#members].flatMap(([name, { state }]) => (state === "counts" ? [name] : []))
    return { writes: Math.floor(counting.length / 2) + 1, counts: (bucket) => counting.includes(bucket) }
  }

  /** Whether the segment was written before the bucket began to count, or while agents learned it: only scrubs bring it there. */
  isOlder(bucket: string, createdAtMs: number): boolean {
    return createdAtMs <= (this.#countsSinceMs.get(bucket) ?? -Infinity) + LEARNED_MS
  }

  /** Whether agents may take the bucket for one that needs no copy: the scrub that follows when it counts again finds them. */
  needsNone(bucket: string, nowMs: number): boolean {
    const state = this.#members.get(bucket)?.state ?? "counts"
    return state !== "counts" || nowMs <= (this.#countsSinceMs.get(bucket) ?? -Infinity) + LEARNED_MS
  }

  applied(effect: LogEffect): void {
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
      if (state === "counts" && sinceMs > 0) this.#countsSinceMs.set(bucket, sinceMs)
      if (state !== "left" || this.#members.get(bucket)?.state === "left") continue
      this.#left.add(bucket)
      this.givenUp++
      this.#check(bucket, members, sinceMs)
    }
    this.#changedAtMs = Math.max(0, ...[...members.values()].map(({ sinceMs }) => sinceMs))
    this.#members = members
    this.#drained = drainedRegions({ configsOf: () => configs })
  }

  #check(bucket: string, members: BucketMembers, sinceMs: number): void {
    const { cluster, truth } = this.#simulation
    const counting = [...members].flatMap(([name, { state }]) => (state === "counts" ? [name] : []))
    for (const { effect } of truth.livingSegments()) {
      // Agents that did not know yet may have counted on the bucket.
      if (effect.createdAtMs > sinceMs + scrubLimits.evacuationNoticeMs) continue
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
