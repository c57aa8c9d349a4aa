/**
 * Goal: a segment is committed at most once, however late and often its command arrives, and never after the orphan
 * horizon. This holds even if a clock is wrong.
 * Method: commands are resent throughout a long log, to states that have their results in memory, have restored them
 * from a checkpoint, or have forgotten them. The limits are exceeded, and the clocks of writers and sequencers differ.
 */
import { assert, beforeEach, describe, it, onTestFinished } from "vitest"
import { type Command } from "#core/log/format/command.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { entriesNeeded, decide } from "#core/log/sequencer/decide.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { batchOf, commitOf, stateWithTopic, idOf, NOW_MS, randomOf, rowAfter, runOf, TOPIC } from "../log-builders.ts"
import {
  type BatchCommitResult,
  type CommitSegment,
  type CommitSegmentResult
} from "#core/log/features/segments/format.ts"
import { changeLimits } from "../../../support/limits.ts"

const HORIZON_MS = limits.orphanHorizonMs
const AHEAD_MS = logLimits.segmentAheadMaxMs

/** A log state, and its log's entries by seq, as whoever decides would read them. */
class Log {
  state: MutableLogState = stateWithTopic()
  readonly entries = new Map<number, Uint8Array>()
  reads = 0

  submit(commands: ReadonlyArray<Command>, nowMs: number): ReadonlyArray<unknown> {
    const needed = entriesNeeded(this.state, commands)
    this.reads += needed.length
    const entries = new Map(needed.map((seq) => [seq, this.entries.get(seq)!]))
    const { effects, results } = decide(this.state, commands, { nowMs, entries })
    const row = rowAfter(this.state, effects)
    this.entries.set(row.seq, row.entry)
    applyRow(this.state, row)
    return results
  }

  commit(command: CommitSegment, nowMs: number): BatchCommitResult {
    return (this.submit([command], nowMs)[0] as CommitSegmentResult).runs[0]![0]!
  }

  /** As another agent that starts now: it has the ids, and no entry in memory. */
  restart(): void {
    const state = createLogState(0)
    restoreLogState(state, encodeCheckpoint(this.state))
    this.state = state
  }

  get highWatermark(): number {
    return this.state.topicById(TOPIC)!.partitions[0]!.highWatermark
  }
}

const segment = (n: number, createdAtMs: number): CommitSegment => commitOf(n, [runOf([batchOf()])], { createdAtMs })

const accepted = (baseOffset: number): BatchCommitResult => ({ result: "accepted", baseOffset, appendTimeMs: -1 })
const TOO_LATE: BatchCommitResult = { result: "tooLate", baseOffset: -1, appendTimeMs: -1 }

