/**
 * Holds early commands at the sequencer until their segments are durable (docs/internals/decisions/0002).
 *
 * An early command commits a segment that lacked one acknowledgement when its author sent the command. The sequencer
 * learns of the quorum in one of two ways: its own agent has written the missing copy, or the author reports that it
 * has reached a quorum.
 *
 * Invariants:
 * - An early command is released only with the `ackedBuckets` of a quorum (invariant 2).
 * - The commands of a stream are released in the order of their arrival. Streams never wait for each other.
 * - If a held command is refused, all commands behind it are refused too.
 * - At most `logLimits.commandsHeld` commands are held, each for about `logLimits.commandHeldMs`. They are only in
 *   memory, and are dropped when their stream closes.
 */
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { type RelayedPuts } from "#core/ports/relayed-puts.ts"
import { type SentCommand } from "../format/command.ts"
import { logLimits } from "../limits.ts"
import { type IncomingStream, type QuorumReport } from "../log-peers.ts"

export type Arrival = {
  readonly atMs: number
  /** Passes the command on to the sequencer's queue. */
  readonly release: (command: SentCommand) => void
  readonly refuse: (why: string) => void
} & (
  | { readonly isEarly: true; readonly command: CommitSegment }
  | { readonly isEarly: false; readonly command: SentCommand }
)

/** The waiting commands of one stream, oldest first. The first is an early command. */
interface Line {
  readonly arrivals: Array<Arrival>
  readonly stopListening: () => void
}

export class HeldCommands {
  readonly #quorumOf: RelayedPuts["quorumOf"]
  readonly #lines = new Map<IncomingStream, Line>()
  #count = 0

  constructor({ quorumOf, onStored }: Pick<RelayedPuts, "quorumOf" | "onStored">) {
    this.#quorumOf = quorumOf
    onStored(() => this.#lines.forEach((_line, stream) => this.#advance(stream)))
  }

  get count(): number {
    return this.#count
  }

  /** Releases the command at once if it needs no quorum and its stream has no held command. */
  admit(stream: IncomingStream, arrival: Arrival): void {
    if (!arrival.isEarly && !this.#lines.has(stream)) return arrival.release(arrival.command)
    const line = this.#lines.get(stream) ?? { arrivals: [], stopListening: stream.onClose(() => this.#remove(stream)) }
    this.#lines.set(stream, line)
    line.arrivals.push(arrival)
    this.#count++
    this.#advance(stream)
    if (this.#count > logLimits.commandsHeld) this.#refuse(stream, "too many commands are waiting for a quorum")
  }

  /** Completes an early command with its author's report. The command is then as trustworthy as any other commit. */
  quorumReached(stream: IncomingStream, { segmentId, ackedBuckets }: QuorumReport): void {
    const arrivals = this.#lines.get(stream)?.arrivals ?? []
    for (const [index, held] of arrivals.entries()) {
      if (!held.isEarly || held.command.segmentId !== segmentId) continue
      arrivals[index] = { ...held, isEarly: false, command: { ...held.command, ackedBuckets } }
    }
    this.#advance(stream)
  }

  /** Refuses the commands that have waited too long. Their authors resend them once they have a quorum. */
  expire(nowMs: number): void {
    for (const [stream, { arrivals }] of this.#lines) {
      if (nowMs - arrivals[0]!.atMs >= logLimits.commandHeldMs) this.#refuse(stream, "the segment has no quorum")
    }
  }

  /** Releases the stream's commands up to the first one that still lacks its quorum. */
  #advance(stream: IncomingStream): void {
    for (let line = this.#lines.get(stream); line !== undefined; line = this.#lines.get(stream)) {
      const first = line.arrivals[0]!
      const command = first.isEarly ? this.#withQuorum(first.command) : first.command
      if (command === undefined) return
      line.arrivals.shift()
      this.#count--
      if (line.arrivals.length === 0) this.#remove(stream)
      first.release(command)
    }
  }

  #withQuorum(command: CommitSegment): CommitSegment | undefined {
    const ackedBuckets = this.#quorumOf(command)
    return ackedBuckets === undefined ? undefined : { ...command, ackedBuckets }
  }

  #refuse(stream: IncomingStream, why: string): void {
    for (const arrival of this.#remove(stream)) arrival.refuse(why)
  }

  #remove(stream: IncomingStream): ReadonlyArray<Arrival> {
    const line = this.#lines.get(stream)
    if (line === undefined) return []
    this.#lines.delete(stream)
    this.#count -= line.arrivals.length
    line.stopListening()
    return line.arrivals
  }
}
