/**
 * Checks committed offsets, group records and configs against the log's rows alone. At each seq, an agent's state must
 * match the rows up to that seq, whether it has replayed the whole log or started from a checkpoint.
 *
 * Each commit increments a counter (workload/direct-commits.ts). An offset in the log therefore never decreases or
 * repeats, and a lost update of the configs is detected.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

/** Whether the group's offsets are committed directly at the sequencer. groups.ts checks the groups with members. */
export const isDirect = (groupId: string): boolean => groupId.startsWith("direct-")

export const COUNTED: ConfigResource = { type: "broker", name: "counted" }
export const COUNT = "count"

interface Said {
  readonly seq: number
  /** Undefined if the value was removed at this seq. */
  readonly value: number | undefined
}

interface Kept {
  readonly read: (state: LogState) => number | undefined
  readonly said: Array<Said>
  /** The highest value that the log has ever had. */
  highest: number
}

export class KeptOffsets {
  readonly #kept = new Map<string, Kept>()
  #last = 0
  commits = 0
  checks = 0

  /** Returns a value that is higher than all earlier ones. */
  next(): number {
    this.#last++
    return this.#last
  }

  /** For each topic id, the committed offsets at the time of its last deletion. */
  readonly #deleted = new Map<string, ReadonlyArray<readonly [key: string, value: number | undefined]>>()

  applied(effect: LogEffect, seq: number): void {
    if (effect.kind === "offsets-committed" && isDirect(effect.groupId)) {
      for (const { topicId, partition, offset } of effect.offsets) {
        this.#say(offsetKey(effect.groupId, topicId, partition), seq, offset)
      }
      this.commits++
    } else if (effect.kind === "offsets-removed" && isDirect(effect.groupId)) {
      for (const { topicId, partition } of effect.offsets)
        this.#drop(offsetKey(effect.groupId, topicId, partition), seq)
    } else if (effect.kind === "group-changed" && effect.ends && isDirect(effect.groupId)) {
      // The group's last offsets have expired. A coordinator never ends a group to which a client commits, but it does
      // not see direct commits.
      for (const key of this.#kept.keys()) if (key.split(" ")[0] === effect.groupId) this.#drop(key, seq)
    } else if (effect.kind === "topic-deleted") {
      const keys = [...this.#kept.keys()].filter((key) => key.split(" ")[1] === effect.topicId)
      const last = keys.map((key) => [key, this.#kept.get(key)!.said.at(-1)?.value] as const)
      this.#deleted.set(effect.topicId, last)
      for (const key of keys) this.#drop(key, seq)
    } else if (effect.kind === "topic-restored") {
      for (const [key, value] of this.#deleted.get(effect.topicId)!) this.#kept.get(key)!.said.push({ seq, value })
    } else if (effect.kind === "configured" && effect.resource.name === COUNTED.name) this.#count(effect.configs, seq)
  }

  /** Checks an agent's state against the values at the seq that it has applied. */
  check(agent: string, state: LogState): void {
    for (const [key, { said, read }] of this.#kept) {
      const expected = said.findLast(({ seq }) => seq <= state.seq)?.value
      const found = read(state)
      this.checks++
      if (found === expected) continue
      const facts = { agent, seq: state.seq, key, found, expected }
      throw new CheckFailed("offsets-kept", "an agent has other committed offsets or configs than the log says", facts)
    }
  }

  #count(configs: ReadonlyArray<readonly [key: string, value: string]>, seq: number): void {
    const value = Number(configs.find(([key]) => key === COUNT)?.[1])
    const before = this.#kept.get("configs")?.highest ?? 0
    if (value !== before + 1)
      throw new CheckFailed("offsets-kept", "a change of configs is lost", { seq, value, before })
    this.#say("configs", seq, value)
  }

  #say(key: string, seq: number, value: number): void {
    const kept = this.#kept.get(key) ?? { read: readerOf(key), said: [], highest: 0 }
    this.#kept.set(key, kept)
    const facts = { seq, key, value, highest: kept.highest }
    if (value <= kept.highest)
      throw new CheckFailed("offsets-kept", "a committed offset goes back, or comes twice", facts)
    kept.highest = value
    kept.said.push({ seq, value })
  }

  #drop(key: string, seq: number): void {
    this.#kept.get(key)?.said.push({ seq, value: undefined })
  }
}

const offsetKey = (groupId: string, topicId: string, partition: number): string => `${groupId} ${topicId} ${partition}`

const readerOf = (key: string): Kept["read"] => {
  if (key === "configs") {
    return (state) => {
      const count = state.configsOf(COUNTED).get(COUNT)
      return count === undefined ? undefined : Number(count)
    }
  }
  const [groupId, topicId, partition] = key.split(" ") as [string, string, string]
  return (state) => state.group(groupId)?.offsets.get(topicId, Number(partition))?.offset
}
