/**
 * Maintains this agent's membership in the database, and the list of live agents.
 *
 * Invariants:
 * - The list is never empty, because it always includes this agent. It is read from memory, and does not change while
 *   the database is unavailable.
 * - Only the database's clock decides which memberships have expired.
 * - An agent must stop if a later session has taken its name (`superseded`). That happens if the agent was frozen or
 *   cut off and did not renew its membership in time.
 *
 * The agent renews its membership at least three times per TTL, even while an earlier renewal hangs, so that one failed call
 * does not end the membership. After a database outage all memberships have expired. Agents that were listed before the
 * outage stay in the list until they have had time to renew.
 *
 * A fenced agent (fencing.ts) lets its membership expire, so that agents of any version send clients elsewhere. It
 * renews the membership when it is no longer fenced. In the meantime it may renew a lease for its region's pinned
 * topics (pinned-lease.ts). A stopping agent (leaving.ts) ends its membership permanently.
 *
 * The renewals also test whether the database commits (`writeOverdueMs`). A fenced agent therefore continues them after
 * its membership has expired, with a TTL of 0.
 */
import { Clock, Context, Deferred, Effect, Latch, Layer, type Scope, Semaphore } from "effect"
import { RisingEpoch } from "#core/model/leader-epoch.ts"
import { agentGroupOf, type AgentProfile, sessionWith } from "#core/model/agent-profile.ts"
import { Entropy } from "#core/ports/entropy.ts"
import {
  type AgentRecord,
  type AgentRegistration,
  type MetadataError,
  MetadataStore
} from "#core/ports/metadata-store.ts"
import { type ClientAddress, type Fenced, PeerDirectory } from "#core/ports/peer-directory.ts"
import { RENEWAL_STEP, WriteTimes } from "#core/produce/write-times.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs, monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { registerAgent, type NameTaken } from "./agent-name.ts"
import { type AdvertisedAddress, registerOwnAddress, registerAddress } from "./broker-ids.ts"
import { regionLimits } from "./limits.ts"
import { pinnedLeaseOf, splitRows } from "./pinned-lease.ts"

export interface MembershipOptions {
  /** This agent's registration, without the session, which this layer generates. */
  readonly agent: Omit<AgentRegistration, "session">
  /**
   * The agent's additional addresses, for clients in other regions and for clients that use other security protocols.
   */
  readonly addresses?: ReadonlyArray<AdvertisedAddress>
  readonly ttlMs: number
  readonly profile: AgentProfile
  /**
   * Makes all agents read the list at the same moments of their wall clocks. On CockroachDB, each read between two
   * renewals makes the later renewal wait for the earlier one, and reads that arrive together do so only once.
   */
  readonly alignsReads?: boolean
}

export class Membership extends Context.Service<
  Membership,
  {
    readonly self: AgentRecord
    /** The live agents of all regions as last read, including this one, by ascending node id. */
    readonly agents: () => ReadonlyArray<AgentRecord>
    /** Completes when another process has taken this agent's name. This process must then stop. */
    readonly superseded: Effect.Effect<void>
    /** A fenced agent does not renew its membership. See PeerDirectory for `silentRegions`. */
    readonly setFenced: (fenced: "no" | "agent" | "region", silentRegions?: ReadonlySet<string>) => void
    /** Sets the condition under which this agent serves its region's pinned topics while the region is fenced. */
    readonly servePinnedWhile: (canServePinned: () => boolean) => void
    /**
     * Reads the other agents of this agent's agent group from the database. If the database does not respond, it returns
     * the last known list.
     */
    readonly others: Effect.Effect<ReadonlyArray<AgentRecord>>
    /**
     * Ends the membership before the process exits. From then on, the metadata lists only other agents. Clients that
     * still connect are served until `refuseClients` is called.
     */
    readonly leave: Effect.Effect<void>
    readonly refuseClients: () => void
  }
>()("meridian/regions/Membership") {}

/**
 * Registers the agent, renews its membership, and deregisters it when the scope closes. It waits a limited time for the
 * database to respond and for the agent's name to become free.
 */
