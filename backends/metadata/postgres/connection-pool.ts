/**
 * A pool with a limited number of connections to one server. Connections are opened on demand, and each is
 * used by one caller at a time.
 *
 * Each class of call has its own pool (../call-classes.ts), so that it never waits behind others. A waiting call
 * gets the next connection that is released or opened. If a connection cannot be opened and the pool has no open
 * connections, all waiting calls fail immediately with the connection error. If the pool has open connections, each
 * call waits for one of them until its deadline.
 */
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type PostgresConnection } from "./connection.ts"
import { type PostgresFailure, refusal } from "./failure.ts"

interface Waiter {
  readonly resolve: (connection: PostgresConnection) => void
  readonly reject: (failure: PostgresFailure) => void
}

const closed = (): PostgresFailure => refusal("Unavailable", "the database is closed", "statement")

export class ConnectionPool {
  private readonly options: { readonly open: () => Promise<PostgresConnection>; readonly max: number }
  private readonly all = new Set<PostgresConnection>()
  /**
   * The idle connections, with the most recently used one last. The last connection is reused first, so that surplus
   * connections can reach the idle timeout.
   */
  private idle: Array<PostgresConnection> = []
  private readonly waiters = new Set<Waiter>()
  private opening = 0
  /**
   * The earliest time of the next connection attempt after a failed attempt. It applies only while the pool still has
   * open connections.
   */
  private openAgainAtMs = 0
  private isClosed = false

  constructor(options: ConnectionPool["options"]) {
    this.options = options
  }

  /**
   * Returns a connection, or rejects with a `PostgresFailure`. The failure's scope is `statement` if the deadline
   * passed or the caller aborted.
   */
  acquire(deadlineMs: number, signal: AbortSignal): Promise<PostgresConnection> {
    if (this.isClosed) return Promise.reject(closed())
    this.prune()
    const connection = this.idle.pop()
    if (connection !== undefined) return Promise.resolve(connection)
    const { promise, resolve, reject } = Promise.withResolvers<PostgresConnection>()
    const waiter: Waiter = {
      resolve: (found) => end(() => resolve(found)),
      reject: (failure) => end(() => reject(failure))
    }
    const end = (settle: () => void): void => {
      clearTimeout(timer)
      signal.removeEventListener("abort", onAbort)
      this.waiters.delete(waiter)
      settle()
    }
    const onAbort = (): void => waiter.reject(refusal("TimedOut", "the caller cancelled the call", "statement"))
    const onTimeout = (): void =>
      waiter.reject(refusal("TimedOut", "no connection to the database became free in time", "statement"))
    const timer = setTimeout(onTimeout, Math.max(0, deadlineMs - performance.now()))
    signal.addEventListener("abort", onAbort)
    this.waiters.add(waiter)
    this.grow()
    return promise
  }

  release(connection: PostgresConnection): void {
    connection.idleSinceMs = performance.now()
    if (!this.isClosed && connection.isUsable) return this.give(connection)
    this.all.delete(connection)
    if (this.isClosed) void connection.close()
    this.grow()
  }

  /** Adds a connection that was opened elsewhere, or closes it if the pool is full. */
  adopt(connection: PostgresConnection): void {
    this.prune()
    if (this.isClosed || this.all.size + this.opening >= this.options.max) return void connection.close()
    this.all.add(connection)
    this.give(connection)
  }

  /** Opens a connection for the first call, if the pool has none. */
  warmUp(): void {
    if (!this.isClosed && this.openCount + this.opening === 0) void this.open()
  }

  get openCount(): number {
    this.prune()
    return this.all.size
  }

  /** The time at which the oldest pending statement was sent. */
  get oldestSentAtMs(): number | undefined {
    const times = [...this.all].flatMap(({ sentAtMs }) => sentAtMs ?? [])
    return times.length === 0 ? undefined : Math.min(...times)
  }

  /** Destroys the matching connections, and fails their pending statements. */
  cutWhere(matches: (connection: PostgresConnection) => boolean, cause: unknown): void {
    for (const connection of this.all) if (matches(connection)) connection.cutOff(cause)
    this.prune()
  }

  /** Destroys all connections, and rejects the calls that are waiting for one. */
  failAll(failure: PostgresFailure): void {
    for (const waiter of this.waiters) waiter.reject(failure)
    this.cutWhere(() => true, failure)
  }

  closeIdleSince(beforeMs: number): void {
    this.prune()
    for (const connection of this.idle.filter(({ idleSinceMs }) => idleSinceMs < beforeMs)) {
      this.all.delete(connection)
      void connection.close()
    }
    this.idle = this.idle.filter((connection) => this.all.has(connection))
  }

  /** Resolves when all connections are closed. Pending statements fail. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const waiter of this.waiters) waiter.reject(closed())
    const open = [...this.all]
    this.all.clear()
    this.idle = []
    await Promise.all(open.map((connection) => connection.close()))
  }

  private give(connection: PostgresConnection): void {
    for (const waiter of this.waiters) return waiter.resolve(connection)
    this.idle.push(connection)
  }

  private grow(): void {
    this.prune()
    if (this.isClosed || (this.all.size > 0 && performance.now() < this.openAgainAtMs)) return
    while (this.waiters.size > this.opening && this.all.size + this.opening < this.options.max) void this.open()
  }

  private async open(): Promise<void> {
    this.opening += 1
    try {
      const connection = await this.options.open()
      this.opening -= 1
      this.openAgainAtMs = 0
      this.adopt(connection)
    } catch (error) {
      this.opening -= 1
      this.prune()
      if (this.all.size > 0) this.openAgainAtMs = performance.now() + metadataStoreLimits.postgresReconnectMaxMs
      else for (const waiter of this.waiters) waiter.reject(error as PostgresFailure)
    }
  }

  private prune(): void {
    for (const connection of this.all) if (!connection.isUsable) this.all.delete(connection)
    this.idle = this.idle.filter((connection) => this.all.has(connection))
  }
}
