/**
 * Goal: a resent command never fails with a definite outcome, because the responding sequencer does not know about
 * earlier deliveries. The submitter backs off only while the sequencer decides nothing.
 * Method: the submitter runs alone, against sequencers with scripted replies.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { decodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { type SentCommand } from "#core/log/format/command.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogPeers, LogPeerError, type SubmitReply } from "#core/log/log-peers.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { type Sequencer } from "#core/log/sequencer/sequencer.ts"
import { Submitter, type SubmitOutcome } from "#core/log/sequencer/submitter.ts"
import { batchOf, commitOf, runOf, TOPIC } from "../log-builders.ts"
import { inTime, setClock } from "../log-harness.ts"

const HOLDER = { name: "b", session: "b".repeat(32), region: "home", nodeId: 2 }
const COMMAND = commitOf(1, [runOf([batchOf()])])
const REFUSED: SubmitReply = { kind: "failed", reason: "Unavailable", outcome: "definite", why: "a right is missing" }
const TOO_LATE: SubmitReply = {
  kind: "result",
  seq: 5,
  result: encodeResult(COMMAND, {
    runs: COMMAND.runs.map(({ batches }) =>
      batches.map(() => ({ result: "tooLate" as const, baseOffset: -1, appendTimeMs: -1 }))
    )
  })
}

const QUEUE_FULL: SubmitReply = { kind: "refused", why: "overloaded" }

/** Starts a submitter. `replyTo` gets the indexes of the stream and its command. "lost" ends the stream unanswered. */
const startSubmitter = Effect.fnUntraced(function* (
  replyTo: (stream: number, command: number) => SubmitReply | "lost",
  command: SentCommand = COMMAND
) {
  yield* setClock
  const clock = yield* Clock.Clock
  const state = { seq: 10, epoch: 1, holder: HOLDER }
  const tail = { ended: undefined, state, onApplied() {}, onEpoch() {}, onEnded() {}, noteTailSeq() {} }
  const sequencer = { isHolder: false, isActing: false, onChange() {} }
  const openedAtMs: Array<number> = []
  const delivered: Array<SentCommand> = []
  const lost = new LogPeerError({ reason: "Unreachable", member: "b", cause: new Error("lost") })
  const peers = {
    self: { name: "a", session: "a".repeat(32), region: "west", nodeId: 1 },
    homeRegion: "home",
    members: () => [HOLDER],
    openStream: () =>
      Effect.sync(() => {
        const stream = openedAtMs.push(clock.currentTimeMillisUnsafe()) - 1
        let sent = 0
        const send = (request: { command: Uint8Array }) => {
          delivered.push(decodeCommand(request.command))
          const reply = replyTo(stream, sent++)
          return reply === "lost" ? Effect.fail(lost) : Effect.succeed(reply)
        }
        return { onClosed() {}, send }
      })
  }
  const submitter = new Submitter({
    tail: tail as unknown as LogTail,
    sequencer: sequencer as unknown as Sequencer,
    peers: peers as unknown as LogPeers["Service"],
    clock
  })
  yield* Effect.forkChild(submitter.run, { startImmediately: true })
  yield* Effect.forkChild(submitter.watchDeadlines, { startImmediately: true })
  const submit = Effect.callback<SubmitOutcome>((resume) => {
    submitter.submit(command, (said) => resume(Effect.succeed(said)))
  })
  return { submit, openedAtMs, delivered }
})

/** Each stream gets the next reply. */
const submitOne = Effect.fnUntraced(function* (replies: ReadonlyArray<SubmitReply | "lost">) {
  const { submit, openedAtMs } = yield* startSubmitter((stream) => replies[stream]!)
  const outcome = yield* inTime(submit)
  return { outcome, opened: openedAtMs.length }
})

const errorOf = (outcome: SubmitOutcome): CommitLogError => {
  assert("error" in outcome)
  return outcome.error
}

describe("a submitted command", () => {
  it.effect("fails with the outcome that the sequencer reports if it was sent only once", () =>
    Effect.gen(function* () {
      const { outcome } = yield* submitOne([REFUSED])
      assert.strictEqual(errorOf(outcome).outcome, "definite")
    })
  )

  it.effect("fails with an unknown outcome if it was resent, even if the second failure is definite", () =>
    Effect.gen(function* () {
      const { outcome, opened } = yield* submitOne(["lost", REFUSED])
      assert.strictEqual(opened, 2)
      assert.strictEqual(errorOf(outcome).outcome, "indefinite")
    })
  )

  it.effect("is not acknowledged by an agent that never applies its entry", () =>
    Effect.gen(function* () {
      const command = { kind: "configure", resource: { type: "topic", name: TOPIC }, before: [], after: [] } as const
      const reply = { kind: "result", seq: 11, result: encodeResult(command, { result: "configured" }) } as const
      const { submit } = yield* startSubmitter(() => reply, command)
      assert.strictEqual(errorOf(yield* inTime(submit)).outcome, "indefinite")
    })
  )

  it.effect("gets the result `tooLate` only if it was sent once, because an earlier attempt may have succeeded", () =>
    Effect.gen(function* () {
      const once = yield* submitOne([TOO_LATE])
      assert.isTrue("result" in once.outcome)
      const again = yield* submitOne(["lost", TOO_LATE])
      assert.strictEqual(errorOf(again.outcome).outcome, "indefinite")
    })
  )
})

describe("`mayBeDone`", () => {
  const growth = (mayBeDone: boolean) =>
    ({ kind: "create-partitions", topicId: TOPIC, partitions: 3, mayBeDone }) as const
  const wrapped = (mayBeDone: boolean) => ({ kind: "conditional", conditions: [], command: growth(mayBeDone) }) as const

  it.effect.each([
    { name: "plain", commandOf: growth },
    { name: "conditional", commandOf: wrapped }
  ])("is set only when a $name command is resent", ({ commandOf }) =>
    Effect.gen(function* () {
      const { submit, delivered } = yield* startSubmitter(
        (stream) => (stream === 0 ? "lost" : REFUSED),
        commandOf(false)
      )
      yield* inTime(submit)
      assert.deepEqual(delivered, [commandOf(false), commandOf(true)])
    })
  )
})

describe("the pause after a refusal", () => {
  const DECIDED: SubmitReply = {
    kind: "result",
    seq: 5,
    result: encodeResult(COMMAND, { runs: [[{ result: "accepted", baseOffset: 0, appendTimeMs: -1 }]] })
  }
  const pausesOf = (timesMs: ReadonlyArray<number>): ReadonlyArray<number> =>
    timesMs.slice(1).map((timeMs, index) => timeMs - timesMs[index]!)

  it.effect("stays short if a sequencer with a full queue still decides one command per attempt", () =>
    Effect.gen(function* () {
      const { submit, openedAtMs } = yield* startSubmitter((_, command) => (command === 0 ? DECIDED : QUEUE_FULL))
      yield* inTime(
        Effect.all(
          Array.from({ length: 8 }, () => submit),
          { concurrency: "unbounded" }
        )
      )
      assert.deepEqual(pausesOf(openedAtMs), Array<number>(7).fill(logLimits.submitRetryMs))
    })
  )

  it.effect("doubles up to its limit while the sequencer decides nothing", () =>
    Effect.gen(function* () {
      const { submit, openedAtMs } = yield* startSubmitter((stream) => (stream === 7 ? DECIDED : QUEUE_FULL))
      yield* inTime(submit)
      assert.deepEqual(pausesOf(openedAtMs), [20, 40, 80, 160, 320, 500, 500])
    })
  )
})