export const layer = (
  options: MembershipOptions
): Layer.Layer<Membership | PeerDirectory, MetadataError | NameTaken, MetadataStore | Entropy> =>
  Layer.effectContext(make(options))

export const make = Effect.fnUntraced(function* (
  options: MembershipOptions
): Effect.fn.Return<
  Context.Context<Membership | PeerDirectory>,
  MetadataError | NameTaken,
  MetadataStore | Entropy | Scope.Scope
> {
  const { ttlMs } = options
  const store = yield* MetadataStore
  const entropy = yield* Entropy
  const session = sessionWith(entropy.uuid(), options.profile)
  const registration: AgentRegistration = { ...options.agent, session }
  // The finalizer is added first, so that an interruption right after the registration also deregisters the agent.
  const left = { isDone: false }
  yield* Effect.addFinalizer(() => (left.isDone ? Effect.void : leave(store, registration, ttlMs)))
  const own = yield* registerOwnAddress(store, registration)
  const enteredAtMs = yield* monotonicMs
  const self: AgentRecord = { ...registration, nodeId: yield* registerAgent(store, registration, ttlMs) }
  const others = yield* Effect.forEach(options.addresses ?? [], (address) =>
    registerAddress(store, registration, address)
  )
  const addresses = own === undefined ? others : [own, ...others]
  const state: State = {
    self,
    store,
    ttlMs,
    fenced: "no",
    silentRegions: NO_REGIONS,
    stage: "member",
    left,
    memberUntilMs: enteredAtMs + ttlMs,
    writingSinceMs: undefined,
    agents: [self],
    canServePinned: () => false,
    pinnedOnly: [],
    leased: [],
    members: [self],
    askedAtMs: Number.NEGATIVE_INFINITY,
    listed: [],
    awaited: [],
    failing: new Set(),
    metBy: new Set(),
    meeting: Latch.makeUnsafe(),
    known: Latch.makeUnsafe()
  }
  const superseded = yield* Deferred.make<void>()
  // Read the list of agents now. Otherwise a restarted agent would list only itself during its first second.
  yield* refresh(state)
  yield* keepAlive(state, superseded, options).pipe(Effect.forkScoped)
  const membership = Membership.of({
    self,
    agents: () => state.agents,
    superseded: Deferred.await(superseded),
    setFenced: (fenced, silentRegions = NO_REGIONS) => {
      state.fenced = fenced
      state.silentRegions = silentRegions
    },
    servePinnedWhile: (canServePinned) => {
      state.canServePinned = canServePinned
    },
    ...departureOf(state)
  })
  const directory = yield* makeDirectory(state, addresses)
  return Context.add(Context.make(Membership, membership), PeerDirectory, directory)
})

export const startRisingEpoch = Clock.clockWith((clock) =>
  Effect.sync(() => new RisingEpoch(clock.currentTimeMillisUnsafe(), () => monotonicMsOf(clock)))
)

const NO_REGIONS: ReadonlySet<string> = new Set()

interface State {
  readonly self: AgentRecord
  readonly store: Store
  readonly ttlMs: number
  fenced: "no" | "agent" | "region"
  silentRegions: ReadonlySet<string>
  /**
   * `leaving`: the agent has ended its membership, but still serves clients that do not know that yet. `left`: the
   * agent refuses all clients.
   */
  stage: "member" | "leaving" | "left"
  /** Whether the agent has ended its membership, or has tried to. */
  readonly left: { isDone: boolean }
  /** The time at which the membership expires: one TTL after the start of the last successful renewal. */
  memberUntilMs: number
  /** The start of the first renewal since the last successful one. */
  writingSinceMs: number | undefined
  /** The agents of all regions by ascending node id, including this one. */
  agents: ReadonlyArray<AgentRecord>
  canServePinned: () => boolean
  /** The other agents of this agent's agent group that have a pinned lease instead of a membership. */
  pinnedOnly: ReadonlyArray<AgentRecord>
  /** The agents of all agent groups that have a pinned lease. */
  leased: ReadonlyArray<AgentRecord>
  /** The part of `agents` that is in the same agent group as this agent. */
  members: ReadonlyArray<AgentRecord>
  /** The time at which the current list of agents was requested from the database. */
  askedAtMs: number
  /** The list of agents as the database returned it. */
  listed: ReadonlyArray<AgentRecord>
  /**
   * The agents that were listed before a database outage and have not renewed their membership since. Each stays in the
   * list of agents until its `untilMs`.
   */
  awaited: ReadonlyArray<{ readonly agent: AgentRecord; readonly untilMs: number }>
  /**
   * The database calls whose last attempt failed. The agent logs an outage when the first call fails, and logs the end
   * of the outage when this set is empty again.
   */
  readonly failing: Set<"renew" | "agents">
  /** The sessions of the agents that list this agent in their clients' metadata. */
  metBy: Set<string>
  readonly meeting: Latch.Latch
  readonly known: Latch.Latch
}

