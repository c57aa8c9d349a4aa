/**
 * The commit log of the simulated cluster. The sequencer's agent runs the product's whole log: the command queue, the
 * decisions, back-pressure, the broadcaster, the index flusher, checkpoints, retention and purging.
 *
 * Applying every entry on every agent would take most of the simulation's own CPU time. All agents therefore share the
 * sequencer's log state, and each of them is charged the time that applying the entry took. They send their commands as
 * bytes, and resend the unanswered ones to a new sequencer.
 *
 * With `hasMeasuredCommits`, the commit of a segment is charged the costs of real agents (costs.ts). The sequencer pays
 * them in one turn, before it returns the entry's results, so the turns that receive, decide and apply such commits are
 * free. An entry that also has other commands is charged its time in the simulation in addition.
 */
import { Context, Effect, Layer } from "effect"
import { CommitLog, unavailable } from "#core/log/commit-log.ts"
import { decodeResult, encodeCommand } from "#core/log/format/command-bytes.ts"
import { type ResultOf, type SentCommand } from "#core/log/format/command.ts"
import { FORMAT_LEVEL, FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogMember, LogPeers, type SubmitReply, type TaskReply, type TaskRequest } from "#core/log/log-peers.ts"
import * as SequencedLog from "#core/log/sequenced-log.ts"
import { type AppliedEntry, type MutableLogState } from "#core/log/state/log-state.ts"
import { raiseFormatOfNewLog } from "#core/log/upkeep/direct-log.ts"
import * as Followed from "#core/log/tail/followed-log.ts"
import { SlotWriter } from "#core/log/tail/slot-writer.ts"
import { TaskServer } from "#core/log/upkeep/task-server.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { EPOCH_MS } from "../../simulation/engine/world.ts"
import { sumOf } from "./backlogs.ts"
import { type Agent, type Cluster } from "./cluster.ts"
import { COMMIT_COSTS, commitMsOf, costOf, MESSAGE_COST } from "./costs.ts"
import { REGIONS, roundTripMs } from "./regions.ts"
import { type Activity, Thread } from "./thread.ts"

interface Pending {
  readonly agent: Agent
  readonly command: SentCommand
  readonly bytes: Buffer
  readonly onReply: (reply: SubmitReply) => void
}

interface Acting {
  readonly agent: Agent
  readonly run: (effect: Effect.Effect<void>) => void
  readonly server: SequencedLog.LogServer["Service"]
}

export class SharedLog {
  /** The acting sequencer, or undefined during a failover. */
  acting: Acting | undefined
  private readonly cluster: Cluster
  private followed!: Followed.FollowedLog["Service"]
  /** True if a command without a measured cost has reached the sequencer since its last entry. */
  private hasOtherCommands = false
  private readonly pending = new Set<Pending>()
  private readonly taskServers = new Map<Agent, TaskServer>()
  private readonly listeners = new Map<Agent, Set<(applied: AppliedEntry) => void>>()

  /** Opens the log, which advances the virtual time. The shared state's own loops run beside the database. */
  constructor(cluster: Cluster) {
    this.cluster = cluster
    const { database, world } = cluster
    const thread = new Thread(cluster.machine)
    const client = {
      thread,
      get region() {
        return database.regions[0]!
      }
    }
    const layer = Followed.layer({ shard: 0, pollIntervalMs: logLimits.logPollUpdatedMs }).pipe(
      Layer.provide(Layer.succeed(MetadataStore, database.storeOf(client, "applying"))),
      Layer.provide(Layer.succeed(Entropy, cluster))
    )
    const opened = Effect.map(Followed.FollowedLog, (followed) => void (this.followed = followed))
    thread.fork(
      "applying",
      Effect.provide(Effect.all([raiseFormatOfNewLog(FORMAT_LEVEL_MIN), opened, Effect.never]), layer)
    )
    world.runUntil(Infinity, () => this.followed !== undefined)
    this.shareAppliedRows()
  }

  get state(): MutableLogState {
    return this.followed.tail.state
  }

  /** Calls the listener once for the whole cluster, outside any agent's CPU time. */
  onApplied(listener: (applied: AppliedEntry) => void): void {
    this.followed.tail.onApplied((applied) => void this.cluster.world.after(0, undefined, () => listener(applied)))
  }

