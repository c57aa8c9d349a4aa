/**
 * A TCP proxy that injects network faults in front of a database server. It refuses, hangs or resets connections. A
 * reset can target one statement, once or repeatedly, either before the statement reaches the server or after the
 * server has responded.
 *
 * The proxy recognizes a statement by its name, which the driver sends with each execution of a prepared statement. It
 * recognizes a client by the application_name in its startup message. It cannot inspect TLS connections.
 */
import { connect, createServer, type Server, type Socket } from "node:net"

export type ProxyMode =
  | { readonly kind: "pass" }
  /** Resets new and existing connections. */
  | { readonly kind: "refuse" }
  /** Rejects new connections with this SQLSTATE, like a server that accepts none. Existing connections continue. */
  | { readonly kind: "turn-away"; readonly code: string }
  /** Accepts connections, but forwards no data in either direction. */
  | { readonly kind: "hang" }
  /**
   * Resets at the statement's next execution. With `before` it never reaches the server. With `after` its response is
   * lost.
   */
  | { readonly kind: "reset"; readonly statement: string; readonly when: "before" | "after" }
  /** Resets at each execution of the statement with probability `chance`, before or after. `random` returns [0, 1). */
  | { readonly kind: "resets"; readonly statement: string; readonly chance: number; readonly random: () => number }

export interface FaultProxy {
  readonly port: number
  /** The number of open connections. */
  readonly connections: () => number
  /** The number of connections to the server so far, including those that have been closed. */
  readonly admitted: () => number
  /** The number of connections that were rejected in `turn-away` mode. */
  readonly turnedAway: () => number
  /** The number of executions of the statement. Only the statements in `WATCHED` are counted. */
  readonly seen: (statement: string) => number
  /** The number of resets so far before and after statements. */
  readonly resets: () => { readonly before: number; readonly after: number }
  readonly set: (mode: ProxyMode) => void
  /** Overrides the mode for one client. undefined removes the override. */
  readonly setFor: (application: string, mode: ProxyMode | undefined) => void
  readonly close: () => Promise<void>
}

export async function startFaultProxy(targetPort: number): Promise<FaultProxy> {
  const state: State = {
    mode: { kind: "pass" },
    modes: new Map(),
    pairs: new Set(),
    severed: new Set(),
    seen: new Map(),
    admitted: 0,
    turnedAway: 0,
    resets: { before: 0, after: 0 },
    targetPort
  }
  const server = createServer((client) => accept(state, client))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  return {
    port: portOf(server),
    connections: () => state.pairs.size,
    admitted: () => state.admitted,
    turnedAway: () => state.turnedAway,
    seen: (statement) => state.seen.get(statement) ?? 0,
    resets: () => ({ ...state.resets }),
    set: (mode) => {
      state.mode = mode
      apply(state)
    },
    setFor: (application, mode) => {
      if (mode === undefined) state.modes.delete(application)
      else state.modes.set(application, mode)
      apply(state)
    },
    close: async () => {
      for (const pair of state.pairs) reset(state, pair)
      for (const socket of state.severed) socket.destroy()
      await new Promise<void>((resolve) => server.close(() => resolve()))
    }
  }
}

interface Pair {
  readonly client: Socket
  readonly upstream: Socket
  /** The client's application_name. It is undefined until the startup message has arrived. */
  application: string | undefined
  /** Whether to drop the next response and reset the connection. */
  isAnswerLost: boolean
}

interface State {
  mode: ProxyMode
  /** The mode overrides, by application_name. */
  readonly modes: Map<string, ProxyMode>
  readonly pairs: Set<Pair>
  /** Half-open sockets, whose other side closed during a hang. They are closed when the hang ends. */
  readonly severed: Set<Socket>
  readonly seen: Map<string, number>
  admitted: number
  turnedAway: number
  readonly resets: { before: number; after: number }
  readonly targetPort: number
}

/** The metadata store's statements that `seen` counts. */
const WATCHED = ["append", "read", "tail", "agents", "renew", "write-checkpoint-chunk"]

const modeOf = (state: State, { application }: Pick<Pair, "application">): ProxyMode =>
  (application === undefined ? undefined : state.modes.get(application)) ?? state.mode

function apply(state: State): void {
  for (const pair of state.pairs) {
    const { kind } = modeOf(state, pair)
    if (kind === "refuse") reset(state, pair)
    else if (kind !== "hang") [pair.client, pair.upstream].forEach((socket) => socket.resume())
  }
  if (state.mode.kind === "hang" || [...state.modes.values()].some(({ kind }) => kind === "hang")) return
  for (const socket of state.severed) socket.destroy()
  state.severed.clear()
}