type Store = MetadataStore["Service"]

/** Whether the metadata should list other agents instead of this one. */
const isAway = (state: State): boolean => fencedOf(state) !== "no"

const isPinnedOnly = ({ fenced, stage, canServePinned }: State): boolean =>
  fenced === "region" && stage === "member" && canServePinned()

/** A stopping agent still serves clients that connect, unless it was already fenced. */
const fencedOf = ({ fenced, stage }: State): Fenced => {
  if (stage === "member" || fenced === "region") return fenced
  return stage === "leaving" && fenced === "agent" ? fenced : stage
}

const withoutMembers = (leased: ReadonlyArray<AgentRecord>, members: ReadonlyArray<AgentRecord>): Array<AgentRecord> =>
  leased.filter(({ nodeId }) => !members.some((agent) => agent.nodeId === nodeId))

const makeDirectory = Effect.fnUntraced(function* (state: State, addresses: ReadonlyArray<ClientAddress>) {
  const clock = yield* Clock.Clock
  return PeerDirectory.of({
    self: state.self,
    addresses,
    risingEpoch: yield* startRisingEpoch,
    pinnedOnly: () => state.pinnedOnly,
    allAgents: () => [...state.agents, ...withoutMembers(state.leased, state.agents)],
    isPinnedOnly: () => isPinnedOnly(state),
    members: () => state.members,
    allMembers: () => state.agents,
    askedAtMs: () => state.askedAtMs,
    memberUntilMs: () => state.memberUntilMs,
    writeOverdueMs: () => writeOverdueMs(state, monotonicMsOf(clock)),
    met: (session) => {
      if (state.metBy.has(session)) return
      state.metBy.add(session)
      state.meeting.openUnsafe()
      noteKnown(state)
    },
    meeting: Effect.tap(state.meeting.await, () => Effect.sync(() => state.meeting.closeUnsafe())),
    knownToAll: Effect.suspend(() => {
      noteKnown(state)
      return state.known.await
    }),
    readMembers: Effect.asVoid(Effect.timeoutOption(refresh(state), regionLimits.meetingMs)),
    isFenced: () => isAway(state),
    fenced: () => fencedOf(state),
    silentRegions: () => state.silentRegions
  })
})

const departureOf = (state: State): Pick<Membership["Service"], "others" | "leave" | "refuseClients"> => ({
  others: Effect.map(Effect.timeoutOption(refresh(state), regionLimits.leaveQueryMs), () =>
    state.members.filter(({ name }) => name !== state.self.name)
  ),
  leave: Effect.suspend(() => {
    const row = isPinnedOnly(state) ? pinnedLeaseOf(state.self) : state.self
    state.stage = "leaving"
    state.left.isDone = true
    return leave(state.store, row, regionLimits.leaveQueryMs)
  }),
  refuseClients: () => {
    state.stage = "left"
  }
})

const noteKnown = ({ members, self, metBy, known }: State): void => {
  const isKnown = members.every(({ session }) => session === self.session || metBy.has(session))
  if (isKnown) known.openUnsafe()
  else known.closeUnsafe()
}

const leave = (store: Store, agent: AgentRegistration, timeoutMs: number): Effect.Effect<void> =>
  store.deregister(agent).pipe(
    // A timeout of the deregistration is harmless, because the membership expires after the TTL anyway.
    Effect.timeoutOption(timeoutMs),
    Effect.asVoid,
    Effect.catch((error) => logEvent("agent.deregistration_failed", { why: error.message }))
  )

