/**
 * Writes the batches of one source partition to its mirror partition.
 *
 * Invariants:
 * - Each write states the end offset that the partition must have (core/log/format/command.ts). No record is therefore
 *   lost or duplicated, even if a write is sent twice or several agents copy the same partition.
 * - Several writes may be in flight, in order, up to `mirrorLimits.mirrorPartitionBytesInFlight`. After a failure, no
 *   new write starts until all writes in flight have finished. The copier then restarts at the high watermark in the
 *   log state.
 */
import { Effect, Latch } from "effect"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import { termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type Copy, buildCopy, buildGapFiller, type SourceBatches } from "./copied-batches.ts"
import { type CopyBuffer } from "./copy-buffer.ts"
import { withForwardedBatches } from "../forward/copied-sequences.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorServices } from "../mirror-services.ts"

export class PartitionCopier {
  readonly state: PartitionState
  readonly #buffer: CopyBuffer
  readonly #logState: LogState
  readonly #onCopied: (copy: Copy) => void
  /** The offset at which the next write starts. */
  #nextOffset: number
  #bytesInFlight = 0
  #writesInFlight = 0
  readonly #hasRoom = Latch.makeUnsafe(true)
  readonly #isIdle = Latch.makeUnsafe(true)
  #failure: string | undefined

  /** `onCopied` is called when batches from the source have been committed. */
  constructor(
    state: PartitionState,
    { buffer, log }: Pick<MirrorServices, "buffer" | "log">,
    onCopied: (copy: Copy) => void
  ) {
    this.#logState = log.state
    this.#onCopied = onCopied
    this.state = state
    this.#buffer = buffer
    this.#nextOffset = state.highWatermark
  }

  get nextOffset(): number {
    return this.#nextOffset
  }

  /** The reason why the copier must restart, or undefined if there is none. */
  get failure(): string | undefined {
    return this.#failure
  }

  /**
   * Writes the batches, and completes when the copier can accept more. A partition with little to write does not wait
   * behind the busy ones.
   */
  take({ fromOffset, batches }: SourceBatches): Effect.Effect<void> {
    const write = (): void => {
      if (fromOffset !== this.#nextOffset) this.#failure ??= "reading was restarted meanwhile"
      if (this.#failure === undefined) this.#write(this.#build(batches), this.#onCopied)
    }
    const isQuiet = this.#bytesInFlight + batches.length <= mirrorLimits.mirrorQuietBytes
    return Effect.andThen(isQuiet ? Effect.sync(write) : this.#buffer.inTurn(write), this.#hasRoom.await)
  }

  get isIdle(): boolean {
    return this.#writesInFlight === 0
  }

  /** True if the log state contains all batches that this copier accepted, and nothing after them. */
  get isSettled(): boolean {
    return this.#failure === undefined && this.#writesInFlight === 0 && this.#nextOffset === this.state.highWatermark
  }

  /**
   * Fills the gap up to `offset`, because the source has deleted all earlier records. It does nothing unless
   * `isSettled` is true.
   */
  skipTo(offset: number): void {
    const open = [...(this.state.transactions?.open.keys() ?? [])]
    if (this.isSettled && offset > this.#nextOffset) this.#write(buildGapFiller(this.#place(), offset, open))
  }

  /**
   * Restarts at the high watermark. The copier must be idle, and the log state must contain everything that was
   * committed before the copier became idle.
   */
  restart(): void {
    this.#nextOffset = this.state.highWatermark
    this.#failure = undefined
  }

  /** Completes when every accepted batch is committed or has failed. */
  get settled(): Effect.Effect<void> {
    return this.#isIdle.await
  }

  #build(batches: Buffer): Copy {
    return withForwardedBatches(buildCopy(this.#place(), batches), this.#logState, termOf(this.state.topic))
  }

  #place() {
    const { topic, partition } = this.state
    return { topicId: topic.topicId, partition, expectedOffset: this.#nextOffset }
  }

  #write(copy: Copy, onCommitted?: (copy: Copy) => void): void {
    const { batch, nextOffset } = copy
    const bytes = batch.batch.length
    this.#nextOffset = nextOffset
    this.#writesInFlight += 1
    this.#bytesInFlight += bytes
    this.#isIdle.closeUnsafe()
    if (this.#bytesInFlight >= mirrorLimits.mirrorPartitionBytesInFlight) this.#hasRoom.closeUnsafe()
    this.#buffer.append([batch], ([outcome]) => {
      this.#writesInFlight -= 1
      this.#bytesInFlight -= bytes
      const why = failureOf(outcome!)
      if (why === undefined) onCommitted?.(copy)
      else this.#failure ??= why
      if (this.#bytesInFlight < mirrorLimits.mirrorPartitionBytesInFlight) this.#hasRoom.openUnsafe()
      if (this.#writesInFlight === 0) this.#isIdle.openUnsafe()
    })
  }
}

/** Returns the reason why the batch was not written, or undefined if it was. */
export const failureOf = (outcome: BatchOutcome): string | undefined => {
  if ("_tag" in outcome) return outcome.message
  if (outcome.result === "accepted") return undefined
  return outcome.result === "notNext"
    ? "another agent is also copying this partition, or the mirror has ended"
    : `the commit log rejected the write: ${outcome.result}`
}