function accept(state: State, client: Socket): void {
  client.on("error", () => undefined)
  if (state.mode.kind === "refuse" && state.modes.size === 0) return void client.resetAndDestroy()
  if (state.mode.kind === "turn-away") return turnAway(state, client, state.mode.code)
  const upstream = connect(state.targetPort, "127.0.0.1")
  upstream.on("error", () => undefined)
  const pair: Pair = { client, upstream, application: undefined, isAnswerLost: false }
  state.pairs.add(pair)
  state.admitted += 1
  client.setNoDelay(true)
  upstream.setNoDelay(true)
  client.on("data", (data) => fromClient(state, pair, data))
  upstream.on("data", (data) => fromServer(state, pair, data))
  for (const [socket, other] of [
    [client, upstream],
    [upstream, client]
  ] as const) {
    socket.on("end", () => {
      if (modeOf(state, pair).kind !== "hang") other.end()
    })
    socket.on("close", () => {
      state.pairs.delete(pair)
      if (modeOf(state, pair).kind !== "hang") other.destroy()
      else if (!other.destroyed) state.severed.add(other)
    })
  }
}

/** Responds to the startup message with an ErrorResponse: a type, a length, then zero-terminated fields. */
function turnAway(state: State, client: Socket, code: string): void {
  state.turnedAway += 1
  const fields = Buffer.from(`SFATAL\0VFATAL\0C${code}\0Mplanned\0\0`)
  const head = Buffer.from("E\0\0\0\0", "latin1")
  head.writeInt32BE(4 + fields.length, 1)
  client.once("data", () => client.end(Buffer.concat([head, fields])))
}

function fromClient(state: State, pair: Pair, data: Buffer): void {
  pair.application ??= applicationOf(data)
  for (const name of WATCHED) {
    if (isExecutionOf(data, name)) state.seen.set(name, (state.seen.get(name) ?? 0) + 1)
  }
  const mode = modeOf(state, pair)
  if (mode.kind === "refuse") return reset(state, pair)
  if (mode.kind === "hang") return hold(pair.client, data)
  const when = resetOf(mode, data)
  if (when !== undefined) {
    state.resets[when] += 1
    if (mode.kind === "reset") endReset(state, mode)
    if (when === "before") return reset(state, pair)
    pair.isAnswerLost = true
  }
  pair.upstream.write(data)
}

/** Returns whether to reset the connection before or after this data, or undefined for no reset. */
function resetOf(mode: ProxyMode, data: Buffer): "before" | "after" | undefined {
  if ((mode.kind !== "reset" && mode.kind !== "resets") || !isExecutionOf(data, mode.statement)) return undefined
  if (mode.kind === "reset") return mode.when
  if (mode.random() >= mode.chance) return undefined
  return mode.random() < 0.5 ? "before" : "after"
}

function endReset(state: State, mode: ProxyMode): void {
  if (state.mode === mode) state.mode = { kind: "pass" }
  for (const [application, other] of state.modes) if (other === mode) state.modes.delete(application)
}

function fromServer(state: State, pair: Pair, data: Buffer): void {
  if (modeOf(state, pair).kind === "hang") return hold(pair.upstream, data)
  if (pair.isAnswerLost) return reset(state, pair)
  pair.client.write(data)
}

/** Pauses the socket and puts the data back, so that it is read again when the hang ends. */
function hold(socket: Socket, data: Buffer): void {
  socket.pause()
  socket.unshift(data)
}

/** Detects a Bind message with an unnamed portal and this statement name. */
function isExecutionOf(data: Buffer, statement: string): boolean {
  return data.includes(Buffer.from(`\0${statement}\0`, "latin1"))
}

const STARTUP_VERSION = 3 << 16
const STARTUP_HEADER_BYTES = 8

/** Reads application_name from a startup message: a length, a version, then zero-terminated names and values. */
function applicationOf(data: Buffer): string | undefined {
  if (data.length < STARTUP_HEADER_BYTES || data.readInt32BE(4) !== STARTUP_VERSION) return undefined
  const words = data.toString("utf8", STARTUP_HEADER_BYTES).split("\0")
  const at = words.findIndex((word, index) => index % 2 === 0 && word === "application_name")
  return at < 0 ? undefined : words[at + 1]
}

function reset(state: State, pair: Pair): void {
  state.pairs.delete(pair)
  pair.client.resetAndDestroy()
  pair.upstream.resetAndDestroy()
}

function portOf(server: Server): number {
  const address = server.address()
  if (typeof address !== "object" || address === null) throw new Error("the proxy has no port")
  return address.port
}
