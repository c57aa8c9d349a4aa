/**
 * Serves the group requests of a shard at any agent. The sequencer handles them itself, and other agents proxy them
 * to the sequencer.
 *
 * The sequencer is the coordinator as long as the database confirms its epoch. It checks the epoch every
 * `groupConfirmMs`. If it gets no confirmation for `groupCoordinatorDoubtMs`, for example because it was frozen or cut
 * off, all waiting requests get NOT_COORDINATOR. Once the epoch is confirmed again, the sequencer reloads the groups
 * and restarts their members' sessions.
 *
 * While there is no coordinator, a request waits briefly for the next one. If the coordinator is lost during a request,
 * the request is resent if that is safe, and otherwise the client gets NOT_COORDINATOR. An agent pings the coordinator
 * while it is waiting for responses to proxied requests.
 *
 * While no agent can write to the database, there is no coordinator, and outage-responses.ts keeps stable groups alive.
 */
import { Clock, Context, Effect, FiberSet, Latch, Layer, Result, type Scope } from "effect"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type LogMember } from "#core/log/log-peers.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { limits } from "#core/model/limits.ts"
import { uuidToText } from "#core/model/uuid.ts"
import { Entropy } from "#core/ports/entropy.ts"
import {
  decodeRequestBody,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  LENGTH_PREFIX_BYTES
} from "#core/protocol/frame.ts"
import { type Encoded } from "#core/protocol/message-codec.ts"
import { isServed, type Registry, makeRegistry } from "#core/protocol/registry.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { ActingCoordinator, type ActingParts } from "./acting-coordinator.ts"
import { type Settings } from "#core/config/settings.ts"
import { type CoordinatorPeerError, CoordinatorPeers, type ProxiedRequest } from "./coordinator-peers.ts"
import { type GroupApi, type GroupClient } from "./group-api.ts"
import { coordinatorLimits } from "./limits.ts"
import { startOffsetExpiry } from "./offset-expiry.ts"
import { type Authorizer } from "#core/security/authorization/authorizer.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { makeOutageResponder, type OutageResponder } from "./outage-responses.ts"

interface GroupCoordinatorOptions {
  readonly settings: Settings
  /** The APIs that other agents may proxy. */
  readonly apis: ReadonlyArray<GroupApi>
  readonly authorizer?: Authorizer | undefined
}

type Requirements = CommitLog | SequencerView | CoordinatorPeers | Entropy | Metrics

export interface CoordinatedGroup {
  readonly groupId: string
  readonly state: string
  readonly members: { readonly size: number }
}

export class GroupCoordinator extends Context.Service<
  GroupCoordinator,
  {
    /**
     * Submits a request synchronously, and returns an effect that waits for the response. It calls `park` once the
     * request's bytes are no longer needed, unless the response is ready by then.
     */
    readonly submit: <A extends Api>(
      groupApi: GroupApi<A>,
      request: RequestOf<A>,
      client: GroupClient,
      park: () => void
    ) => Effect.Effect<ResponseInput<A>>
    /**
     * Handles a request that another agent has proxied. If this agent is not the coordinator, it does nothing and
     * returns undefined.
     */
    readonly proxied: (proxied: ProxiedRequest, park: () => void) => Effect.Effect<Buffer | undefined>
    /**
     * Returns all groups, or undefined if this agent is not the coordinator. The result is not a snapshot, so read it
     * before yielding to the event loop.
     */
    readonly groups: () => Iterable<CoordinatedGroup> | undefined
    /** Returns the coordinator's node id, or undefined if the coordinator is not a member of the cluster. */
    readonly nodeId: () => number | undefined
  }
>()("meridian/core/coordinator/GroupCoordinator") {
  static readonly layer = (options: GroupCoordinatorOptions): Layer.Layer<GroupCoordinator, never, Requirements> =>
    Layer.effect(GroupCoordinator, make(options))
}