  /** Starts the product's log on the agent, which then takes over as the sequencer. */
  startSequencer(agent: Agent): void {
    const { cluster } = this
    for (const other of cluster.agentsIn(agent.region)) {
      const parts = { store: cluster.database.storeOf(other, "indexing"), tail: this.followed.tail }
      this.taskServers.set(other, new TaskServer({ ...parts, pageRuns: logLimits.indexPageRuns }))
    }
    const store = cluster.database.storeOf(agent, "sequencing")
    const writer = new SlotWriter({ store, entropy: cluster, tail: this.followed.tail })
    const reserve = writer.reserve.bind(writer)
    writer.reserve = (...args) => {
      if (cluster.scenario.hasMeasuredCommits && !this.hasOtherCommands) agent.thread.chargeInstead(0)
      this.hasOtherCommands = false
      return reserve(...args)
    }
    const { flush } = cluster.scenario.periods
    const indexFlusher = flush === undefined ? {} : { maxMs: flush * 1_000 }
    const { retentionCheckMs } = cluster.settings
    const layer = SequencedLog.layer({ indexFlusher, retentionCheckMs, formatUpgradeDelayMs: 0 }).pipe(
      Layer.provide(Layer.succeed(Followed.FollowedLog, { ...this.followed, store, writer })),
      Layer.provide(Layer.succeed(LogPeers, this.peersOf(agent)))
    )
    const takeOver = Effect.gen({ self: this }, function* () {
      const view = yield* SequencedLog.SequencerView
      while (!view.isActing()) yield* Effect.sleep(logLimits.failoverCheckSoonMs)
      const context = yield* Effect.context<SequencedLog.LogServer>()
      this.acting = { agent, run: Effect.runForkWith(context), server: Context.get(context, SequencedLog.LogServer) }
      for (const pending of this.pending) this.deliver(pending)
      return yield* Effect.never
    })
    agent.thread.fork("sequencing", Effect.provide(takeOver, layer))
  }

  /** Submits a command, and calls `done` on the agent's thread. Without a result, the sequencer has rejected it. */
  submit<C extends SentCommand>(agent: Agent, activity: Activity, command: C, done: (result?: ResultOf<C>) => void) {
    const { thread } = agent
    thread.run(activity, () => {
      const onReply = (reply: SubmitReply): void =>
        thread.run(activity, () => done(reply.kind === "result" ? decodeResult(command, reply.result) : undefined))
      const pending = { agent, command, bytes: encodeCommand(command), onReply }
      this.pending.add(pending)
      thread.send(() => this.deliver(pending))
    })
  }

  /** Returns the log as the agent's background tasks use it. */
  logOf(agent: Agent): CommitLog["Service"] {
    const { logClock } = this.followed
    const store = this.cluster.database.storeOf(agent, "leading")
    const barrier = Effect.mapError(Effect.asVoid(store.tail(0)), (error) => unavailable("definite", error))
    const listeners = new Set<(applied: AppliedEntry) => void>()
    this.listeners.set(agent, listeners)
    return CommitLog.of({
      state: this.state,
      submit: (command) =>
        Effect.callback((resume) =>
          this.submit(agent, "leading", command as SentCommand, (result) =>
            resume(
              result === undefined ? Effect.fail(unavailable("definite", "refused")) : Effect.succeed(result as never)
            )
          )
        ),
      barrier,
      ownBarrier: barrier,
      lease: { isValid: () => true, renew: barrier },
      nowMs: () => logClock.nowMs(),
      databaseMs: () => logClock.databaseMs(),
      steadyMs: () => logClock.steadyMs(),
      onApplied: (listener) => (listeners.add(listener), () => void listeners.delete(listener))
    })
  }

  private deliver(pending: Pending): void {
    const { acting } = this
    const { agent, command, bytes } = pending
    if (acting === undefined || !agent.thread.isAlive) return
    const { world, counters, scenario } = this.cluster
    const { thread } = acting.agent
    const oneWayMs = roundTripMs(agent.region, acting.agent.region) / 2
    const respond = (reply: SubmitReply): void => {
      this.pending.delete(pending)
      world.after(oneWayMs, undefined, () => pending.onReply(reply))
    }
    const stream = { region: agent.region, isRefused: false, waiting: 0, onClose: () => () => {} }
    const submitted = acting.server.submit({ command: bytes, epoch: 0 }, stream)
    counters.logPeerBytes += bytes.length
    const receive = (): void => {
      if (scenario.hasMeasuredCommits && command.kind === "commit-segment") {
        thread.chargeInstead(0)
      } else {
        this.hasOtherCommands = true
        thread.work("sequencing", costOf(MESSAGE_COST, bytes.length, 2, 0))
      }
      acting.run(Effect.map(submitted, (reply) => thread.send(() => respond(reply))))
    }
    world.after(oneWayMs, undefined, () => thread.run("sequencing", receive))
  }

