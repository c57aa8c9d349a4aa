/**
 * One client connection. It reads request frames and writes responses in order.
 *
 * Kafka processes the requests of a connection one at a time. Meridian does the same: it starts a request only when all
 * earlier ones have their response. There are two exceptions, which may run concurrently: produce requests, whose
 * batches `ProduceOrder` keeps in order, and requests between agents.
 *
 * Responses are sent in request order, except for unordered requests. Only agents send unordered requests. Those
 * requests can wait for minutes, and their responses are matched by correlation id.
 *
 * Memory is bounded. A frame is read only when it fits into the budget that all connections share, at most
 * `requestsInFlightMax` requests are held, and no new request starts while the peer is not reading its responses. On a
 * SASL listener, frames are small and read one at a time until the client has authenticated (sasl-session.ts).
 *
 * The connection knows nothing about APIs. `RequestDispatcher` runs the requests.
 */
import { type Effect, Exit, type Fiber } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type AcceptedTransport } from "#core/ports/network.ts"
import { ConnectionHistory } from "./connection-history.ts"
import { foreignProtocol, FRAME_BYTES_MIN, FrameReader } from "./frame-reader.ts"
import { serverLimits } from "./limits.ts"
import { type LoginBudget, type LoginShare } from "./login-budget.ts"
import {
  type Arrival,
  type ResponseFrame,
  type BeginLogin,
  type Hangup,
  type Login,
  type RequestTraits,
  type RequestDispatcher,
  type Hold,
  type RequestHandles,
  type ConnectionInfo
} from "./request.ts"
import { type RequestBudget, type RequestKind } from "./request-budget.ts"
import { ProduceOrder } from "./produce-order.ts"
import { releaseAll, releaseFrame, type Slot } from "./slot.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"

export interface ConnectionContext {
  readonly dispatcher: RequestDispatcher
  /** The principal from the client's certificate. The default is anonymous. */
  readonly principal?: string | undefined
  readonly requestBudget: RequestBudget
  /** The maximum frame size. It may change, so the connection reads this property again for each frame. */
  readonly frameBytesMax: number
  /** The number of requests that may be held before the socket is paused. */
  readonly requestsInFlightMax: number
  /** The number of unordered requests that may be held before the socket is paused. */
  readonly unorderedRequestsMax?: number
  readonly fork: (effect: Effect.Effect<ResponseFrame | Hangup>) => Fiber.Fiber<ResponseFrame | Hangup>
  /** Reads the monotonic clock. */
  readonly nowMs: () => number
  /** Calls the callback once after the delay. Returns a function that cancels it. */
  readonly after: (ms: number, callback: () => void) => () => void
  /**
   * Set only if the connection was queued in a burst of new connections. The function schedules the client's first
   * requests at a lower priority (`NewcomerTurns`).
   */
  readonly beginInTurn?: ((request: () => void) => void) | undefined
  /** Set on a SASL listener. */
  readonly beginLogin?: BeginLogin | undefined
  /** All SASL listeners of an agent share this budget. */
  readonly loginBudget?: LoginBudget
  /**
   * Called once when the connection gets its principal: at the start, or after authentication on a SASL listener. It
   * returns a function to call when the connection ends, or undefined to close the connection.
   */
  readonly admitPrincipal?: (principal: string) => (() => void) | undefined
  /** Called whenever the socket is paused because a limit is reached. */
  readonly onPaused: () => void
  /**
   * Called once when the connection ends. `orderly` means that the peer closed the connection or that it was idle.
   * `refused` means that it ended because of a fault that has already been logged.
   */
  readonly onEnd: (connection: Connection, reason: string, manner: "orderly" | "fault" | "refused") => void
}

const BARE_TOKEN: RequestTraits = { overlaps: false }

