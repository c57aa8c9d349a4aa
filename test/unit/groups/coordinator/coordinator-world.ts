/**
 * Agents that each have a coordinator, on one in-memory log and a test clock. The test decides which agent is the
 * sequencer, how the database behaves, and which agents are reachable.
 */
import { Effect, Latch, Layer, type Scope } from "effect"
import { groupApis } from "#core/agent/kafka-dispatcher.ts"
import { joinGroupApi } from "#core/agent/handlers/11-join-group.ts"
import { heartbeatApi } from "#core/agent/handlers/12-heartbeat.ts"
import { syncGroupApi } from "#core/agent/handlers/14-sync-group.ts"
import { consumerGroupHeartbeatApi } from "#core/agent/handlers/68-consumer-group-heartbeat.ts"
import { defaultSettings, type Settings } from "#core/config/settings.ts"
import { CoordinatorPeerError, CoordinatorPeers } from "#core/groups/coordinator/coordinator-peers.ts"
import { type GroupApi } from "#core/groups/coordinator/group-api.ts"
import { type GroupCoordinator, make } from "#core/groups/coordinator/group-coordinator.ts"
import { type ResultOf, type Command } from "#core/log/format/command.ts"
import { CommitLog, unavailable } from "#core/log/commit-log.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { applyRow, createLogState, type AppliedEntry } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { type LogMember } from "#core/log/log-peers.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type Api, type RequestInput, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { unpublishedMetrics } from "../../../fakes/stand-in-layers.ts"
import { createTopicOf, genesisAt, NOW_MS, rowAfter } from "../../log/log-builders.ts"

export const TOPIC_NAME = "t"

export interface WorldAgent {
  readonly member: LogMember
  readonly coordinator: GroupCoordinator["Service"]
  /** If false, requests that are proxied to this agent hang until it is dismissed, and then fail. */
  isReached: boolean
}

export class CoordinatorWorld {
  readonly state = createLogState(0)
  nowMs = NOW_MS
  /** Whether the database's clock has been steady for long enough to be trusted. */
  isTimeSteady = true
  /** If false, all appends and barriers fail. */
  isDatabaseThere = true
  /** How long a barrier takes to read the end of the log. */
  barrierMs = 0
  /** If true, the log treats every command as invalid, and `submit` dies. */
  isUnsound = false
  /** While this latch is closed, appends wait in order. */
  readonly appends = Latch.makeUnsafe(true)
  readonly agents: Array<WorldAgent> = []
  /** Each coordinator's check of whether a sequencer handover should be postponed, by session. */
  readonly busy = new Map<string, () => boolean>()
  readonly #changed = new Set<() => void>()
  readonly #applied = new Set<(applied: AppliedEntry) => void>()
  readonly #settings: Settings
  /** The callbacks that fail the requests in flight to each agent, by session. */
  readonly #proxied = new Map<string, Set<() => void>>()
  #ids = 0

  constructor(settings: Partial<Settings> = {}) {
    this.#settings = { ...defaultSettings, groupInitialRebalanceDelayMs: 100, ...settings }
    this.#append(genesisAt(), true)
    this.#decide(createTopicOf(TOPIC_NAME))
  }