interface State extends ActingParts {
  readonly byKey: ReadonlyMap<number, GroupApi>
  readonly registry: Registry
  readonly view: SequencerView["Service"]
  readonly peers: CoordinatorPeers["Service"]
  readonly outage: DatabaseOutage
  readonly respondDuringOutage: OutageResponder
  /** A latch that opens when the coordinator may have changed, or has become ready. */
  readonly changed: Latch.Latch
  acting: ActingCoordinator | undefined
  /** Whether `acting` has loaded all groups. */
  isLoaded: boolean
  /** The number of requests that are waiting for a response, including proxied ones. */
  waiting: number
  /** The agent that requests are proxied to, and its epoch. */
  proxiedTo: { readonly member: LogMember; readonly epoch: number } | undefined
  /** The number of proxied requests that have no response yet. */
  proxiedInFlight: number
  /** A latch that is open while any proxied request has no response yet. */
  readonly passing: Latch.Latch
}

export const make = Effect.fnUntraced(function* (
  options: GroupCoordinatorOptions
): Effect.fn.Return<GroupCoordinator["Service"], never, Requirements | Scope.Scope> {
  const entropy = yield* Entropy
  const fork = yield* FiberSet.makeRuntime<never, void>()
  const [log, outage] = [yield* CommitLog, yield* DatabaseOutage]
  const state: State = {
    ...options,
    byKey: new Map(options.apis.map((groupApi) => [groupApi.api.key, groupApi])),
    registry: makeRegistry(options.apis.map(({ api }) => api)),
    log,
    outage,
    respondDuringOutage: makeOutageResponder(outage, log.state, options.settings),
    view: yield* SequencerView,
    peers: yield* CoordinatorPeers,
    clock: yield* Clock.Clock,
    counters: { rebalances: 0, offsetsCommitted: 0, offsetsExpired: 0 },
    freshId: () => uuidToText(entropy.uuid()),
    fork: (effect) => void fork(effect),
    changed: Latch.makeUnsafe(),
    acting: undefined,
    isLoaded: false,
    waiting: 0,
    proxiedTo: undefined,
    proxiedInFlight: 0,
    passing: Latch.makeUnsafe()
  }
  const stopListening = state.view.onChange(() => changed(state))
  const stopPuttingOff = state.view.postponeMovesWhile(() => state.acting?.isRebalancing === true)
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      stopListening()
      stopPuttingOff()
      state.acting?.end()
    })
  )
  yield* observe(state)
  yield* Effect.forkScoped(coordinate(state))
  yield* startBackgroundTask({ work: watchPeer(state), pauseMs: 0 })
  return GroupCoordinator.of({
    submit: (groupApi, request, client, park) => submit(state, { groupApi, request, client, park }),
    groups: () => actingNow(state)?.groups.all(),
    nodeId: () => memberOf(state)?.nodeId,
    proxied: (proxied, park) => {
      const acting = actingNow(state)
      if (acting === undefined || acting.epoch < proxied.epoch || !isKnown(state, proxied)) {
        return Effect.succeed(undefined)
      }
      const response = handleFrame(state, acting, proxied)
      park()
      return response
    }
  })
})

/**
 * Whether this agent supports the request's API and version. During an upgrade, newer agents may proxy requests that
 * this agent does not know.
 */
const isKnown = ({ byKey }: State, { request }: ProxiedRequest): boolean => {
  const api = request.length < 4 ? undefined : byKey.get(request.readInt16BE(0))?.api
  return api !== undefined && isServed(api, request.readInt16BE(2))
}

/** Handles an encoded request, and returns the encoded response. It starts synchronously. */
const handleFrame = (
  { byKey, registry }: State,
  acting: ActingCoordinator,
  { request, clientHost, principal, seenSeq, origin }: ProxiedRequest
): Effect.Effect<Buffer> => {
  const header = decodeRequestHeader(request, registry)
  const { apiVersion, clientId } = header
  const { api, handle, refusalOf } = byKey.get(header.apiKey)!
  const client = { apiVersion, clientId: clientId ?? "", clientHost, principal, seenSeq, origin }
  const body = decodeRequestBody(api, header, request) as never
  return framed(api, apiVersion, refusalOf(body, apiVersion), () => handle(body, acting, client))
}

/**
 * Encodes the response. This is a separate function so that the waiting closure does not capture the request's bytes.
 */