const keepAlive = Effect.fnUntraced(function* (
  state: State,
  superseded: Deferred.Deferred<void>,
  { alignsReads = false }: MembershipOptions
) {
  const { self, store, ttlMs } = state
  const [clock, intervalMs] = [yield* Clock.Clock, intervalMsOf(ttlMs)]
  const taken = yield* Deferred.make<void>()
  // Allow at most two renewals at a time, so that one can proceed while another hangs. Each renewal may hold a database
  // connection long after its timeout.
  const renewals = yield* Semaphore.make(2)
  const renewal = renew(state).pipe(
    Effect.flatMap((response) =>
      response === "superseded" && state.stage === "member" ? Deferred.succeed(taken, undefined) : Effect.void
    ),
    renewals.withPermitsIfAvailable(1)
  )
  // A failure needs no report of its own, because `refresh` reports that the database is unavailable.
  const writeWhileFenced = (write: Effect.Effect<unknown, MetadataError>) =>
    timedWrite(state, write).pipe(Effect.timeoutOption(ttlMs), Effect.ignore, renewals.withPermitsIfAvailable(1))
  const renewalUnlessFenced = Effect.flatMap(monotonicMs, (nowMs): Effect.Effect<unknown> => {
    if (!isAway(state)) return renewal
    if (isPinnedOnly(state)) return writeWhileFenced(store.register(pinnedLeaseOf(state.self), ttlMs))
    const hasExpired = state.stage === "member" && nowMs >= state.memberUntilMs
    return hasExpired ? writeWhileFenced(store.renew(state.self, 0)) : Effect.void
  })
  yield* startBackgroundTask({
    work: Effect.forkChild(renewalUnlessFenced),
    pauseMs: Math.min(intervalMs, regionLimits.renewalIntervalMaxMs),
    pausesFirst: true
  })
  yield* startBackgroundTask({
    work: refresh(state),
    pauseMs: () => intervalMs - (alignsReads ? clock.currentTimeMillisUnsafe() % intervalMs : 0),
    pausesFirst: true
  })
  yield* Deferred.await(taken)
  yield* logEvent("agent.name_taken_over", { agent: self.name, nodeId: self.nodeId, session: self.session })
  yield* Deferred.succeed(superseded, undefined)
}, Effect.scoped)

/** Returns how often an agent reads the list of agents. It renews its membership at least as often. */
export const intervalMsOf = (ttlMs: number): number => Math.max(1, Math.floor(ttlMs / 3))

const timedWrite = Effect.fnUntraced(function* <A>(state: State, write: Effect.Effect<A, MetadataError>) {
  state.writingSinceMs ??= yield* monotonicMs
  const result = yield* write
  state.writingSinceMs = undefined
  return result
})

const writeOverdueMs = ({ writingSinceMs }: State, nowMs: number): number => nowMs - (writingSinceMs ?? nowMs)

const renew = Effect.fnUntraced(function* (state: State) {
  const { store, ttlMs } = state
  const askedAtMs = yield* monotonicMs
  const response = yield* Effect.result(Effect.timeoutOption(timedWrite(state, store.renew(state.self, ttlMs)), ttlMs))
  if (response._tag === "Failure") return yield* noteFailure(state, "renew", response.failure.message)
  if (response.success._tag === "None") return yield* noteFailure(state, "renew", "no response in time")
  yield* noteSuccess(state, "renew")
  const writeTimes = yield* WriteTimes
  writeTimes.add(RENEWAL_STEP, (yield* monotonicMs) - askedAtMs)
  if (response.success.value === "renewed") state.memberUntilMs = Math.max(state.memberUntilMs, askedAtMs + ttlMs)
  return response.success.value
})

const refresh = (state: State): Effect.Effect<void> =>
  Effect.flatMap(monotonicMs, (askedAtMs) =>
    state.store.agents.pipe(
      Effect.timeoutOption(state.ttlMs),
      Effect.flatMap((rows) =>
        rows._tag === "None"
          ? noteFailure(state, "agents", "no response in time")
          : noteRows(state, rows.value, askedAtMs)
      ),
      Effect.catch((error) => noteFailure(state, "agents", error.message))
    )
  )

