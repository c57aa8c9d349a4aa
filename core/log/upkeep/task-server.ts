/**
 * Performs the tasks that the sequencer delegates to this agent (delegation.ts).
 *
 * Invariant: this agent reports a task as done only if it has performed the task on the sequencer's log. Pages are
 * written with put-if-absent, so a page from another history would displace the correct page. Such histories exist
 * after the database has lost rows. Two checks exclude them:
 * - This agent has applied the sequencer's newest row, which it identifies by its nonce. Each row contains its
 *   predecessor's nonce, so all earlier rows are equal too.
 * - This agent is in the sequencer's epoch before and after the task. No later row can then have come from another
 *   sequencer, for example to purge a topic whose pages this agent would skip.
 */
import { Effect } from "effect"
import { awaitState } from "../commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type TaskReply, type TaskRequest, type UpkeepTask } from "#core/log/log-peers.ts"
import { hasLostRows } from "#core/log/tail/log-history.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { CheckpointWriter } from "./checkpoint-writer.ts"
import { makeTaskWriter } from "./window-tasks.ts"
import { isOvertaken, type LastPage, nextWindowOf } from "./window.ts"

interface TaskServerParts {
  readonly store: MetadataStore["Service"]
  readonly tail: Pick<LogTail, "state" | "ended" | "onApplied">
  readonly pageRuns: number
}

export class TaskServer {
  private readonly parts: TaskServerParts
  /** The nonces of the last applied rows, by seq, oldest first. */
  private readonly nonces = new Map<number, Uuid>()
  private readonly running = new Set<UpkeepTask>()

  constructor(parts: TaskServerParts) {
    this.parts = parts
    this.rememberNonce()
    parts.tail.onApplied(() => this.rememberNonce())
  }

  perform(request: TaskRequest): Effect.Effect<TaskReply> {
    return Effect.suspend(() => {
      if (this.isBusy(request.task)) return Effect.succeed(failed("it is busy with earlier tasks"))
      this.running.add(request.task)
      return this.performOnSameLog(request).pipe(
        Effect.catch(({ message }) => Effect.succeed(failed(message))),
        Effect.ensuring(Effect.sync(() => this.running.delete(request.task)))
      )
    })
  }

  /** Tasks accumulate only if they hang. An encoded checkpoint is large, so only one may be under way. */
  private isBusy({ kind }: UpkeepTask): boolean {
    if (kind === "checkpoint") return this.running.values().some((task) => task.kind === kind)
    return this.running.size > logLimits.delegatedTasksMax
  }

  private readonly performOnSameLog = Effect.fnUntraced(function* (
    this: TaskServer,
    request: TaskRequest
  ): Effect.fn.Return<TaskReply, MetadataError> {
    const { tail } = this.parts
    // The row is normally in flight to this agent, so the wait is short.
    yield* awaitState(tail, () => tail.state.seq >= request.seq, logLimits.delegateCatchUpMs)
    const before = this.whyNotAt(request) ?? this.whyNotCurrent(request)
    if (before !== undefined) return failed(before)
    if (yield* this.isOnOtherPrimary(request)) return failed("its database server lacks the sequencer's row")
    const lastPages: Array<LastPage> = []
    const result = yield* this.run(request.task, (page) => lastPages.push(page))
    const after = this.whyNotCurrent(request)
    return after === undefined ? { kind: "done", result, lastPages } : failed(after)
  })

  /** The sequencer would not find what this agent writes to a replaced primary, and would delegate the flush again. */
  private isOnOtherPrimary({ seq, nonce, task }: TaskRequest): Effect.Effect<boolean, MetadataError> {
    const { store, tail } = this.parts
    const { shard, formatLevel } = tail.state
    return task.kind === "lists" ? hasLostRows(store, [{ shard, seq, nonce, formatLevel }]) : Effect.succeed(false)
  }

  private run(task: UpkeepTask, onWritten: (page: LastPage) => void): Effect.Effect<number, MetadataError> {
    const { store, tail, pageRuns } = this.parts
    const parts = { store, shard: tail.state.shard, state: () => tail.state, pageRuns }
    return task.kind === "checkpoint" ? new CheckpointWriter(parts).write : makeTaskWriter(parts, task, onWritten)
  }

  private whyNotAt({ seq, nonce }: TaskRequest): string | undefined {
    const { state } = this.parts.tail
    if (state.seq < seq) return `it has applied the log only up to seq ${state.seq}, and the task needs seq ${seq}`
    return this.nonces.get(seq) === nonce ? undefined : `it does not know the sequencer's row at seq ${seq}`
  }

  private whyNotCurrent({ epoch, task }: TaskRequest): string | undefined {
    const { state, ended } = this.parts.tail
    if (ended !== undefined) return "its log has stopped"
    if (state.epoch !== epoch) return `it is in epoch ${state.epoch}, and the task is from epoch ${epoch}`
    if (task.kind === "checkpoint") return undefined
    const isNext = !isOvertaken(state, task.window) && nextWindowOf(state).through === task.window.through
    return isNext ? undefined : `the window up to seq ${task.window.through} is not the next to be flushed`
  }

  private rememberNonce(): void {
    const { seq, nonce } = this.parts.tail.state
    this.nonces.set(seq, nonce)
    if (this.nonces.size > logLimits.delegateNoncesKept) this.nonces.delete(this.nonces.keys().next().value!)
  }
}

const failed = (why: string): TaskReply => ({ kind: "failed", why })
