/**
 * Coordinates all groups while this agent is the sequencer. It is the I/O shell around the state machine in
 * core/groups/rules.
 *
 * It loads the groups from the log state and then executes the state machine's actions. It responds to requests,
 * appends entries in the order of the actions, reports each confirmed entry to the state machine once, and runs the
 * groups' timers.
 *
 * An instance belongs to one sequencer epoch, and the log accepts its commands only during that epoch. The instance
 * ends permanently when the epoch is over or the database cannot confirm it (group-coordinator.ts). All waiting
 * requests then get NOT_COORDINATOR.
 */
import { type Clock, Deferred, Effect, Latch } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import {
  type GroupAction,
  type GroupSettings,
  type RequestToken,
  type ResponseAction
} from "#core/groups/rules/group-types.ts"
import { type GroupActions, Groups } from "#core/groups/rules/groups.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { errorOfGroupCommand } from "#core/log/kafka-error.ts"
import { ShareMembers } from "#core/groups/shares/share-members.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type Settings } from "#core/config/settings.ts"
import { type CoordinatorSettings, consumerGroupSettingsOf, coordinatorSettingsOf } from "./coordinator-settings.ts"
import { CommitOrder } from "./commit-order.ts"
import { GroupTimers } from "./group-timers.ts"
import { coordinatorLimits } from "./limits.ts"
import { type Authorizer } from "#core/security/authorization/authorizer.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { Tally } from "#core/model/collections/tally.ts"

type Persist = Extract<GroupAction, { readonly kind: "persist" }>

export interface GroupCounters {
  rebalances: number
  offsetsCommitted: number
  offsetsExpired: number
}

export interface ActingParts {
  readonly authorizer?: Authorizer | undefined
  readonly settings: Settings
  readonly log: CommitLog["Service"]
  readonly clock: Clock.Clock
  readonly counters: GroupCounters
  /** Generates a new member id. */
  readonly freshId: () => string
  /** Starts an effect in the background immediately. */
  readonly fork: (effect: Effect.Effect<void>) => void
}

export class ActingCoordinator {
  readonly epoch: number
  readonly groups: Groups
  readonly shareMembers: ShareMembers
  readonly commitOrder: CommitOrder
  /** Defined only if ACLs are enforced. */
  readonly authorizer: Authorizer | undefined
  readonly consumerGroupSettings: GroupSettings["consumerGroup"]
  readonly log: CommitLog["Service"]
  readonly counters: GroupCounters
  readonly freshId: () => string
  private readonly parts: ActingParts
  private readonly timers = new GroupTimers()
  private readonly waiters = new Map<RequestToken, Deferred.Deferred<ResponseAction>>()
  /** The number of unconfirmed offset commits, by group. */
  private readonly commits = new Tally<string>()
  private readonly timerSet = Latch.makeUnsafe()
  private lastToken = 0
  /** When the current sleep of `wakeGroups` ends. */
  private sleepsUntilMs = -Infinity
  private over = false
  /** The send time of the last database query that confirmed the epoch. */
  confirmedAtMs: number

  constructor(parts: ActingParts, epoch: number, confirmedAtMs: number) {
    this.parts = parts
    this.epoch = epoch
    this.log = parts.log
    const { state: logState } = parts.log
    this.consumerGroupSettings = (name) => consumerGroupSettingsOf(parts.settings, logState, name)
    this.authorizer = parts.authorizer?.mode === "enforce" ? parts.authorizer : undefined
    const filtersTopics = this.authorizer !== undefined
    const isShareGroup = (groupId: string): boolean => logState.shares.group(groupId) !== undefined
    const groupSettingsOf = memoized(({ groups }: CoordinatorSettings): GroupSettings => ({
      ...groups,
      consumerGroup: this.consumerGroupSettings,
      filtersTopics,
      isShareGroup
    }))
    this.groups = new Groups(() => groupSettingsOf(this.settings), logState)
    this.shareMembers = new ShareMembers({ log: parts.log, fork: parts.fork, epoch, nowMs: () => this.nowMs })
    this.commitOrder = new CommitOrder(logState)
    this.counters = parts.counters
    this.freshId = parts.freshId
    this.confirmedAtMs = confirmedAtMs
  }