const framed = (
  api: Api,
  apiVersion: number,
  refuse: (errorCode: number) => unknown,
  begin: () => Effect.Effect<unknown>
): Effect.Effect<Buffer> => {
  const encode = (responseBody: unknown) =>
    encodeResponse({ api, version: apiVersion, correlationId: 0, body: responseBody as never })
  // An unhandled defect would close the peer connection, which carries the requests of all clients of the proxying
  // agent.
  const recover = (defect: unknown) =>
    Effect.as(
      logEvent("group.request_internal_error", { apiKey: api.key, apiVersion, error: String(defect) }),
      frameOf(encode(refuse(errorCodes.COORDINATOR_NOT_AVAILABLE)))
    )
  const finish = (responseBody: unknown) => {
    const encoded = encode(responseBody)
    // An oversized frame would also close the peer connection.
    const isTooLong = encoded.byteLength > coordinatorLimits.groupResponseBytesMax
    return frameOf(isTooLong ? encode(refuse(errorCodes.MESSAGE_TOO_LARGE)) : encoded)
  }
  try {
    return Effect.catchDefect(Effect.map(begin(), finish), recover)
  } catch (defect) {
    return recover(defect)
  }
}

/** Returns the frame without its length prefix. */
const frameOf = ({ chunks }: Encoded): Buffer =>
  (chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)).subarray(LENGTH_PREFIX_BYTES)

/** Returns the sequencer, if it is a member of the cluster. */
const memberOf = ({ view, peers }: State): LogMember | undefined => {
  const holder = view.holder()
  return holder && peers.members().find(({ name, session }) => name === holder.name && session === holder.session)
}

/** Returns this agent's coordinator if it is ready to handle requests. */
const actingNow = (state: State): ActingCoordinator | undefined => {
  const { acting, isLoaded } = state
  return acting !== undefined && !acting.isOver && isLoaded && acting.isCurrent ? acting : undefined
}

/** Called when the epoch changes, or when this agent becomes the sequencer. */
const changed = (state: State): void => {
  const { acting, view, proxiedTo, peers } = state
  if (acting !== undefined && (!view.isActing() || view.epoch() !== acting.epoch)) acting.end()
  if (proxiedTo !== undefined && proxiedTo.epoch !== view.epoch()) {
    state.proxiedTo = undefined
    peers.dismiss(proxiedTo.member)
  }
  state.changed.openUnsafe()
}

// --- while this agent is the sequencer -----------------------------------------------------------------------------

const coordinate = Effect.fnUntraced(function* (state: State) {
  const { view, changed: signal } = state
  while (true) {
    signal.closeUnsafe()
    if (!view.isActing()) {
      yield* signal.await
      continue
    }
    const confirmedAtMs = (yield* isUpToDate(state)) ? yield* confirm(state) : undefined
    if (confirmedAtMs === undefined) yield* Effect.sleep(coordinatorLimits.groupConfirmMs)
    else yield* Effect.catchDefect(Effect.scoped(coordinateEpoch(state, confirmedAtMs)), startAgain)
  }
})

/**
 * Restarts after a defect. Only the sequencer can coordinate, so giving up would leave the groups without a
 * coordinator.
 */
const startAgain = (defect: unknown): Effect.Effect<void> =>
  Effect.andThen(
    logEvent("group.coordinator_internal_error", { error: String(defect) }),
    Effect.sleep(coordinatorLimits.groupConfirmMs)
  )

/**
 * Whether the log state contains all group changes. If the coordinator restarts within the same epoch, commands from
 * before the restart may still be in flight. Group commands are applied in order, so this function submits an empty
 * command: once that has its result, the earlier commands have theirs.
 */
const isUpToDate = ({ acting, log, view }: State): Effect.Effect<boolean> => {
  const epoch = view.epoch()
  if (acting?.epoch !== epoch) return Effect.succeed(true)
  const nothing = { kind: "remove-offsets", epoch, groupId: "", offsets: [], committedByMs: 0 } as const
  return Effect.match(log.submit(nothing), {
    onFailure: () => false,
    onSuccess: ({ result }) => result === "removed"
  })
}

/**
 * Confirms this agent's epoch with the database. Returns the time at which the query was sent, or undefined if the
 * epoch was not confirmed. A read proves nothing while writes are stalled, because it may come from a replaced primary.
 * The result is then the time at which the writes stalled.
 */
const confirm = Effect.fnUntraced(function* (state: State) {
  const { log, view, clock, outage } = state
  const requestedAtMs = monotonicMsOf(clock)
  const isReached = yield* Effect.isSuccess(Effect.timeout(log.barrier, coordinatorLimits.groupCoordinatorDoubtMs))
  const { stalledMs } = outage.report()
  const isStalled = outage.isConfirmed() || stalledMs >= coordinatorLimits.groupCoordinatorDoubtMs
  if (!isReached || !view.isActing() || isStalled) return undefined
  return Math.min(requestedAtMs, monotonicMsOf(clock) - stalledMs)
})