  /** Charges all other agents for each row that the sequencer applies. */
  private shareAppliedRows(): void {
    const { tail } = this.followed
    const { world, machine, scenario } = this.cluster
    const applyRows = tail.applyRows.bind(tail)
    let entries: Array<AppliedEntry> = []
    tail.onApplied((applied) => void entries.push(applied))
    tail.applyRows = (rows) => {
      const startMs = machine.cpuMs()
      applyRows(rows)
      const [applied, sequencer] = [entries, this.acting?.agent]
      entries = []
      if (applied.length === 0) return
      const ownMs = machine.cpuMs() - startMs + costOf(MESSAGE_COST, rows.at(-1)!.entry.length, 1, 0)
      const effects = applied.flatMap((entry) => entry.effects).filter(({ kind }) => kind !== "time-passed")
      const segments = scenario.hasMeasuredCommits
        ? effects.filter((effect) => effect.kind === "segment-committed")
        : []
      const measuredMs = (role: keyof typeof COMMIT_COSTS): number =>
        sumOf(segments, (segment) => commitMsOf(COMMIT_COSTS[role], segment, scenario.partitions))
      const hasOnlySegments = segments.length > 0 && segments.length === effects.length
      if (hasOnlySegments) sequencer?.thread.chargeInstead(0)
      const charge = (): void => sequencer?.thread.chargeInstead(measuredMs("sequencer"))
      if (segments.length > 0) sequencer?.thread.run("sequencing", charge)
      const costMs = measuredMs("follower") + (hasOnlySegments ? 0 : ownMs)
      world.after(0, undefined, () => {
        for (const agent of this.cluster.members) {
          agent.thread.work("applying", agent === sequencer ? 0 : costMs, () => this.notify(agent, applied))
        }
      })
    }
  }

  private notify(agent: Agent, entries: ReadonlyArray<AppliedEntry>): void {
    const listeners = this.listeners.get(agent)
    if (listeners === undefined) return
    agent.thread.run("leading", () => entries.forEach((applied) => listeners.forEach((listener) => listener(applied))))
  }

  /** Runs a task of the index flusher on another agent of the sequencer's region. */
  private delegate(self: Agent, { nodeId }: LogMember, request: TaskRequest): Effect.Effect<TaskReply> {
    const other = this.cluster.agents[nodeId]!
    return Effect.callback((resume) => {
      const respond = (reply: TaskReply): void => self.thread.run("sequencing", () => resume(Effect.succeed(reply)))
      const performed = Effect.map(this.taskServers.get(other)!.perform(request), respond)
      self.thread.send(() => other.thread.fork("indexing", performed))
    })
  }

  private peersOf(self: Agent): LogPeers["Service"] {
    const { cluster, state } = this
    return {
      self,
      members: () => cluster.members,
      allAgents: () => cluster.members,
      homeRegion: REGIONS[0],
      membersRequestedAtMs: () => EPOCH_MS + cluster.world.nowMs,
      memberUntilMs: () => Infinity,
      isFenced: () => false,
      openStream: () => Effect.never,
      delegate: (member, request) => this.delegate(self, member, request),
      ping: () =>
        Effect.sync(() => {
          const { epoch, seq: tailSeq, nonce: tailNonce } = state
          return { epoch, tailSeq, tailNonce, isActing: false, formatLevel: FORMAT_LEVEL }
        }),
      sendUpdate: (_member, { rows, relayTo }) =>
        Effect.sync(() => {
          const bytes = rows.reduce((sum, { entry }) => sum + entry.length, 0)
          cluster.counters.logPeerBytes += bytes * (1 + relayTo.length)
          self.thread.work("sequencing", costOf(MESSAGE_COST, bytes, 1, 0))
        })
    }
  }
}