  get settings(): CoordinatorSettings {
    return coordinatorSettingsOf(this.parts.settings, this.log.state)
  }

  get isOver(): boolean {
    return this.over
  }

  /**
   * Whether the database has confirmed the sequencer epoch within the last `groupCoordinatorDoubtMs`. It is false after
   * the process was frozen. No member expires while it is false, so the freeze does not expire members.
   */
  get isCurrent(): boolean {
    return this.nowMs - this.confirmedAtMs <= coordinatorLimits.groupCoordinatorDoubtMs
  }

  get nowMs(): number {
    return monotonicMsOf(this.parts.clock)
  }

  /**
   * Whether any group is rebalancing. If another agent became the coordinator now, it would have to restart that
   * rebalance.
   */
  get isRebalancing(): boolean {
    for (const { state } of this.groups.all()) if (!AT_REST.has(state)) return true
    return false
  }

  /**
   * Passes a request to the state machine at once, and returns an effect that waits for the response. Interrupting the
   * effect does not affect the group, because membership does not depend on a connection.
   */
  submit<Kind extends ResponseAction["kind"]>(
    _kind: Kind,
    begin: (token: RequestToken) => GroupActions
  ): Effect.Effect<Extract<ResponseAction, { readonly kind: Kind }>> {
    assert(!this.over, "a coordinator that is over gets no requests")
    this.lastToken += 1
    const token = this.lastToken
    const response = Deferred.makeUnsafe<ResponseAction>()
    const actions = begin(token)
    this.waiters.set(token, response)
    this.carryOut(actions)
    return Deferred.await(response) as Effect.Effect<never>
  }

  /**
   * Marks the group as having a commit in flight while `committed` runs. The group must not be deleted during that
   * time, or the client would get an acknowledgement for deleted offsets.
   */
  committing(groupId: string, committed: Effect.Effect<void>): Effect.Effect<void> {
    return Effect.acquireUseRelease(
      Effect.sync(() => this.commits.add(groupId, 1)),
      () => committed,
      () => Effect.sync(() => this.commits.add(groupId, -1))
    )
  }

  isCommitting(groupId: string): boolean {
    return this.commits.of(groupId) > 0
  }

  /**
   * Checks with the database that this agent is still the sequencer, and so the coordinator. Use it for responses that
   * must be up to date.
   */
  readonly confirmCurrent: Effect.Effect<boolean> = Effect.suspend(() =>
    Effect.match(this.log.barrier, { onFailure: () => false, onSuccess: () => !this.over })
  )

  /** Ends this coordinator. All waiting requests get NOT_COORDINATOR. */
  end(): void {
    if (this.over) return
    this.over = true
    this.carryOut(this.groups.unload())
    this.timerSet.openUnsafe()
  }

  /** Notifies the groups when an applied log entry changes topics that they may subscribe to. */
  readonly applied = ({ effects }: AppliedEntry): void => {
    const changes = effects.filter(({ kind }) => topicEffects.has(kind))
    if (changes.length === 0 || this.over) return
    this.groups.topicsChanged(
      changes.flatMap((effect) =>
        effect.kind === "topic-created" || effect.kind === "topic-restored" ? [effect.name] : []
      )
    )
  }

  carryOut(actions: GroupActions): void {
    for (const action of actions) {
      switch (action.kind) {
        case "persist":
          this.persist(action)
          break
        case "schedule":
          this.timers.set(action.groupId, action.atMs)
          if (action.atMs < this.sleepsUntilMs) this.timerSet.openUnsafe()
          break
        case "rebalancing": {
          this.counters.rebalances += 1
          const { groupId, generation, reason } = action
          this.parts.fork(logEvent("group.rebalancing", { group: groupId, generation, reason }))
          break
        }
        default:
          this.response(action)
      }
    }
  }

  private response(response: ResponseAction): void {
    const waiter = this.waiters.get(response.token)
    if (waiter === undefined) return
    this.waiters.delete(response.token)
    Deferred.doneUnsafe(waiter, Effect.succeed(response))
  }