const coordinateEpoch = Effect.fnUntraced(function* (state: State, confirmedAtMs: number) {
  const { log, view, changed: signal } = state
  const acting = new ActingCoordinator(state, view.epoch(), confirmedAtMs)
  state.acting = acting
  state.isLoaded = false
  const stopListening = log.onApplied(acting.applied)
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      stopListening()
      acting.end()
    })
  )
  yield* acting.load
  if (acting.isOver) return
  state.isLoaded = true
  signal.openUnsafe()
  const { groups } = acting
  yield* logEvent("group.coordinator_started", { epoch: acting.epoch, groups: groups.size })
  yield* Effect.forkScoped(acting.wakeGroups)
  yield* startOffsetExpiry(acting)
  // During an outage, heartbeats no longer reach this coordinator, so it would expire members that are alive.
  yield* Effect.raceFirst(keepConfirming(state, acting), state.outage.confirmed)
  if (!acting.isOver) yield* logEvent("group.coordinator_resigned")
})

const keepConfirming = Effect.fnUntraced(function* (state: State, acting: ActingCoordinator) {
  while (!acting.isOver) {
    yield* Effect.sleep(coordinatorLimits.groupConfirmMs)
    if (!acting.isCurrent) break
    const requestedAtMs = yield* confirm(state)
    if (requestedAtMs === undefined) continue
    acting.confirmedAtMs = requestedAtMs
    if (acting.isCurrent) acting.shareMembers.removeSilent()
  }
})

// --- requests of clients -------------------------------------------------------------------------------------------

interface GroupCall<A extends Api> {
  readonly groupApi: GroupApi<A>
  readonly request: RequestOf<A>
  readonly client: GroupClient
  readonly park: () => void
}

/** Stops waiting for the coordinator when an outage starts, because the next heartbeat may be queued behind this request. */
const submit = <A extends Api>(state: State, call: GroupCall<A>): Effect.Effect<ResponseInput<A>> => {
  if (call.groupApi.duringOutage === undefined) return send(state, call)
  const { outage, respondDuringOutage } = state
  const fallback = () => respondDuringOutage(call.groupApi, call.request)
  const immediate = outage.isConfirmed() ? fallback() : undefined
  if (immediate !== undefined) return Effect.succeed(immediate)
  const onOutage = Effect.flatMap(outage.confirmed, () => {
    const response = fallback()
    return response === undefined ? Effect.never : Effect.succeed(response)
  })
  return Effect.raceFirst(send(state, call, fallback), onOutage)
}

/** `fallback` may replace the error for a request that reaches no coordinator. */
const send = <A extends Api>(
  state: State,
  { groupApi, request, client, park }: GroupCall<A>,
  fallback?: () => ResponseInput<A> | undefined
): Effect.Effect<ResponseInput<A>> => {
  const refuse = groupApi.refusalOf(request, client.apiVersion)
  if (state.waiting >= coordinatorLimits.groupRequestsWaiting)
    return Effect.succeed(refuse(errorCodes.COORDINATOR_NOT_AVAILABLE))
  const acting = actingNow(state)
  if (acting !== undefined) {
    const response = groupApi.handle(request, acting, client)
    park()
    return counted(state, response)
  }
  const { api, isRepeatable } = groupApi
  const { apiVersion: version, clientId, clientHost, principal, seenSeq, origin } = client
  const frame = frameOf(encodeRequest({ api, version, correlationId: 0, clientId, body: request as never }))
  park()
  if (frame.length > limits.groupRequestBytesMax) return Effect.succeed(refuse(errorCodes.INVALID_REQUEST))
  const proxied = { request: frame, clientHost, principal, seenSeq, origin }
  const responseBody = Effect.map(routeWithRetries(state, proxied, isRepeatable), (response) =>
    typeof response === "number"
      ? (fallback?.() ?? refuse(response))
      : (decodeResponse({ api, version, frame: response }).body as ResponseInput<A>)
  )
  return counted(state, responseBody)
}

