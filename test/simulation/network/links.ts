/**
 * Reachability and latency between all places: hosts, the database and buckets.
 *
 * Cuts and slowdowns apply to one direction between two groups, where a group is a place or a whole region. As in TCP,
 * data on a cut link waits, and is delivered some time after the link has healed. Nothing is lost in the middle of a
 * connection. Timeouts are left to the callers.
 */
import { type Place } from "../engine/process.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type World } from "../engine/world.ts"

/** A place by its name, or all places of a region. */
export type Group = { readonly place: string } | { readonly region: string }

export interface Way {
  readonly from: Group
  readonly to: Group
}

/** The round-trip times between regions. */
const ROUND_TRIPS_MS: ReadonlyArray<readonly [string, string, number]> = [
  ["us-east-1", "us-west-2", 65],
  ["us-east-1", "eu-west-1", 80],
  ["us-west-2", "eu-west-1", 140]
]
const ROUND_TRIP_LOCAL_MS = 0.5
/** The probability that a packet is lost, and retransmitted after `RESENT_MS`. */
const RESENT_CHANCE = 0.001
const RESENT_MS = 200
/** After a cut has healed, a sender retransmits after a random delay in this range. */
const RESUME_MS_MIN = 1
const RESUME_MS_MAX = 1_000

export const roundTripMs = (from: string, to: string): number => {
  if (from === to) return ROUND_TRIP_LOCAL_MS
  for (const trip of ROUND_TRIPS_MS) {
    if ((trip[0] === from && trip[1] === to) || (trip[0] === to && trip[1] === from)) return trip[2]
  }
  return 100
}

interface Stalled {
  readonly from: Place
  readonly to: Place
  readonly resume: () => void
}

export class Links {
  /** The probability that a packet is lost and resent. */
  resentChance = RESENT_CHANCE
  readonly #world: World
  readonly #random: Prng
  readonly #cuts = new Set<Way>()
  readonly #slow = new Map<Way, number>()
  #extraMs = 0
  #stalled: Array<Stalled> = []
  readonly #onChange: Array<() => void> = []
  /** A listener that gets the bytes of every message, every PUT and GET, and every statement's parameters. */
  onTransfer: ((from: Place, to: Place, bytes: Uint8Array) => void) | undefined = undefined

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.seed, "network")
  }

  /** Cuts the link until the returned function is called. */
  cut(way: Way): () => void {
    this.#cuts.add(way)
    this.#changed()
    return () => {
      if (!this.#cuts.delete(way)) return
      this.#resumeStalled()
      this.#changed()
    }
  }

  /** Multiplies the link's latency by `factor` until the returned function is called. */
  slow(way: Way, factor: number): () => void {
    this.#slow.set(way, factor)
    return () => void this.#slow.delete(way)
  }

  /** Everything that `send` sends synchronously arrives `ms` later than usual. */
  delaying(ms: number, send: () => unknown): void {
    this.#extraMs = ms
    send()
    this.#extraMs = 0
  }

  healAll(): void {
    this.#cuts.clear()
    this.#slow.clear()
    this.#resumeStalled()
    this.#changed()
  }

  /** Registers a listener that is called whenever a link is cut or has healed. */
  onChange(listener: () => void): void {
    this.#onChange.push(listener)
  }

  isCut(from: Place, to: Place): boolean {
    for (const way of this.#cuts) if (concerns(way, from, to)) return true
    return false
  }

  /** Draws the latency of one packet. */
  oneWayMs(from: Place, to: Place): number {
    const baseMs = roundTripMs(from.region, to.region) / 2
    let factor = 1
    for (const [way, slower] of this.#slow) if (concerns(way, from, to)) factor *= slower
    const resentMs = this.#random.chance(this.resentChance) ? RESENT_MS : 0
    return baseMs * factor * (1 + 0.05 * this.#random.next()) + 0.05 * this.#random.next() + resentMs + this.#extraMs
  }

  /** Delivers a message after the link's latency. The message waits while the link is cut. */
  send(from: Place, to: Place, arrive: () => void): void {
    this.#world.after(this.oneWayMs(from, to), undefined, () => this.arrive(from, to, arrive))
  }

  /** Delivers a message that has crossed the link, either now or after the link has healed. */
  arrive(from: Place, to: Place, arrive: () => void): void {
    if (!this.isCut(from, to)) arrive()
    else this.#stalled.push({ from, to, resume: arrive })
  }

  #resumeStalled(): void {
    const stalled = this.#stalled
    this.#stalled = []
    for (const each of stalled) {
      const { from, to, resume } = each
      if (this.isCut(from, to)) this.#stalled.push(each)
      else {
        const pauseMs = this.#random.magnitude(RESUME_MS_MIN, RESUME_MS_MAX)
        this.#world.after(pauseMs, undefined, () => this.arrive(from, to, resume))
      }
    }
  }

  #changed(): void {
    for (const listener of this.#onChange) listener()
  }
}

const isIn = (place: Place, group: Group): boolean =>
  "place" in group ? place.name === group.place : place.region === group.region

/** Whether traffic from `source` to `target` uses this direction of the link. */
const concerns = ({ from, to }: Way, source: Place, target: Place): boolean => isIn(source, from) && isIn(target, to)
