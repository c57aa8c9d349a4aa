/**
 * An agent's share sessions. The agent releases a consumer's records when their lock expires or the session ends.
 *
 * Sessions are not stored. If the agent dies, its consumers open new ones elsewhere, and their locks expire in the log.
 */
import { Clock, Effect, FiberSet, type Scope } from "effect"
import { shareSessionsMaxOf } from "#core/config/client-limits.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type ShareGroupConfig, shareGroupConfigOf } from "#core/config/share-config.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type CausedRange, RELEASE, settledAs, type HeldRange } from "./acknowledgements.ts"
import { DeliverySteps, type Fork, type StepResult } from "./delivery-steps.ts"
import { shareLimits } from "./limits.ts"
import { ShareQueues, type QueueParts } from "./share-queues.ts"
import { ShareSession } from "./share-session.ts"
import { ShareTelemetry } from "./share-telemetry.ts"

export const [OPENING_EPOCH, CLOSING_EPOCH] = [0, -1]
const EPOCH_MAX = 2 ** 31 - 1

export interface SessionRequest extends Pick<ShareSession, "groupId" | "connection"> {
  readonly memberId: string
  /** A session is invisible to other principals, so they cannot acknowledge its records. */
  readonly principal: string
  readonly epoch: number
  readonly added: ReadonlyArray<TopicPartition>
  readonly forgotten: ReadonlyArray<TopicPartition>
}

/** Returns the duration of a lock in the log, which outlasts the consumer's lock. */
export const storedLockMsOf = ({ lockMs }: ShareGroupConfig): number => lockMs + shareLimits.shareLockGraceMs

export const makeShareSessions = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  region: string
): Effect.fn.Return<ShareSessions, never, Scope.Scope> {
  const clock = yield* Clock.Clock
  const run = yield* FiberSet.makeRuntime<never, void>()
  const fork: Fork = (effect) => void run(effect)
  const sessions = new ShareSessions({ log, region, nowMs: () => monotonicMsOf(clock), fork })
  const stop = log.onApplied((entry) => sessions.queues.noteEntry(entry))
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  return sessions
})

export class ShareSessions {
  readonly steps: DeliverySteps
  readonly queues: ShareQueues
  readonly telemetry: ShareTelemetry
  readonly nowMs: () => number
  readonly fork: Fork
  /** An agent that is leaving delivers no more records, but still accepts acknowledgements. */
  isDraining = false
  readonly #log: CommitLog["Service"]
  readonly #sessions = new Map<string, ShareSession>()
  #partitionCount = 0
  #isSweeping = false

  constructor(parts: QueueParts) {
    this.#log = parts.log
    this.nowMs = parts.nowMs
    this.fork = parts.fork
    this.steps = new DeliverySteps(parts.log, parts.fork)
    this.queues = new ShareQueues(parts)
    this.telemetry = new ShareTelemetry(parts)
  }

  get size(): number {
    return this.#sessions.size
  }