describe("a resent commit", () => {
  it("gets its original result or is too late, and never appends twice", () => {
    for (const seed of [1, 2, 3]) {
      const random = randomOf(seed)
      const log = new Log()
      const sent: Array<{ readonly command: CommitSegment; readonly first: BatchCommitResult }> = []
      let nowMs = NOW_MS
      let tooLate = 0
      let again = 0
      for (let n = 1; n <= 600; n += 1) {
        nowMs += Math.floor(random() * 20_000)
        const command = segment(n, nowMs - Math.floor(random() * 5_000))
        sent.push({ command, first: log.commit(command, nowMs) })
        assert.equal(sent.at(-1)!.first.result, "accepted")
        if (random() < 0.05) log.restart()
        const old = sent[Math.floor(random() * sent.length)]!
        const before = log.highWatermark
        const answer = log.commit(old.command, nowMs)
        assert.equal(log.highWatermark, before, "nothing is appended a second time")
        if (answer.result === "tooLate") {
          tooLate += 1
          assert.isAbove(nowMs - old.command.createdAtMs, HORIZON_MS)
        } else {
          again += 1
          assert.deepEqual(answer, old.first)
        }
      }
      assert.isAbove(tooLate, 100)
      assert.isAbove(again, 20)
      assert.equal(log.highWatermark, 600)
    }
  })

  it("has its entry read from the database only if that entry is not in memory", () => {
    const log = new Log()
    log.commit(segment(1, NOW_MS), NOW_MS)
    assert.deepEqual(entriesNeeded(log.state, [segment(1, NOW_MS)]), [])
    log.restart()
    assert.deepEqual(entriesNeeded(log.state, [segment(2, NOW_MS), segment(1, NOW_MS), segment(1, NOW_MS)]), [3])
    assert.deepEqual(log.commit(segment(1, NOW_MS), NOW_MS), accepted(0))
    assert.equal(log.reads, 1)
  })

  it("has its entry decoded once for all of that entry's segments that are resent together", () => {
    const log = new Log()
    const commands = Array.from({ length: 50 }, (_, index) => segment(index + 1, NOW_MS))
    const first = log.submit(commands, NOW_MS)
    const entry = log.entries.get(log.state.seq)!
    let checksums = 0
    entry.subarray = (start, end) => {
      checksums += 1
      return new Uint8Array(entry.buffer, entry.byteOffset + start!, end! - start!)
    }
    assert.deepEqual(log.submit(commands, NOW_MS), first)
    assert.equal(checksums, 1)
  })

  it("fails if its entry is missing or does not contain it", () => {
    const log = new Log()
    log.commit(segment(1, NOW_MS), NOW_MS)
    log.commit(segment(2, NOW_MS), NOW_MS)
    log.restart()
    const decided = (entries: ReadonlyMap<number, Uint8Array>) => () =>
      decide(log.state, [segment(1, NOW_MS)], { nowMs: NOW_MS, entries })
    assert.throws(decided(new Map()), /entry 3 is needed for the result of segment/)
    assert.throws(decided(new Map([[3, log.entries.get(4)!]])), /entry 3 does not hold segment/)
  })

  it("finds only the newest entries in memory, up to a size limit", () => {
    onTestFinished(changeLimits({ entriesRememberedBytes: 1_048_576 }))
    const log = new Log()
    const batches = Array.from({ length: limits.segmentBatchesMax }, () => batchOf())
    const large = (n: number): CommitSegment => commitOf(n, [runOf(batches)], { createdAtMs: NOW_MS })
    log.submit([large(1)], NOW_MS)
    const entryBytes = log.entries.get(log.state.seq)!.length
    const fits = Math.floor(logLimits.entriesRememberedBytes / entryBytes)
    for (let n = 2; n <= fits + 10; n += 1) log.submit([large(n)], NOW_MS)
    const missing = Array.from({ length: fits + 10 }, (_, index) => index + 1).filter(
      (n) => entriesNeeded(log.state, [large(n)]).length > 0
    )
    assert.deepEqual(missing, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10], "the oldest")
  })
})

describe("a segment that was not committed within the orphan horizon", () => {
  it("is never committed, even if a sequencer with a slower clock takes over", () => {
    const log = new Log()
    log.commit(segment(1, NOW_MS), NOW_MS)
    log.commit(segment(2, NOW_MS + HORIZON_MS + 5_000), NOW_MS + HORIZON_MS + 5_000)
    // The next one's clock says that no time has passed.
    assert.deepEqual(log.commit(segment(3, NOW_MS + 1), NOW_MS + 2), TOO_LATE)
    log.restart()
    assert.deepEqual(log.commit(segment(3, NOW_MS + 1), NOW_MS + 2), TOO_LATE)
    assert.isAtLeast(log.state.segments.forgottenMs, NOW_MS + 1)
  })

  it("is recognized by the log state alone: it was created by `forgottenMs`, and is not remembered", () => {
    const random = randomOf(4)
    const log = new Log()
    let nowMs = NOW_MS
    for (let n = 1; n <= 300; n += 1) {
      nowMs += Math.floor(random() * 10_000)
      log.commit(segment(n, nowMs), nowMs)
      const { forgottenMs } = log.state.segments
      assert.isAtLeast(
        forgottenMs,
        log.state.timeMs - HORIZON_MS - 1,
        "the horizon passes, whatever was committed then"
      )
      const orphan = segment(100_000 + n, Math.max(0, forgottenMs))
      assert.deepEqual(log.commit(orphan, nowMs - Math.floor(random() * 100_000)), TOO_LATE)
      assert.isAtLeast(log.state.segments.forgottenMs, forgottenMs)
    }
  })

  it("stops a log state whose sequencer commits it all the same", () => {
    const log = new Log()
    log.commit(segment(1, NOW_MS), NOW_MS)
    log.commit(segment(2, NOW_MS + HORIZON_MS * 2), NOW_MS + HORIZON_MS * 2)
    const { kind: _kind, ...rest } = segment(3, NOW_MS)
    const runs = [{ ...runOf([batchOf()]), baseOffset: 2, excluded: [] }]
    const effect = { ...rest, kind: "segment-committed" as const, appendTimeMs: NOW_MS + HORIZON_MS * 2, runs }
    assert.throws(() => applyRow(log.state, rowAfter(log.state, [effect])), /too old to be committed/)
  })
})