/** Counts a request in `state.waiting` until it has its response. */
const counted = <A>(state: State, response: Effect.Effect<A>): Effect.Effect<A> => {
  state.waiting += 1
  const done = Effect.sync(() => void (state.waiting -= 1))
  return Effect.ensuring(response, done)
}

/** Sends a request that has its own buffer to the coordinator, with retries. Returns the response frame or an error code. */
const routeWithRetries = Effect.fnUntraced(function* (
  state: State,
  request: Omit<ProxiedRequest, "epoch">,
  isRepeatable: boolean
) {
  const { clock, view } = state
  const startedAtMs = monotonicMsOf(clock)
  while (true) {
    const epoch = view.epoch()
    const attempted = yield* Effect.result(routeOnce(state, { ...request, epoch }))
    if (Result.isSuccess(attempted) && attempted.success !== undefined) return attempted.success
    const isInDoubt = Result.isFailure(attempted) && attempted.failure.outcome === "indefinite"
    if (isInDoubt && !isRepeatable) return errorCodes.NOT_COORDINATOR
    const leftMs = startedAtMs + coordinatorWaitMs(state) - monotonicMsOf(clock)
    if (leftMs <= 0) return errorCodes.COORDINATOR_NOT_AVAILABLE
    state.changed.closeUnsafe()
    if (view.epoch() !== epoch || actingNow(state) !== undefined) continue
    // Poll as well as waiting for the latch, because a change in the cluster's membership does not open the latch.
    yield* Effect.raceFirst(
      state.changed.await,
      Effect.sleep(Math.min(leftMs, coordinatorLimits.groupCoordinatorCheckMs))
    )
  }
})

const coordinatorWaitMs = ({ outage }: State): number =>
  outage.report().stalledMs >= coordinatorLimits.groupStalledMs && !outage.isConfirmed()
    ? coordinatorLimits.groupCoordinatorWaitStalledMs
    : coordinatorLimits.groupCoordinatorWaitMs

/** Makes one attempt to reach the coordinator. If no coordinator is known, it sends nothing and returns undefined. */
const routeOnce = (state: State, proxied: ProxiedRequest): Effect.Effect<Buffer | undefined, CoordinatorPeerError> => {
  const { peers } = state
  const acting = actingNow(state)
  if (acting !== undefined) return handleFrame(state, acting, proxied)
  const member = memberOf(state)
  if (member === undefined || member.session === peers.self.session) return Effect.succeed(undefined)
  state.proxiedTo = { member, epoch: proxied.epoch }
  state.proxiedInFlight += 1
  state.passing.openUnsafe()
  return Effect.ensuring(
    peers.proxy(member, proxied),
    Effect.sync(() => void (state.proxiedInFlight -= 1))
  )
}

/** Pings the coordinator while proxied requests are outstanding, so that they fail if it is down. */
const watchPeer = Effect.fnUntraced(function* (state: State) {
  if (state.proxiedInFlight === 0) state.passing.closeUnsafe()
  yield* state.passing.await
  yield* Effect.sleep(coordinatorLimits.groupPeerRequestMs)
  const { proxiedTo } = state
  if (proxiedTo !== undefined) yield* Effect.ignore(state.peers.check(proxiedTo.member))
})

const observe = Effect.fnUntraced(function* (state: State) {
  const metrics = yield* Metrics
  const { counters } = state
  yield* metrics.observe("meridian_groups", () => countStates(state.acting))
  yield* metrics.observe("meridian_group_members", () => [{ value: state.acting?.groups.used.members ?? 0 }])
  yield* metrics.observe("meridian_group_requests_waiting", () => [{ value: state.waiting }])
  yield* metrics.observe("meridian_group_rebalances", () => [{ value: counters.rebalances }])
  yield* metrics.observe("meridian_offsets_committed", () => [{ value: counters.offsetsCommitted }])
  yield* metrics.observe("meridian_offsets_expired", () => [{ value: counters.offsetsExpired }])
})

const countStates = (acting: ActingCoordinator | undefined) => {
  const counts = new Map<string, number>(GROUP_STATES.map((state) => [state, 0]))
  for (const { state } of acting?.groups.all() ?? []) counts.set(state, (counts.get(state) ?? 0) + 1)
  return Array.from(counts, ([state, value]) => ({ value, attributes: { state } }))
}

const GROUP_STATES = ["Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "Stable"]