  /** The used part of the limit on sessions or on their partitions, whichever is nearer. */
  get usage(): number {
    return Math.max(this.size / this.#sessionsMax, this.#partitionCount / shareLimits.shareSessionsPartitionsMax)
  }

  get #sessionsMax(): number {
    return shareSessionsMaxOf(this.#log.state.configsOf(ALL_BROKERS))
  }

  configOf(groupId: string): ShareGroupConfig {
    return shareGroupConfigOf(this.#log.state, groupId)
  }

  /** Opens or continues a session. For the closing epoch, the caller must call `close` after the acknowledgements. */
  admit(request: SessionRequest): ShareSession | Outcome {
    const { groupId, memberId, principal, epoch, connection } = request
    const key = JSON.stringify([groupId, memberId, principal])
    if (this.#sessions.get(key)?.connection.isClosed === true) this.close(this.#sessions.get(key)!)
    const known = this.#sessions.get(key)
    if (epoch === OPENING_EPOCH) {
      if (known === undefined && this.size >= this.#sessionsMax)
        return refusal(
          errorCodes.SHARE_SESSION_LIMIT_REACHED,
          `This agent has ${this.size} share sessions, its maximum. Add agents, or raise group.share.max.share.sessions.`
        )
      const session = Object.assign(known ?? new ShareSession({ key, groupId, connection }), { connection, epoch: 1 })
      this.#sessions.set(key, session)
      if (!this.#isSweeping) this.fork(this.#sweep())
      return this.#update(session, { added: request.added, forgotten: [...session.partitions.values()] })
    }
    if (known === undefined)
      return refusal(errorCodes.SHARE_SESSION_NOT_FOUND, "Open a share session with the epoch 0.")
    if (epoch === CLOSING_EPOCH) return known
    if (epoch !== known.epoch)
      return refusal(errorCodes.INVALID_SHARE_SESSION_EPOCH, `ShareSessionEpoch must be ${known.epoch}.`)
    known.epoch = (epoch % EPOCH_MAX) + 1
    // A client lists a partition in both ways if it only acknowledges records there.
    const forgotten = new Set(request.forgotten.map(partitionKeyOf))
    return this.#update(known, {
      ...request,
      added: request.added.filter((place) => !forgotten.has(partitionKeyOf(place)))
    })
  }

  /** Queues a settlement. The caller must flush the steps. */
  settle(
    { groupId }: ShareSession,
    { topicId, partition }: TopicPartition,
    ranges: ReadonlyArray<CausedRange>
  ): Effect.Effect<StepResult> {
    if (ranges.length === 0) return Effect.succeed("settled")
    const lockMs = storedLockMsOf(this.configOf(groupId))
    const decided = this.steps.add({ groupId, topicId, partition, ranges, lockMs })
    this.telemetry.noteSettlement({ groupId, topicId, partition }, ranges, decided)
    return decided
  }

  close(session: ShareSession): void {
    if (session.isClosed) return
    session.isClosed = true
    this.#sessions.delete(session.key)
    this.#partitionCount -= session.partitions.size
    this.#releaseExpired(session, Infinity)
    this.steps.flush()
  }

  /** Stops delivering records, and waits until the consumers have acknowledged those that they hold. */
  readonly drain: Effect.Effect<void> = Effect.suspend(() => {
    this.isDraining = true
    const isDrained = this.#sessions.values().every(({ holdsRecords }) => !holdsRecords)
    return isDrained ? Effect.void : Effect.delay(this.drain, shareLimits.shareRetryMs)
  })

  #update(
    session: ShareSession,
    { added, forgotten }: Pick<SessionRequest, "added" | "forgotten">
  ): ShareSession | Outcome {
    const { partitions } = session
    const { shareSessionPartitionsMax, shareSessionsPartitionsMax } = shareLimits
    this.#partitionCount -= partitions.size
    for (const place of forgotten) partitions.delete(partitionKeyOf(place))
    for (const { topicId, partition } of added)
      partitions.set(partitionKeyOf({ topicId, partition }), { topicId, partition })
    this.#partitionCount += partitions.size
    if (partitions.size <= shareSessionPartitionsMax && this.#partitionCount <= shareSessionsPartitionsMax)
      return session
    this.close(session)
    return refusal(
      errorCodes.SHARE_SESSION_LIMIT_REACHED,
      `A share session may have ${shareSessionPartitionsMax} partitions, and all sessions of an agent ${shareSessionsPartitionsMax}. Add agents.`
    )
  }

  /** If the release fails, the lock expires in the log, and the delivery is not counted. */
  #releaseExpired(session: ShareSession, nowMs: number): void {
    const cause = session.isClosed ? "session_closed" : "timeout"
    // A stopping agent has sent the consumer away, which must not bring its jobs closer to the delivery limit.
    const isCounted = !(session.isClosed && this.isDraining)
    for (const held of session.takeExpired(nowMs)) {
      const config = this.configOf(session.groupId)
      const release = (range: HeldRange): CausedRange =>
        isCounted ? { ...settledAs(range, RELEASE, config), cause } : { ...range, outcome: "released", cause }
      void this.settle(session, held, held.ranges.map(release))
    }
  }

  readonly #sweep = Effect.fnUntraced(function* (this: ShareSessions) {
    for (this.#isSweeping = true; this.size > 0 || this.queues.size > 0;) {
      yield* Effect.sleep(shareLimits.shareSweepMs)
      for (const session of this.#sessions.values()) {
        if (session.connection.isClosed) this.close(session)
        else this.#releaseExpired(session, this.nowMs())
      }
      this.steps.flush()
      this.queues.dropUnused()
    }
    this.#isSweeping = false
  })
}