  /** Starts a new epoch, with the agent at `index` as the sequencer. */
  sequence(index: number): void {
    const { name, session, region } = this.agents[index]!.member
    this.#append([{ kind: "epoch-begun", holder: { name, session, region } }], true, this.state.epoch + 1)
    for (const listener of this.#changed) listener()
  }

  readonly add = Effect.fnUntraced(function* (
    this: CoordinatorWorld
  ): Effect.fn.Return<WorldAgent, never, Scope.Scope> {
    const nodeId = this.agents.length + 1
    const member = { name: `a${nodeId}`, session: String(nodeId).repeat(32), nodeId, region: "r" }
    const coordinator = yield* make({ settings: this.#settings, apis: groupApis }).pipe(
      Effect.provide(
        Layer.mergeAll(
          Layer.succeed(CommitLog, this.log()),
          Layer.succeed(SequencerView, this.#viewOf(member)),
          Layer.succeed(CoordinatorPeers, this.#peersOf(member)),
          Layer.succeed(Entropy, Entropy.of({ uuid: () => String(++this.#ids).padStart(32, "0") })),
          unpublishedMetrics
        )
      )
    )
    const agent = { member, coordinator, isReached: true }
    this.agents.push(agent)
    return agent
  })

  #append(effects: ReadonlyArray<LogEffect>, isKept = false, epoch = this.state.epoch): void {
    const applied = applyRow(this.state, rowAfter(this.state, effects, { isKept, epoch }))
    for (const listener of this.#applied) listener(applied)
  }

  #decide<C extends Command>(command: C): ResultOf<C> {
    const { results, effects } = decide(this.state, [command], { nowMs: this.nowMs })
    this.#append(effects)
    return results[0] as ResultOf<C>
  }

  log(): CommitLog["Service"] {
    const away = Effect.fail(unavailable("indefinite", new Error("the database is away")))
    return CommitLog.of({
      submit: (command) =>
        Effect.suspend(() =>
          this.isUnsound
            ? Effect.die(new Error("a command must fit into one entry"))
            : this.isDatabaseThere
              ? Effect.andThen(
                  this.appends.await,
                  Effect.sync(() => this.#decide(command))
                )
              : away
        ),
      state: this.state,
      barrier: Effect.suspend(() => (this.isDatabaseThere ? Effect.sleep(this.barrierMs) : away)),
      nowMs: () => this.nowMs,
      databaseMs: () => this.nowMs,
      steadyMs: () => (this.isTimeSteady ? this.nowMs : undefined),
      onApplied: (listener) => {
        this.#applied.add(listener)
        return () => void this.#applied.delete(listener)
      }
    })
  }

  #viewOf({ session }: LogMember): SequencerView["Service"] {
    return SequencerView.of({
      holder: () => this.state.holder,
      epoch: () => this.state.epoch,
      isActing: () => this.state.holder?.session === session,
      onChange: (listener) => {
        this.#changed.add(listener)
        return () => void this.#changed.delete(listener)
      },
      postponeMovesWhile: (isBusy) => {
        this.busy.set(session, isBusy)
        return () => void this.busy.delete(session)
      },
      waiting: () => 0,
      unresolved: () => 0
    })
  }

  #peersOf(self: LogMember): CoordinatorPeers["Service"] {
    const lost = (outcome: "definite" | "indefinite") =>
      new CoordinatorPeerError({ outcome, cause: new Error("the connection is lost") })
    return CoordinatorPeers.of({
      self,
      members: () => this.agents.map(({ member }) => member),
      proxy: (member, proxied) =>
        Effect.suspend(() => {
          const agent = this.#agentOf(member)
          const dismissed = Effect.callback<never, CoordinatorPeerError>((resume) => {
            const passes = this.#proxied.get(member.session) ?? new Set()
            this.#proxied.set(member.session, passes)
            const fail = () => resume(Effect.fail(lost("indefinite")))
            passes.add(fail)
            return Effect.sync(() => void passes.delete(fail))
          })
          return agent.isReached
            ? Effect.raceFirst(
                agent.coordinator.proxied(proxied, () => {}),
                dismissed
              )
            : dismissed
        }),
      check: (member) =>
        Effect.suspend(() => {
          if (this.#agentOf(member).isReached) return Effect.void
          this.#dismiss(member)
          return Effect.fail(lost("definite"))
        }),
      dismiss: (member) => this.#dismiss(member)
    })
  }

  #agentOf({ session }: LogMember): WorldAgent {
    return this.agents.find(({ member }) => member.session === session)!
  }

  #dismiss({ session }: LogMember): void {
    const passes = [...(this.#proxied.get(session) ?? [])]
    for (const fail of passes) fail()
  }
}

const client = (apiVersion: number) => ({ apiVersion, clientId: "c", clientHost: "/10.0.0.1", seenSeq: 0 })

export const ask = <A extends Api>(
  { coordinator }: WorldAgent,
  groupApi: GroupApi<A>,
  body: RequestInput<A>
): Effect.Effect<ResponseInput<A>> =>
  Effect.suspend(() => coordinator.submit(groupApi, body as RequestOf<A>, client(groupApi.api.versionMax), () => {}))

export interface Joined {
  readonly groupId: string
  readonly memberId: string
  readonly generationId: number
}

const protocols = [{ name: "range", metadata: Buffer.from("m") }]

export const join = (agent: WorldAgent, groupId: string, memberId = "") =>
  ask(agent, joinGroupApi, {
    groupId,
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 10_000,
    memberId,
    groupInstanceId: null,
    protocolType: "test",
    protocols,
    reason: null
  })

/**
 * Gets a member id, joins and syncs as the only member. The caller must advance the clock, because the join waits for
 * the initial rebalance delay.
 */
export const joinAlone = Effect.fnUntraced(function* (
  agent: WorldAgent,
  groupId: string,
  assignment = Buffer.from("all")
) {
  const { memberId: given } = yield* join(agent, groupId)
  const { memberId, generationId } = yield* join(agent, groupId, given)
  yield* ask(agent, syncGroupApi, {
    groupId,
    generationId: generationId!,
    memberId,
    groupInstanceId: null,
    protocolType: "test",
    protocolName: "range",
    assignments: [{ memberId, assignment }]
  })
  const joined: Joined = { groupId, memberId, generationId: generationId! }
  return joined
})

/** Sends a heartbeat of the consumer protocol (KIP-848). With epoch 0, the member joins. */
export const consumerBeat = (agent: WorldAgent, groupId: string, memberId: string, memberEpoch = 0) =>
  ask(agent, consumerGroupHeartbeatApi, {
    groupId,
    memberId,
    memberEpoch,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: 10_000,
    subscribedTopicNames: [TOPIC_NAME],
    subscribedTopicRegex: null,
    serverAssignor: null,
    topicPartitions: []
  })

export const beat = (agent: WorldAgent, joined: Joined): Effect.Effect<number> =>
  Effect.map(ask(agent, heartbeatApi, { ...joined, groupInstanceId: null }), ({ errorCode }) => errorCode)