  /** Appends a group's change. Changes enter the log in call order. */
  private persist({ id, groupId, records, ends }: Persist): void {
    const { epoch } = this
    const confirmed = (errorCode: number) =>
      Effect.sync(() => this.carryOut(this.groups.confirmed(id, errorCode, this.nowMs)))
    const changed = Effect.matchEffect(this.log.submit({ kind: "change-group", epoch, groupId, records, ends }), {
      onSuccess: ({ result }) => confirmed(CHANGE_ERRORS[result]),
      onFailure: (error: CommitLogError) => confirmed(errorOfGroupCommand(error))
    })
    // Without this handler, a defect would make the group wait for its entry forever.
    const invalid = (defect: unknown) =>
      Effect.andThen(
        logEvent("group.write_internal_error", { group: groupId, error: String(defect) }),
        confirmed(errorCodes.UNKNOWN_SERVER_ERROR)
      )
    this.parts.fork(Effect.catchDefect(changed, invalid))
  }

  readonly wakeGroups: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (!this.over) {
      // If this agent was stalled, heartbeats are waiting in its sockets. Read them before expiring members.
      if (this.nowMs - this.timers.nextMs > coordinatorLimits.groupWakeLateMs)
        yield* Effect.sleep(coordinatorLimits.groupWakeGraceMs)
      // Do not expire members until the database has confirmed again that this agent is the sequencer.
      if (!this.isCurrent) {
        yield* Effect.sleep(coordinatorLimits.groupWakeGraceMs)
        continue
      }
      this.timerSet.closeUnsafe()
      let woken = 0
      for (; woken < coordinatorLimits.groupsWokenPerTurn; woken += 1) {
        const groupId = this.timers.takeDue(this.nowMs)
        if (groupId === undefined) break
        const woke = yield* Effect.exit(Effect.sync(() => this.carryOut(this.groups.wake(groupId, this.nowMs))))
        // A defect in one group must not stop the timers of the other groups.
        if (woke._tag === "Failure") {
          yield* logEvent("group.timer_internal_error", { group: groupId, error: String(woke.cause) })
        }
      }
      if (woken === coordinatorLimits.groupsWokenPerTurn) {
        yield* Effect.yieldNow
        continue
      }
      this.sleepsUntilMs = this.timers.nextMs
      const waitMs = Math.min(Math.ceil(this.sleepsUntilMs - this.nowMs), coordinatorLimits.groupTimerSleepMs)
      if (waitMs > 0) yield* Effect.raceFirst(Effect.sleep(waitMs), this.timerSet.await)
    }
  })

  /**
   * Loads all groups from the log state, a few in each turn of the event loop. Nothing else may change the groups while
   * they are loading.
   */
  readonly load: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    // Iterate over a copy, because a concurrent topic deletion may remove offsets from the groups.
    const known = [...this.log.state.groups()]
    const staging = this.log.state.transactions.openValues().flatMap(({ open }) => open.groups())
    let loaded = 0
    for (const { groupId, records, offsets } of known) {
      if (this.over) return
      if (records.size > 0) {
        const read = yield* Effect.result(Effect.try(() => this.groups.load(groupId, records, this.nowMs)))
        if (read._tag === "Failure") {
          yield* logEvent("group.load_failed", { group: groupId, error: String(read.failure.cause) })
        }
        this.carryOut(
          read._tag === "Success" ? read.success : this.groups.recreate(groupId, records.keys(), this.nowMs)
        )
      }
      if (offsets.size > 0) this.groups.noteOffsets(groupId)
      loaded += 1
      if (loaded % coordinatorLimits.groupsLoadedPerTurn === 0) yield* Effect.yieldNow
    }
    for (const { groupId, offsets } of staging) if (offsets.length > 0 && !this.over) this.groups.noteOffsets(groupId)
  })
}

const AT_REST: ReadonlySet<string> = new Set(["Stable", "Empty", "Dead"])

const topicEffects: ReadonlySet<string> = new Set([
  "topic-created",
  "topic-restored",
  "topic-deleted",
  "partitions-created"
])

const CHANGE_ERRORS: Readonly<Record<"changed" | "deposed" | "full", number>> = {
  changed: errorCodes.NONE,
  deposed: errorCodes.NOT_COORDINATOR,
  full: errorCodes.COORDINATOR_NOT_AVAILABLE
}