describe("a wrong clock", () => {
  it("that is far ahead gets its writer's segments refused, without any effect", () => {
    const log = new Log()
    const ahead = segment(1, NOW_MS + AHEAD_MS + 1)
    assert.deepEqual(log.commit(ahead, NOW_MS), { result: "clockAhead", baseOffset: -1, appendTimeMs: -1 })
    assert.isFalse(log.state.segments.has(idOf("segment", 1)))
    assert.deepEqual(log.commit(segment(2, NOW_MS + AHEAD_MS), NOW_MS), accepted(0))
  })

  it("that is ahead makes no other writer's segments too late, however many its writer sends", () => {
    const log = new Log()
    const others: Array<CommitSegment> = []
    let nowMs = NOW_MS
    for (let n = 1; n <= 1_000; n += 1) {
      nowMs += 1_000
      log.commit(segment(2 * n, nowMs + AHEAD_MS), nowMs)
      others.push(segment(2 * n + 1, nowMs))
      assert.equal(log.commit(others.at(-1)!, nowMs).result, "accepted", `at ${n}`)
    }
    for (const recent of others.slice(-Math.floor(HORIZON_MS / 1_000) + 1)) {
      assert.equal(log.commit(recent, nowMs).result, "accepted", "and it is remembered")
    }
    assert.equal(log.highWatermark, 2_000)
  })

  it("never makes the append time decrease", () => {
    const log = new Log()
    const commit = (n: number, nowMs: number): BatchCommitResult =>
      (
        log.submit(
          [commitOf(n, [runOf([batchOf()], { timestampType: "append" })], { createdAtMs: NOW_MS })],
          nowMs
        )[0] as CommitSegmentResult
      ).runs[0]![0]!
    assert.equal(commit(1, NOW_MS + 500).appendTimeMs, NOW_MS + 500)
    assert.equal(commit(2, NOW_MS).appendTimeMs, NOW_MS + 500)
  })
})

describe("more segments than can be remembered", () => {
  beforeEach(() => changeLimits({ segmentsRemembered: 10_000 }))

  /** So many commits in one entry as fit, each of a millisecond of its own. */
  const fill = (log: Log, count: number, at: (n: number) => number): void => {
    for (let n = 0; n < count; n += logLimits.commandsPerEntry) {
      const size = Math.min(logLimits.commandsPerEntry, count - n)
      const commands = Array.from({ length: size }, (_, index) => segment(10 + n + index, at(n + index)))
      log.submit(commands, at(n + size - 1))
    }
  }

  it("make those created first too late, committed or not, and no others", () => {
    const log = new Log()
    const count = logLimits.segmentsRemembered + 5_000
    fill(log, count, (n) => NOW_MS + n)
    const { size, forgottenMs } = log.state.segments
    assert.isAtMost(size, logLimits.segmentsRemembered)
    assert.isAtLeast(size, logLimits.segmentsRemembered - 1_000)
    const nowMs = NOW_MS + count
    assert.deepEqual(log.commit(segment(10, NOW_MS), nowMs), TOO_LATE, "its first answer is forgotten")
    assert.deepEqual(log.commit(segment(5_000_000, forgottenMs), nowMs), TOO_LATE, "one that never came")
    const before = log.highWatermark
    assert.deepEqual(log.commit(segment(10 + count - 1, NOW_MS + count - 1), nowMs), accepted(before - 1))
    assert.equal(log.commit(segment(5_000_001, forgottenMs + 1), nowMs).result, "accepted")
  })

  it("do not make new segments too late if a writer's clock is ahead", () => {
    const log = new Log()
    for (let n = 0; n < 3_000; n += 1) log.commit(segment(1_000_000 + n, NOW_MS + AHEAD_MS), NOW_MS)
    const count = logLimits.segmentsRemembered
    fill(log, count, (n) => NOW_MS + n)
    assert.isBelow(log.state.segments.forgottenMs, NOW_MS + count / 2)
    assert.equal(log.commit(segment(5_000_000, NOW_MS + count), NOW_MS + count).result, "accepted")
  })
})
