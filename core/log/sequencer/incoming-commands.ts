/**
 * Receives the commands of other agents, and offers them to the sequencer in the order of their stream.
 *
 * Invariant: once a command has been refused or has failed, no later command of its stream is offered.
 */
import { Effect } from "effect"
import { decodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { type SentCommand } from "#core/log/format/command.ts"
import { type IncomingStream, type SubmitReply, type SubmittedCommand } from "#core/log/log-peers.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type Broadcaster } from "./broadcaster.ts"
import { type Outcome } from "./command-queue.ts"
import { type HeldCommands } from "./held-commands.ts"
import { type Sequencer } from "./sequencer.ts"
import { type SubmitterParts } from "./submitter.ts"

interface Parts extends SubmitterParts {
  readonly broadcaster: Broadcaster
  readonly held: HeldCommands
}

const BEHIND_REFUSED: SubmitReply = { kind: "refused", why: "an earlier command was refused" }

export const receiveCommand = (
  parts: Parts,
  submitted: SubmittedCommand,
  stream: IncomingStream
): Effect.Effect<SubmitReply> =>
  Effect.callback((resume) => {
    const respond = (reply: SubmitReply): void => {
      if (reply.kind === "result") parts.broadcaster.expedite(stream.region)
      else stream.isRefused = true
      resume(Effect.succeed(reply))
    }
    const refuse = (why: string): void => respond({ kind: "refused", why })
    const fail = (why: string): void => respond({ kind: "failed", reason: "Unavailable", outcome: "definite", why })
    if (stream.isRefused) return respond(BEHIND_REFUSED)
    if (submitted.epoch > parts.tail.state.epoch) return refuse("another epoch has begun")
    let command: SentCommand
    try {
      command = decodeCommand(submitted.command)
    } catch (error) {
      return fail(String(error))
    }
    const release = (released: SentCommand): void => offer(parts.sequencer, released, stream, respond)
    const arrival = { atMs: monotonicMsOf(parts.clock), release, refuse }
    if (submitted.isEarly !== true) return parts.held.admit(stream, { ...arrival, command, isEarly: false })
    if (command.kind !== "commit-segment") return fail(`a ${command.kind} command cannot be submitted early`)
    parts.held.admit(stream, { ...arrival, command, isEarly: true })
  })

const offer = (
  sequencer: Sequencer,
  command: SentCommand,
  stream: IncomingStream,
  respond: (reply: SubmitReply) => void
): void => {
  // An earlier command may have been refused while this one was held.
  if (stream.isRefused) return respond(BEHIND_REFUSED)
  // Streams are long-lived, so a stream must not keep a reference to a completed command.
  let forget: (() => void) | undefined
  const onOutcome = (outcome: Outcome): void => {
    stream.waiting -= 1
    forget?.()
    respond(replyOf(command, outcome))
  }
  stream.waiting += 1
  const submission = sequencer.offer(command, onOutcome, { stream, isSendersOnly: stream.waiting === 1 })
  if (!submission.isOver) forget = stream.onClose(() => submission.withdraw())
}

const replyOf = (command: SentCommand, outcome: Outcome): SubmitReply => {
  switch (outcome.kind) {
    case "result":
      return { kind: "result", seq: outcome.seq, result: encodeResult(command, outcome.result as never) }
    case "refused":
      return { kind: "refused", why: outcome.why }
    case "failed": {
      const { reason, outcome: certainty, cause } = outcome.error
      return { kind: "failed", reason, outcome: certainty, why: String(cause) }
    }
    case "defect":
      return { kind: "failed", reason: "Unavailable", outcome: "indefinite", why: String(outcome.defect) }
  }
}
