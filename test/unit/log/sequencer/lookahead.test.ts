/**
 * Goal: an entry that is decided ahead of the log state is the entry that a serial sequencer would write, and deciding it
 * does not change the log state.
 * Method: random commands that often conflict are decided twice, against a state that has applied every entry, and in a
 * lookahead on a state that lags by a random number of entries.
 */
import { assert, describe, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { WRITE_STEPS } from "#core/log/features/offset-writes/offset-writes.ts"
import { type Command } from "#core/log/format/command.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { Lookahead } from "#core/log/sequencer/lookahead.ts"
import { applyRow, type MutableLogState } from "#core/log/state/log-state.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { changeLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { scaled, testSeed } from "../../../support/random-runs.ts"
import { inlineCommitOf, nextPack, setInlineOf } from "../features/inline/inline-builders.ts"
import { GROUP, offsetOf, placeOf, stateWithTransactions } from "../features/transactions/transaction-driver.ts"
import {
  commitOf,
  createTopicOf,
  idempotent,
  idOf,
  NOW_MS,
  randomOf,
  rowAfter,
  runOf,
  settle,
  TOPIC
} from "../log-builders.ts"

const buildState = (): MutableLogState => {
  const state = stateWithTransactions()
  settle(state, [setInlineOf(state, "true"), { kind: "note-time" }])
  return state
}

interface Draw {
  readonly whole: (max: number) => number
  /** The state with all decided entries, and the state that the senders of commands see. */
  readonly newest: MutableLogState
  readonly seen: MutableLogState
  readonly nowMs: number
}

const drawCommand = ({ whole, newest, seen, nowMs }: Draw): Command => {
  const partition = whole(2)
  const transactionalId = `id-${whole(3)}`
  const { producerId = 0, producerEpoch = 0 } = newest.transactions.get(transactionalId) ?? {}
  const seenSeq = whole(3) === 0 ? seen.seq : newest.seq
  const request = { transactionalId, producerId, producerEpoch, seenSeq }
  // The sequence is the next one, or repeats a recent one.
  const sequenceOf = (id: number): number => {
    const last = newest.topicById(TOPIC)!.partitions[partition]!.producers?.get(id)?.batches.at(-3) ?? -1
    return Math.max(0, last + 1 - (whole(2) === 0 ? 0 : whole(8)))
  }
  const number = newest.seq + whole(12)
  const createdAtMs = NOW_MS + (number - 20 - (number % 5) * 4) * 100
  const segment = { createdAtMs, ...(whole(3) === 0 && { atRiskIn: `region-${whole(2)}` }) }
  const offsets = [offsetOf(whole(1_000), partition)]
  switch (whole(14)) {
    case 0:
    case 1:
      return commitOf(number, [runOf([idempotent(7, 0, sequenceOf(7))], { partition })], segment)
    case 2:
      return inlineCommitOf(number, [{ value: "v", partition, sequence: sequenceOf(7) }], { createdAtMs })
    case 3:
    case 4: {
      const transaction = { kind: "records", seenSeq, addsPartition: true } as const
      const batch = { ...idempotent(producerId, producerEpoch, sequenceOf(producerId)), transaction }
      return commitOf(number, [runOf([batch], { partition })], { createdAtMs })
    }
    case 5:
      return { kind: "init-producer", transactionalId, owner: 0, timeoutMs: 60_000, current: undefined, seenSeq }
    case 6:
      return { kind: "extend-transaction", ...request, partitions: [placeOf(partition)], groupIds: [GROUP] }
    case 7:
      return { kind: "stage-offsets", ...request, epoch: 0, groupId: GROUP, offsets, addsGroup: true }
    case 8:
      return {
        kind: "end-transaction",
        ...request,
        outcome: whole(4) === 0 ? "aborted" : "committed",
        bumpsEpoch: whole(2) === 0
      }
    case 9:
      return { kind: "commit-offsets", epoch: 0, groupId: GROUP, offsets }
    case 10:
      return {
        kind: "remove-offsets",
        epoch: 0,
        groupId: GROUP,
        offsets: [placeOf(partition)],
        committedByMs: nowMs - 300
      }
    case 11:
      return seen.unpacked.entries.length === 0
        ? { kind: "note-time" }
        : { kind: "pack-runs", pack: nextPack(seen, nowMs).pack }
    case 12: {
      const writes = [{ ...placeOf(partition), groupId: GROUP, writeId: idOf("nonce", whole(3)), sourceOffset: 7 }]
      return { kind: "note-offset-writes", step: WRITE_STEPS[whole(3)]!, writes }
    }
    default:
      return whole(2) === 0
        ? { kind: "allocate-producer-ids" }
        : { kind: "confirm-copies", segmentIds: [idOf("segment", number - 12)] }
  }
}

/** Returns how many entries were decided while another was in flight. */
const compare = (seed: number): number => {
  const random = randomOf(seed)
  const whole = (max: number): number => Math.floor(random() * max)
  const [newest, seen] = [buildState(), buildState()]
  const inFlight: Array<LogRow> = []
  let lookahead: Lookahead | undefined
  let aheadCount = 0
  const applyUntil = (count: number): void => {
    while (inFlight.length > count) applyRow(seen, inFlight.shift()!)
  }
  for (let step = 0; step < 150; step += 1) {
    const nowMs = NOW_MS + newest.seq * 100
    const commands = Array.from({ length: 1 + whole(3) }, () => drawCommand({ whole, newest, seen, nowMs }))
    lookahead = inFlight.length === 0 ? undefined : lookahead?.continueWith(commands)
    if (lookahead === undefined) applyUntil(0)
    else aheadCount += 1
    lookahead ??= new Lookahead(seen)
    const ahead = lookahead.decide(commands, { nowMs })
    const serial = decide(newest, commands, { nowMs })
    // Until a confirmation of copies is applied, the lookahead still treats their segment as being at risk.
    const isExact = inFlight.every(({ entry }) => decodeEntry(entry).every(({ kind }) => kind !== "copies-confirmed"))
    const expected = [serial.effects, serial.results]
    if (isExact) assert.deepEqual([ahead.effects, ahead.results], expected, `seed ${seed}, step ${step}`)
    inFlight.push(rowAfter(newest, ahead.effects))
    applyRow(newest, inFlight.at(-1)!)
    // A checkpoint starts a new generation of the groups and the transactions.
    if (whole(10) === 0) for (const table of [seen.groupLogs, seen.transactions]) table.capture()
    applyUntil(2 + whole(7))
  }
  applyUntil(0)
  assert.equal(digest(seen), digest(newest), `seed ${seed}`)
  return aheadCount
}

describe("entries that are decided ahead equal serial entries", () => {
  const cases = [
    ["in one overlay", { lookaheadEntries: 1_000 }],
    ["in overlays that are renewed", { lookaheadEntries: 3 }],
    ["while they displace remembered segments", { segmentsRemembered: 48 }]
  ] as const
  it.each(cases)("%s", (_name, changes) => {
    onTestFinished(changeLimits(changes))
    for (let seed = 0; seed < scaled(2); seed += 1) assert.isAbove(compare(testSeed() + seed), 30)
  })
})

describe("a lookahead", () => {
  const commit = commitOf(1, [runOf([idempotent(7, 0, 0)])])
  const rare = createTopicOf("rare", 2)
  const after = (state: MutableLogState, command: Command): Lookahead => {
    const lookahead = new Lookahead(state)
    lookahead.decide([command], { nowMs: NOW_MS, uncountedMs: 5_000 })
    return lookahead
  }

  it("gives a command that is not pipelined the only entry in flight", () => {
    assert.isUndefined(after(buildState(), commit).continueWith([commit, rare]))
    assert.isUndefined(after(buildState(), rare).continueWith([commit]))
  })

  it("decides only one entry while a snapshot is pending", () => {
    const state = buildState()
    const topics = [{ topicId: TOPIC, startOffsets: [] }]
    settle(state, [{ kind: "request-snapshot", name: "daily", ttlMs: 60_000, waitMs: 1_000, topics }])
    assert.isUndefined(after(state, commit).continueWith([commit]))
  })

  it("does not count the elapsed time of an entry in flight again", () => {
    const { effects } = after(buildState(), commit).decide([{ kind: "note-time" }], {
      nowMs: NOW_MS,
      uncountedMs: 5_012
    })
    assert.notInclude(
      effects.map(({ kind }) => kind),
      "time-passed"
    )
  })

  it("refuses a retry from another region while the only copy of its original is committed in flight", () => {
    const lookahead = after(buildState(), { ...commit, atRiskIn: "east" })
    const { results } = lookahead.decide([commitOf(2, commit.runs)], { nowMs: NOW_MS })
    assert.nestedPropertyVal(results, "0.runs.0.0.result", "originalAtRisk")
  })
})
