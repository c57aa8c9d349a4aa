/**
 * Lets other agents write index pages, segment lists and checkpoints for the sequencer, whose thread all producers wait
 * for. Every agent has the same log state, so a request names only a task, and carries no data. task-server.ts performs
 * the task on the other agent, which is called the "delegate".
 *
 * A task goes to the least busy agent near the database. If that agent refuses or fails, the task goes to the next one,
 * and finally to the sequencer itself. If the response is late, the sequencer starts the task too, and the first to
 * finish wins. A delegate that has failed or lost gets no tasks for a while.
 *
 * Invariant: a task counts as complete only if one agent has completed all of it. Tasks are idempotent, so it does no
 * harm if several agents perform the same task.
 */
import { type Clock, Effect, Latch, Semaphore } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type LogMember, type LogPeers, type UpkeepTask } from "#core/log/log-peers.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { agentsNearDatabase } from "#core/model/agent-profile.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type LastPage } from "./window.ts"

interface DelegationParts {
  readonly peers: Pick<LogPeers["Service"], "self" | "members" | "delegate">
  readonly state: () => MutableLogState
  readonly clock: Clock.Clock
}

interface Delegate {
  readonly member: LogMember
  tasks: number
  /** Tasks go to the delegates in turn, so that a series of small windows does not load only one agent. */
  lastTurn: number
  suspendedUntilMs: number
}

type Work = Effect.Effect<number, MetadataError>

export class Delegation {
  private readonly parts: DelegationParts
  private readonly localTasks = Semaphore.makeUnsafe(logLimits.bulkPageCallsInFlight)
  private delegates = new Map<Uuid, Delegate>()
  private turn = 0

  constructor(parts: DelegationParts) {
    this.parts = parts
  }

  /** Returns the number of tasks that should run concurrently. It grows with the number of agents. */
  capacity(): number {
    const tasks = Math.min(this.available().length * logLimits.tasksPerDelegate, logLimits.delegatedTasksMax)
    return Math.max(tasks, logLimits.bulkPageCallsInFlight)
  }

  /**
   * Has the task performed, and returns its result. `locally` performs it on this agent. `onWritten` gets the pages that
   * a delegate reports.
   */
  readonly perform = Effect.fnUntraced(function* (
    this: Delegation,
    task: UpkeepTask,
    locally: Work,
    onWritten?: (page: LastPage) => void
  ) {
    const isCheckpoint = task.kind === "checkpoint"
    // A checkpoint takes seconds, so it must not occupy a permit that a flush is waiting for.
    const here = isCheckpoint ? locally : this.localTasks.withPermits(1)(locally)
    const patienceMs = isCheckpoint ? logLimits.delegatedCheckpointMs : logLimits.delegatedTaskMs
    let current: Delegate | undefined
    const elsewhere = Effect.gen({ self: this }, function* () {
      while ((current = this.choose()) !== undefined) {
        const reply = yield* this.request(current, task)
        if (reply === undefined) continue
        for (const page of reply.lastPages) onWritten?.(page)
        return reply.result
      }
      return yield* Effect.fail("no delegate")
    })
    const giveUp = Effect.suspend(() => (current ? this.suspend(current, task, "it was too slow") : Effect.void))
    return yield* hedged(elsewhere, Effect.tap(here, giveUp), patienceMs)
  })

  /** Returns the delegate's reply, or undefined if it has not completed the task. */
  private readonly request = Effect.fnUntraced(function* (this: Delegation, delegate: Delegate, task: UpkeepTask) {
    const { epoch, seq, nonce } = this.parts.state()
    delegate.tasks += 1
    delegate.lastTurn = ++this.turn
    const reply = yield* this.parts.peers.delegate(delegate.member, { epoch, seq, nonce, task }).pipe(
      Effect.catch(({ message }) => Effect.succeed({ kind: "failed", why: message } as const)),
      Effect.ensuring(Effect.sync(() => (delegate.tasks -= 1)))
    )
    if (reply.kind === "done") return reply
    yield* this.suspend(delegate, task, reply.why)
    return undefined
  })

  private suspend(delegate: Delegate, task: UpkeepTask, why: string): Effect.Effect<void> {
    const nowMs = monotonicMsOf(this.parts.clock)
    if (delegate.suspendedUntilMs > nowMs) return Effect.void
    delegate.suspendedUntilMs = nowMs + logLimits.delegateSuspendedMs
    return logEvent("index.delegate_suspended", { other: delegate.member.name, task: task.kind, why })
  }

  private choose(): Delegate | undefined {
    return this.available().toSorted((left, right) => left.tasks - right.tasks || left.lastTurn - right.lastTurn)[0]
  }

  /** Returns the delegates that are not suspended, and forgets the agents that have left. */
  private available(): ReadonlyArray<Delegate> {
    const { self, members } = this.parts.peers
    const delegates = agentsNearDatabase(members(), self)
      .filter(({ session }) => session !== self.session)
      .map((member) => this.delegates.get(member.session) ?? { member, tasks: 0, lastTurn: 0, suspendedUntilMs: 0 })
    this.delegates = new Map(delegates.map((delegate) => [delegate.member.session, delegate]))
    const nowMs = monotonicMsOf(this.parts.clock)
    return delegates.filter(({ suspendedUntilMs }) => suspendedUntilMs <= nowMs)
  }
}

/**
 * Runs `first`, and also starts `second` as soon as `first` fails or has taken `patienceMs`. Returns the first success,
 * or the failure of `second`.
 */
const hedged = (first: Effect.Effect<number, unknown>, second: Work, patienceMs: number): Work =>
  Effect.suspend(() => {
    const hasFailed = Latch.makeUnsafe()
    return Effect.raceFirst(
      Effect.catch(first, () => Effect.andThen(hasFailed.open, Effect.never)),
      Effect.andThen(Effect.timeoutOption(hasFailed.await, patienceMs), second)
    )
  })