const noteRows = (state: State, rows: ReadonlyArray<AgentRecord>, askedAtMs: number): Effect.Effect<void> => {
  // Several reads may be in flight, and an older one may finish last.
  if (askedAtMs < state.askedAtMs) return Effect.void
  const { members, leased } = splitRows(rows)
  awaitMissing(state, members, askedAtMs)
  state.askedAtMs = askedAtMs
  state.listed = members
  state.leased = leased
  const known = [...members, ...state.awaited.map(({ agent }) => agent)]
  const others = known.filter((agent) => agent.name !== state.self.name)
  const agents = [...others, state.self].toSorted((left, right) => left.nodeId - right.nodeId)
  const isInOwnGroup = (agent: AgentRecord): boolean => agentGroupOf(agent)?.name === agentGroupOf(state.self)?.name
  state.agents = updatedList(state.agents, agents)
  state.pinnedOnly = updatedList(state.pinnedOnly, withoutMembers(leased, agents).filter(isInOwnGroup))
  state.members = updatedList(state.members, state.agents.filter(isInOwnGroup))
  if (state.metBy.size > regionLimits.metMax) {
    state.metBy = new Set(agents.flatMap(({ session }) => (state.metBy.has(session) ? [session] : [])))
  }
  noteKnown(state)
  return noteSuccess(state, "agents")
}

/**
 * The first list of agents after a database outage is almost empty, because the other agents renew a moment later.
 * Missing agents therefore stay listed for one TTL. Further outages do not extend that time.
 *
 * A database may also serve reads while it commits nothing, for example while its disk is full. All memberships
 * then expire. The wait does not end while this agent's renewals are overdue and no other agent has renewed either.
 */
const awaitMissing = (state: State, listed: ReadonlyArray<AgentRecord>, askedAtMs: number): void => {
  const { ttlMs } = state
  // The other agents may have last renewed one interval before the previous list was read, so their memberships can
  // expire that much sooner than one TTL after that read.
  const isAfterOutage = askedAtMs - state.askedAtMs > ttlMs - intervalMsOf(ttlMs)
  const isOverdue = writeOverdueMs(state, askedAtMs) > intervalMsOf(ttlMs) / 2
  if (isOverdue && listed.length === 0)
    state.awaited = state.awaited.map(({ agent }) => ({ agent, untilMs: askedAtMs + intervalMsOf(ttlMs) + ttlMs }))
  const lost = isAfterOutage || isOverdue ? state.listed.map((agent) => ({ agent, untilMs: askedAtMs + ttlMs })) : []
  const names = new Set(listed.map(({ name }) => name))
  state.awaited = [...state.awaited, ...lost].filter(
    ({ agent, untilMs }) => askedAtMs < untilMs && !names.has(agent.name)
  )
}

const noteFailure = ({ failing }: State, call: "renew" | "agents", reason: string): Effect.Effect<void> => {
  const isLogged = failing.size > 0
  failing.add(call)
  if (isLogged) return Effect.void
  return logEvent("agent.list_unavailable", { why: reason })
}

const noteSuccess = ({ failing, agents }: State, call: "renew" | "agents"): Effect.Effect<void> => {
  if (!failing.delete(call) || failing.size > 0) return Effect.void
  return logEvent("agent.list_available", { agents: agents.length })
}

const COMPARED_FIELDS = ["nodeId", "session", "region", "zone", "host", "port", "peerHost", "peerPort"] as const

/** An unchanged list keeps its objects, so that values derived from it are not recomputed every second. */
const updatedList = (old: ReadonlyArray<AgentRecord>, read: ReadonlyArray<AgentRecord>): ReadonlyArray<AgentRecord> => {
  const isSame = (agent: AgentRecord, index: number) =>
    COMPARED_FIELDS.every((field) => agent[field] === read[index]![field])
  return old.length === read.length && old.every(isSame) ? old : read
}
