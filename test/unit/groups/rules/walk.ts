/**
 * The part of a random walk that classic and KIP-848 groups share: simulated time, a log whose entries are confirmed late or
 * never, and a coordinator that is replaced. A subclass adds the clients, their faults and the checks.
 */
import { assert } from "vitest"
import { type GroupActions, type Groups } from "#core/groups/rules/groups.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { seededRandom } from "../../../support/seeded-random.ts"
import { GroupLog, type Persist } from "./group-log.ts"

/** The longest durations of a walk. */
interface WalkTimes {
  readonly confirmationMs: number
  readonly slowConfirmationMs: number
  readonly betweenFaultsMs: number
}

export abstract class Walk {
  nowMs = 0
  /** While this is true, messages are lost and appends fail. */
  isRough = true
  takeovers = 0
  readonly random: () => number
  readonly log = new GroupLog()
  abstract groups: Groups
  /** The share of appends that fail while the walk is rough. */
  protected givenUpPart = 0.1
  protected readonly wakes = new Map<string, number>()
  readonly #times: WalkTimes
  readonly #tasks: Array<{ readonly atMs: number; readonly run: () => void }> = []
  /** The entries that have not been confirmed yet, in order. */
  #entries: Array<Persist> = []
  #lastConfirmationMs = 0
  #lastFresh = 0

  constructor(seed: number, times: WalkTimes) {
    this.random = seededRandom(seed)
    this.#times = times
  }

  /** The number of requests that wait for a response. */
  protected abstract get unanswered(): number
  /** Executes the coordinator's actions, and checks its state. */
  protected abstract take(actions: GroupActions): void
  /** Returns the empty state of the next coordinator. */
  protected abstract makeSuccessor(): Groups
  /** Injects one random fault. */
  protected abstract trouble(): void

  /** Returns a unique number. */
  fresh(): number {
    return ++this.#lastFresh
  }

  after(ms: number, run: () => void): void {
    const atMs = this.nowMs + ms
    this.#tasks.splice(this.#tasks.findLastIndex((task) => task.atMs <= atMs) + 1, 0, { atMs, run })
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms
    while (this.#tasks.length > 0 && this.#tasks[0]!.atMs <= endMs) {
      const task = this.#tasks.shift()!
      this.nowMs = task.atMs
      task.run()
    }
    this.nowMs = endMs
  }

  /** Runs with random faults. */
  rough(ms: number): void {
    for (let passed = 0; passed < ms;) {
      const step = this.random() * this.#times.betweenFaultsMs
      passed += step
      this.run(step)
      this.trouble()
    }
  }

  protected chance(part: number): boolean {
    return this.random() < part
  }

  protected schedule(groupId: string, atMs: number): void {
    this.wakes.set(groupId, atMs)
    const { groups } = this
    this.after(Math.max(0, atMs - this.nowMs) + this.random() * 30, () => {
      if (this.groups !== groups || this.wakes.get(groupId) !== atMs) return
      this.wakes.delete(groupId)
      this.take(this.groups.wake(groupId, this.nowMs))
    })
  }

  /** Appends complete in order. An entry whose append has failed may be in the log anyway. */
  protected append(entry: Persist): void {
    this.#entries.push(entry)
    const isSlow = this.isRough && this.chance(0.1)
    const delayMs = this.random() * (isSlow ? this.#times.slowConfirmationMs : this.#times.confirmationMs)
    this.#lastConfirmationMs = Math.max(this.#lastConfirmationMs, this.nowMs + delayMs)
    const { groups } = this
    this.after(this.#lastConfirmationMs - this.nowMs, () => {
      if (this.groups !== groups) return
      this.#entries.shift()
      const isGivenUp = this.isRough && this.chance(this.givenUpPart)
      if (!isGivenUp || this.chance(0.5)) this.log.apply(entry)
      const code = isGivenUp ? errorCodes.COORDINATOR_NOT_AVAILABLE : errorCodes.NONE
      this.take(this.groups.confirmed(entry.id, code, this.nowMs))
    })
  }

  /** Replaces the coordinator. Only a random prefix of the unconfirmed entries reaches the log. */
  protected takeOver(): void {
    this.takeovers += 1
    this.take(this.groups.unload())
    assert.strictEqual(this.unanswered, 0, "a coordinator responds to all waiting requests when it ends")
    const kept = Math.floor(this.random() * (this.#entries.length + 1))
    for (const entry of this.#entries.slice(0, kept)) this.log.apply(entry)
    this.#entries = []
    this.wakes.clear()
    this.groups = this.makeSuccessor()
    for (const [groupId, records] of this.log.groups) this.take(this.groups.load(groupId, records, this.nowMs))
  }
}