export class Connection {
  readonly info: ConnectionInfo
  readonly #transport: AcceptedTransport
  readonly #context: ConnectionContext
  readonly #reader: FrameReader
  readonly #login: Login | undefined
  readonly #cancelLoginDeadline: (() => void) | undefined
  readonly #loginShare: LoginShare | undefined
  #releasePrincipal: (() => void) | undefined
  /** The frames whose requests have not started, in order. */
  readonly #frames: Array<Buffer> = []
  /** The arrival of each frame in `#frames`. */
  readonly #arrivals: Array<Arrival> = []
  readonly #history: ConnectionHistory
  /** The started requests, in order, until their responses are written. */
  readonly #slots: Array<Slot> = []
  /** The started requests whose responses may be sent in any order. */
  readonly #unordered = new Set<Slot>()
  #startedOverlap = false
  #responsesUnflushed = 0
  #outputFull = false
  /** True if a request will close the connection once the earlier responses are written. No later request starts. */
  #hangsUp = false
  #cancelReservation: (() => void) | undefined
  /** The kind of the request that is being read. */
  #kindRead: RequestKind = "brief"
  #queueFull = false
  /** Undefined while the client is not throttled. */
  #cancelThrottle: (() => void) | undefined
  #cancelCloseLater: (() => void) | undefined
  /** Whether reading is paused because of a limit. */
  #isPaused = false
  /** Why the connection will be closed once the earlier responses are written. */
  #closeReason: string | undefined
  #lingering: { readonly reason: string; readonly cancel: () => void } | undefined
  #ended = false
  /** The bytes that were discarded since `mute`, or undefined if the connection is not muted. */
  #mutedBytes: number | undefined
  /** The number of socket reads. */
  #received = 0
  /** The number of responses that the socket has accepted. */
  #taken = 0
  /** The connection's progress at the last periodic checks (`sweep` and `endIfTooSlow`). */
  #seen = {
    received: -1,
    receivedAtMs: 0,
    taken: -1,
    unsentBytes: -1,
    takenAtMs: 0,
    frame: -1,
    gatheredBytes: 0,
    atMs: 0
  }
  /**
   * Tracks how long this connection's queued requests have held memory that other requests are waiting for. Queued
   * requests can be blocked by a slow request, or by responses that the peer does not read.
   */
  #heldUp: { readonly by: Slot | undefined; readonly sinceMs: number; seenMs: number } | undefined

  constructor(transport: AcceptedTransport, listener: string, context: ConnectionContext) {
    const { principal = ANONYMOUS } = context
    this.info = { peer: transport.peer, listener, tls: transport.tls, principal }
    this.#transport = transport
    this.#context = context
    this.#history = new ConnectionHistory({ seq: context.dispatcher.appliedSeq?.() ?? 0, atMs: context.nowMs() })
    const login = context.beginLogin?.({ peer: transport.peer, listener, assume: (proven) => this.#assume(proven) })
    this.#login = login
    this.#cancelLoginDeadline =
      login &&
      context.after(serverLimits.loginMs, () => this.end(`no login within ${serverLimits.loginMs} ms`, "fault"))
    this.#loginShare = login && context.loginBudget?.open(() => this.#evict())
    const frameBytesMax = (): number => (login?.isPending === true ? login : context).frameBytesMax
    this.#reader = new FrameReader({
      get frameBytesMax() {
        return frameBytesMax()
      },
      isBeforeLogin: () => login?.isPending === true,
      isPooled: () => this.#kindRead === "durable",
      admit: (bytes, head) => {
        this.#kindRead = this.#kindOf(head, bytes)
        return this.#admit(bytes)
      },
      onFrame: (frame) => this.#onFrame(frame),
      onInvalid: (bytes) => {
        const max = frameBytesMax()
        const why = bytes > max ? `at most ${max} are allowed` : "that is too short for a request"
        this.#endAfterResponses(`a frame of ${bytes} bytes was announced; ${why}${foreignProtocol(bytes)}`)
      }
    })
    if (login === undefined && !this.#assume(this.info.principal)) {
      this.end("the principal has too many connections", "refused")
      return
    }
    transport.onDrain(() => {
      this.#outputFull = false
      this.#start()
    })
    transport.onClose(() => {
      if (this.#lingering === undefined) this.end("closed by the peer", "orderly")
      else this.end(this.#lingering.reason, "fault")
      // Until now, the socket could still write to an incomplete frame.
      this.#reader.close()
    })
    transport.readInto({
      nextBuffer: () => this.#reader.nextBuffer(),
      received: (bytes) => {
        this.#received++
        this.#reader.received(bytes)
        if (this.#reader.isStopped && this.#reader.isWithinFrame) this.#pause()
        this.#loginShare?.add(bytes)
      }
    })
  }

  get isEnded(): boolean {
    return this.#ended
  }

  isIdleSince(sinceMs: number): boolean {
    return this.#history.lastArrivalMs <= sinceMs && this.#isBetweenRequests()
  }

  #isBetweenRequests(): boolean {
    const isBusy = this.#slots.length > 0 || this.#unordered.size > 0 || this.#frames.length > 0
    return !isBusy && !this.#reader.isWithinFrame && this.#responsesUnflushed === 0
  }

  /** Ends the connection if it has stalled or idled for too long. Called every few seconds. */
  sweep(nowMs: number, bounds: { readonly idleMs: number; readonly stalledMs: number }): void {
    const seen = this.#seen
    // A connection is not idle while it runs a request, waits for memory or sends a response.
    const isBusy = this.#slots.length > 0 || this.#unordered.size > 0 || this.#responsesUnflushed > 0
    if (seen.received !== this.#received || isBusy || this.#reader.isWaiting) {
      seen.received = this.#received
      seen.receivedAtMs = nowMs
    }
    const unsentBytes = this.#transport.unsentBytes()
    if (seen.taken !== this.#taken || this.#responsesUnflushed === 0 || seen.unsentBytes !== unsentBytes) {
      seen.taken = this.#taken
      seen.unsentBytes = unsentBytes
      seen.takenAtMs = nowMs
    }
    const silentMs = nowMs - seen.receivedAtMs
    if (nowMs - seen.takenAtMs > bounds.stalledMs) this.end("the peer does not read its responses", "fault")
    else if (!this.#reader.isWithinFrame) {
      if (silentMs > bounds.idleMs) this.end("idle", "orderly")
    } else if (silentMs > bounds.stalledMs) this.end("the peer stopped in the middle of a request", "fault")
  }

  /**
   * Closes the connection if the peer sends a request too slowly. An admitted request holds memory for its full size,
   * and must not hold it for long while other requests wait for memory. This is called every second while any request
   * waits for memory.
   */
  endIfTooSlow(nowMs: number): void {
    const seen = this.#seen
    const { frameNumber, gatheredBytes, admittedBytes } = this.#reader
    if (admittedBytes === 0) return
    if (seen.frame !== frameNumber) {
      seen.frame = frameNumber
      seen.gatheredBytes = gatheredBytes
      seen.atMs = nowMs
      return
    }
    if (nowMs - seen.atMs < serverLimits.requestPaceMs) return
    const bytesPerMs = Math.max(
      serverLimits.requestBytesPerSecondMin / 1_000,
      admittedBytes / serverLimits.requestGatherMs
    )
    const isSlow = gatheredBytes - seen.gatheredBytes < (nowMs - seen.atMs) * bytesPerMs
    if (isSlow && this.#context.requestBudget.isWaitedFor(admittedBytes, this.#kindRead)) {
      this.end("the peer sends its request too slowly while others wait for memory", "fault")
    }
  }

  endBetweenRequests(): void {
    if (!this.#isBetweenRequests()) return
    // Clients treat a disconnect during authentication as a rejection, and some never retry.
    if (this.#login?.isPending === true || this.#login?.isExpectingToken === true) return
    this.end("the client was redirected to another agent", "orderly")
  }

  /** See `ConnectionControl`. The socket is still read, so that the agent notices when the client gives up. */
  mute(): void {
    this.#mutedBytes ??= 0
    this.#cancelLoginDeadline?.()
    for (const frame of this.#frames.splice(0)) this.#dropFrame(frame)
  }

  endWaits(): void {
    for (const { endWait } of this.#slots) endWait?.()
  }

  /**
   * Completes this connection's long polls early if other requests are waiting for memory. This applies if a poll holds
   * that memory itself, or if the requests queued behind the poll hold it. The method is called along with
   * `endIfTooSlow`.
   */
  endLongPolls(nowMs: number): void {
    const { requestBudget } = this.#context
    const holdsUp = this.#frames.some((frame) => requestBudget.isWaitedFor(frame.length, this.#kindOf(frame)))
    for (const { endWait, isBudgetTaken, frameBytes, kind } of this.#slots) {
      if (endWait === undefined) continue
      if (holdsUp || (!isBudgetTaken && requestBudget.isWaitedFor(frameBytes, kind))) endWait()
    }
    this.#endIfHeldUp(holdsUp, nowMs)
  }

  end(reason: string, manner: "orderly" | "fault" | "refused"): void {
    if (this.#ended) return
    this.#ended = true
    this.#history.isClosed = true
    this.#lingering?.cancel()
    this.#cancelReservation?.()
    this.#cancelLoginDeadline?.()
    this.#loginShare?.release()
    this.#releasePrincipal?.()
    this.#cancelThrottle?.()
    this.#cancelCloseLater?.()
    const { requestBudget } = this.#context
    if (this.#reader.admittedBytes > 0) requestBudget.release(this.#reader.admittedBytes, this.#kindRead)
    for (const frame of this.#frames.splice(0)) this.#dropFrame(frame)
    const slots = [...this.#slots.splice(0), ...this.#unordered]
    this.#unordered.clear()
    for (const slot of slots) {
      this.#releaseBudget(slot)
      slot.fiber?.interruptUnsafe()
      releaseAll(slot.held)
    }
    this.#transport.destroy()
    const isLogged = manner === "fault" && this.#login?.onFault(reason) === "logged"
    this.#context.onEnd(this, reason, isLogged ? "refused" : manner)
  }

  /**
   * After the last response, waits briefly for the peer to close the connection first. Closing a socket with unread
   * bytes, such as the peer's TLS close_notify, sends a TCP reset, and clients then report the reset instead of the
   * response.
   */
  #linger(reason: string): void {
    const { halfClose } = this.#transport
    if (this.#ended || halfClose === undefined) return this.end(reason, "fault")
    this.#lingering = { reason, cancel: this.#context.after(serverLimits.lingerMs, () => this.end(reason, "fault")) }
    halfClose()
  }

  readonly #closeLater: RequestHandles["closeLater"] = (ms, isNeeded) => {
    if (this.#ended) return
    this.#cancelCloseLater?.()
    this.#cancelCloseLater = this.#context.after(ms, () => {
      this.#cancelCloseLater = undefined
      if (!isNeeded()) return
      this.endBetweenRequests()
      this.#closeLater(ms, isNeeded)
    })
  }

  #evict(): void {
    this.end("unauthenticated connections use too much memory, and this one is the oldest", "fault")
    this.#reader.discard()
  }

  #assume(principal: string): boolean {
    const { admitPrincipal = () => () => {} } = this.#context
    this.#releasePrincipal = this.#ended ? undefined : admitPrincipal(principal)
    if (this.#releasePrincipal === undefined) return false
    this.#cancelLoginDeadline?.()
    this.#loginShare?.release()
    this.info.principal = principal
    return true
  }

  /**
   * Closes the connection if its queued requests hold memory for too long while other requests wait for that memory.
   * Completing long polls is not always enough, because the queue may be blocked by a JoinGroup that waits minutes for
   * other members. The connection is not closed if the blocking request is waiting for durability, because such a
   * request has its own deadline.
   */
  #endIfHeldUp(holdsUp: boolean, nowMs: number): void {
    const first = this.#slots[0]
    const held = this.#heldUp
    if (!holdsUp || first?.kind === "durable") this.#heldUp = undefined
    else if (held === undefined || held.by !== first || nowMs - held.seenMs > serverLimits.requestPaceMs) {
      this.#heldUp = { by: first, sinceMs: nowMs, seenMs: nowMs }
    } else if (nowMs - held.sinceMs < serverLimits.requestsHeldUpMs) held.seenMs = nowMs
    else {
      this.end("requests blocked by a slow request hold memory that others wait for", "fault")
    }
  }

  #traitsOf(head: Buffer, frameBytes = head.length): RequestTraits {
    return frameBytes < FRAME_BYTES_MIN ? BARE_TOKEN : this.#context.dispatcher.traitsOf(head)
  }

  #kindOf(head: Buffer, frameBytes = head.length): RequestKind {
    return this.#traitsOf(head, frameBytes).holdsUntilDurable === true ? "durable" : "brief"
  }

  #admit(bytes: number): boolean {
    // An earlier request in the same chunk may have ended the connection. Memory reserved now would never be released.
    if (this.#ended) return false
    if (this.#mutedBytes !== undefined && (this.#mutedBytes += bytes) > serverLimits.mutedBytesMax) {
      this.#pause()
      return false
    }
    const { requestsInFlightMax, unorderedRequestsMax = 0 } = this.#context
    const isUnorderedFull = this.#unordered.size > 0 && this.#unordered.size >= unorderedRequestsMax
    const isThrottled = this.#cancelThrottle !== undefined
    if (isThrottled || this.#frames.length + this.#slots.length >= requestsInFlightMax || isUnorderedFull) {
      this.#queueFull = true
      this.#pause()
      return false
    }
    return this.#reserve(bytes)
  }

  #endAfterResponses(reason: string): void {
    this.#closeReason ??= reason
    this.#transport.pause()
    this.#endIfDrained()
  }

  /**
   * Closes the connection if a close is pending and all ordered requests are done. It does not wait for unordered
   * requests.
   */
  #endIfDrained(): void {
    if (this.#closeReason === undefined || this.#slots.length > 0) return
    if (this.#hangsUp || this.#frames.length === 0) this.end(this.#closeReason, "fault")
  }

  #reserve(bytes: number): boolean {
    const { requestBudget } = this.#context
    if (requestBudget.tryReserve(bytes, this.#kindRead)) return true
    this.#pause()
    const granted = (): void => {
      this.#cancelReservation = undefined
      this.#continueReading()
    }
    this.#cancelReservation = requestBudget.reserve(bytes, granted, this.#kindRead)
    return false
  }

  #pause(): void {
    if (this.#isPaused) return
    this.#isPaused = true
    this.#transport.pause()
    this.#context.onPaused()
  }

  #continueReading(): void {
    this.#reader.resume()
    this.#unpause()
  }

  #unpause(): void {
    if (!this.#isPaused || this.#reader.isWaiting || this.#reader.isStopped || this.#ended) return
    this.#isPaused = false
    this.#transport.resume()
  }

  #dropFrame(frame: Buffer): void {
    this.#context.requestBudget.release(frame.length, this.#kindOf(frame))
    bufferPool.release(frame)
  }

  #onFrame(frame: Buffer): void {
    if (this.#ended || this.#mutedBytes !== undefined) return this.#dropFrame(frame)
    this.#frames.push(frame)
    const { beginInTurn, dispatcher, nowMs } = this.#context
    const number = this.#history.noteArrival(nowMs())
    this.#arrivals.push({ seenSeq: dispatcher.appliedSeq?.() ?? 0, requestNumber: number })
    // The first request is never delayed, because clients give up quickly if they get no response at all.
    if (beginInTurn === undefined || number === 0 || number > serverLimits.newcomerRequests) return this.#start()
    beginInTurn(() => this.#start())
  }

  /** Starts the requests that may start now. */
  #start(): void {
    while (!this.#ended && !this.#outputFull && !this.#hangsUp && this.#frames.length > 0) {
      const frame = this.#frames[0]!
      const { overlaps, isUnordered = false } = this.#traitsOf(frame)
      if (this.#slots.length > 0 && !(overlaps && this.#startedOverlap)) return
      this.#frames.shift()
      if (!isUnordered) this.#startedOverlap = overlaps
      const slot: Slot = {
        frameBytes: frame.length,
        kind: this.#kindOf(frame),
        frame,
        order: new ProduceOrder(this.#slots.at(-1)?.order),
        isBudgetTaken: false,
        response: undefined,
        fiber: undefined,
        endWait: undefined,
        held: []
      }
      if (isUnordered) this.#unordered.add(slot)
      else this.#slots.push(slot)
      this.#startRequest(slot, frame, this.#arrivals.shift()!)
    }
    this.#endIfDrained()
  }

  #startRequest(slot: Slot, frame: Buffer, { seenSeq, requestNumber }: Arrival): void {
    const hold: Hold = (release) => {
      if (this.#ended) release()
      else slot.held.push(release)
    }
    const takeBudget = (): (() => void) => {
      if (this.#ended || slot.isBudgetTaken) return () => {}
      slot.isBudgetTaken = true
      return () => this.#context.requestBudget.release(slot.frameBytes, slot.kind)
    }
    const park = (): void => {
      takeBudget()()
      releaseFrame(slot)
    }
    const onEndLongPolls = (endWait: () => void): void => {
      slot.endWait = endWait
    }
    const { order } = slot
    const handles: RequestHandles = {
      seenSeq,
      requestNumber,
      history: this.#history,
      hold,
      order,
      takeBudget,
      park,
      onEndLongPolls,
      closeLater: this.#closeLater,
      connection: this,
      login: this.#login
    }
    const fiber = this.#context.fork(this.#dispatch(frame, handles))
    handles.onWaiting?.()
    slot.fiber = fiber
    fiber.addObserver((exit) => {
      releaseFrame(slot)
      if (this.#ended) return Exit.isSuccess(exit) && !("hangup" in exit.value) ? order.leave() : order.fail()
      slot.response = Exit.isSuccess(exit) ? exit.value : { hangup: `a request failed: ${String(exit.cause)}` }
      // If the connection ends, this request's batches may not have been appended. Later produce requests must then not
      // append theirs, so they never get their turn.
      if ("hangup" in slot.response) order.fail()
      else order.leave()
      slot.fiber = undefined
      if (this.#unordered.has(slot)) return this.#flushUnordered(slot, slot.response)
      if ("hangup" in slot.response) this.#hangsUp = true
      else if (slot.response.closes !== undefined) {
        const reason = slot.response.closes
        this.#hangsUp = true
        hold(() => this.#linger(reason))
      }
      this.#flush()
    })
  }

  /**
   * Dispatches a frame. This method is separate from `#startRequest`, because the closures there live as long as the
   * request and must not keep the frame in memory.
   */
  #dispatch(frame: Buffer, handles: RequestHandles): Effect.Effect<ResponseFrame | Hangup> {
    const dispatch = () => this.#context.dispatcher.dispatch(frame, this.info, handles)
    return this.#login === undefined ? dispatch() : this.#login.guard(frame, handles, dispatch)
  }

  #flushUnordered(slot: Slot, response: ResponseFrame | Hangup): void {
    this.#unordered.delete(slot)
    this.#releaseBudget(slot)
    if ("hangup" in response) {
      releaseAll(slot.held)
      this.#hangsUp = true
      return this.#endAfterResponses(response.hangup)
    }
    this.#write(response.chunks, slot.held)
    if (this.#queueFull && !this.#ended) this.#leaveFullQueue()
    this.#start()
  }

  #releaseBudget(slot: Slot): void {
    if (!slot.isBudgetTaken) this.#context.requestBudget.release(slot.frameBytes, slot.kind)
  }

  /** Writes, in one call, all responses that are not blocked by an earlier request. */
  #flush(): void {
    let chunks: ReadonlyArray<Buffer> | Array<Buffer> = []
    const held: Array<() => void> = []
    let hangup: string | undefined
    let throttleMs = 0
    let done = 0
    for (; done < this.#slots.length && hangup === undefined; done++) {
      const slot = this.#slots[done]!
      if (slot.response === undefined) break
      if ("hangup" in slot.response) hangup = slot.response.hangup
      else {
        chunks = chunks.length === 0 ? slot.response.chunks : [...chunks, ...slot.response.chunks]
        throttleMs = Math.max(throttleMs, slot.response.throttleMs ?? 0)
      }
      held.push(...slot.held)
    }
    if (done === 0) return
    const completed = this.#slots.splice(0, done)
    if (chunks.length > 0) this.#write(chunks, held)
    else releaseAll(held)
    // Release the memory only after writing the responses. This connection's next request may be waiting for the
    // memory, and its response could otherwise be written first.
    for (const slot of completed) this.#releaseBudget(slot)
    if (hangup !== undefined) return this.end(hangup, "fault")
    if (throttleMs > 0 && !this.#ended) this.#throttle(throttleMs)
    if (this.#queueFull && !this.#ended) this.#leaveFullQueue()
    if (this.#reader.isStopped && !this.#hangsUp && !this.#ended) {
      this.#reader.proceed()
      this.#unpause()
    }
    this.#start()
  }

  /**
   * Stops admitting requests for `ms`. Requests that were already read continue, because they hold memory. A new
   * throttle replaces the previous one.
   */
  #throttle(ms: number): void {
    this.#cancelThrottle?.()
    this.#cancelThrottle = this.#context.after(ms, () => {
      this.#cancelThrottle = undefined
      if (this.#queueFull && !this.#ended) this.#leaveFullQueue()
    })
  }

  #leaveFullQueue(): void {
    if (this.#cancelThrottle !== undefined) return
    this.#queueFull = false
    const bytes = this.#reader.waitingBytes
    if (bytes >= 0 && this.#reserve(bytes)) this.#continueReading()
  }

  #write(chunks: ReadonlyArray<Buffer>, held: ReadonlyArray<() => void>): void {
    this.#responsesUnflushed++
    const state = this.#transport.write(chunks, () => {
      this.#responsesUnflushed--
      this.#taken++
      releaseAll(held)
    })
    if (state === "full") this.#outputFull = true
  }
}
