/**
 * One configured address of the database, with its connections and its last known state. servers.ts chooses among the
 * endpoints.
 *
 * An endpoint that is not in use keeps one spare connection for its probes. When the endpoint comes into use, the first
 * call takes that connection. A promoted standby also gets connections for the calls that a takeover needs.
 */
import { setMaxListeners } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import { isBulk, POOL_SIZES, type CallClass } from "#backends/metadata/call-classes.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type DatabaseServerState } from "#core/ports/database-servers.ts"
import { type OpenOptions, PostgresConnection, type ServerFacts, type Timeline } from "./connection.ts"
import {
  type PostgresFailure,
  readOnlyMessage,
  refusal,
  replacedMessage,
  standbyMessage,
  TOO_MANY_CONNECTIONS
} from "./failure.ts"
import { ConnectionPool } from "./connection-pool.ts"
import { type PostgresServer } from "./login.ts"
import { sessionStatements } from "./statements.ts"

/**
 * The pools from which a call borrows a connection if the server accepts no more, in order of preference. The
 * connections for appends and memberships come last, because a delay there costs the most.
 */
const LENDERS: Readonly<Record<"bulk" | "other", ReadonlyArray<CallClass>>> = {
  bulk: ["bulk-read", "bulk-write", "bulk-delete", "request", "append", "member"],
  other: ["request", "append", "bulk-read", "bulk-write", "bulk-delete", "member"]
}

export interface AcquiredConnection {
  readonly connection: PostgresConnection
  readonly release: () => void
}

/** What the endpoints of one database share. */
export interface EndpointGroup {
  /** Returns the database's own id, once it is known. */
  readonly databaseId: () => string | undefined
  readonly hasPrimary: () => boolean
  /** Records a server's timeline, and returns whether it is the highest that any server has reported. */
  readonly noteTimeline: (timeline: Timeline) => boolean
  readonly onChange: (endpoint: Endpoint, before: DatabaseServerState) => void
}

interface Spare {
  readonly connection: PostgresConnection
  readonly openedAtMs: number
  readonly openingMs: number
  /** The id that the database was checked for when the connection was opened. */
  readonly databaseId: string | undefined
}

export class Endpoint {
  readonly server: PostgresServer
  readonly pools: Readonly<Record<CallClass, ConnectionPool>>
  state: DatabaseServerState = "unknown"
  /** The reason why calls cannot use the server. */
  failure: PostgresFailure | undefined
  facts: ServerFacts | undefined
  /** The running probe. Only one runs at a time, and it never rejects. */
  probing: Promise<void> | undefined
  probedAtMs = Number.NEGATIVE_INFINITY
  /** A call that finds no primary may start another probe from this time on. */
  retryAtMs = 0
  private readonly group: EndpointGroup
  private spare: Spare | undefined
  private failures = 0
  private probeSuccesses = 0
  private readonly closing = new AbortController()

  constructor(server: PostgresServer, group: EndpointGroup) {
    this.server = server
    this.group = group
    // Every connection attempt listens, and the pools limit their number.
    setMaxListeners(0, this.closing.signal)
    const open = (): Promise<PostgresConnection> => this.connectToPrimary({})
    const pools = Object.entries(POOL_SIZES).map(([name, max]) => [name, new ConnectionPool({ max, open })])
    this.pools = Object.fromEntries(pools) as Endpoint["pools"]
  }

  get hasOverdueStatements(): boolean {
    const sinceMs = performance.now() - metadataStoreLimits.postgresSuspectMs
    return Object.values(this.pools).some(({ oldestSentAtMs = sinceMs }) => oldestSentAtMs < sinceMs)
  }

  /**
   * Acquires a connection from the pool of the class. A server that has reached its connection limit is still working,
   * so in that case the call borrows a connection from another pool.
   */
  async acquire(callClass: CallClass, deadlineMs: number, signal: AbortSignal): Promise<AcquiredConnection> {
    const from = async (used: ConnectionPool): Promise<AcquiredConnection> => {
      const connection = await used.acquire(deadlineMs, signal)
      if (this.state === "unreachable" && connection.isUsable) this.enter("primary", undefined)
      return { connection, release: () => used.release(connection) }
    }
    const own = this.pools[callClass]
    const spare = this.state === "primary" ? this.takeSpare(metadataStoreLimits.postgresIdleMs) : undefined
    if (spare !== undefined) own.adopt(spare.connection)
    try {
      return await from(own)
    } catch (error) {
      const lenders = LENDERS[isBulk(callClass) ? "bulk" : "other"].map((name) => this.pools[name])
      const lender = lenders.find((candidate) => candidate !== own && candidate.openCount > 0)
      if (lender === undefined || (error as PostgresFailure).code !== TOO_MANY_CONNECTIONS) throw error
      return await from(lender)
    }
  }

  /** Opens a connection, or rejects if the server is not the current primary. */
  async connectToPrimary(options: Partial<OpenOptions>): Promise<PostgresConnection> {
    const connection = await this.connect(options)
    const failure = this.learn(connection.facts)
    if (failure === undefined) return connection
    void connection.close()
    throw failure
  }

  /** Sends no more calls to a primary that has refused a connection. Its pending statements may still complete. */
  noteRefusal(failure: PostgresFailure): void {
    if (this.state === "primary") this.enter("unreachable", failure)
  }

  /** Takes the server out of use. Its pending statements fail, and waiting calls move to another server. */
  abandon(state: DatabaseServerState, failure: PostgresFailure): PostgresFailure {
    for (const pool of Object.values(this.pools)) pool.failAll(failure)
    this.enter(state, failure)
    return failure
  }

  /** Stops using the connections to a primary that the server with this timeline has replaced. */
  leaveTimelinesBefore(newest: Timeline): void {
    const isOlder = ({ timeline }: ServerFacts): boolean =>
      timeline?.systemId === newest.systemId && timeline.number < newest.number
    const failure = refusal("Unavailable", replacedMessage(this.server))
    if (this.facts !== undefined && isOlder(this.facts)) {
      if (this.state === "unreachable") this.abandon("unreachable", this.failure ?? failure)
      else this.abandon("replaced", failure)
    }
    // A load balancer or a DNS name may already lead to the new primary, while open connections lead to the old one.
    for (const pool of Object.values(this.pools)) pool.cutWhere(({ facts }) => isOlder(facts), failure)
    if (this.spare !== undefined && isOlder(this.spare.connection.facts)) void this.spare.connection.close()
  }

  /** Starts a probe, unless one is running. */
  probe(): Promise<void> {
    if (this.probing !== undefined) return this.probing
    this.probedAtMs = performance.now()
    const probe = this.state === "primary" && this.hasOverdueStatements ? this.probeOverdue() : this.probeState()
    this.probing = probe.finally(() => {
      this.probing = undefined
      this.group.onChange(this, this.state)
    })
    return this.probing
  }

  async close(): Promise<void> {
    this.closing.abort()
    await Promise.all([this.spare?.connection.close(), ...Object.values(this.pools).map((pool) => pool.close())])
  }

  private connect(options: Partial<OpenOptions>): Promise<PostgresConnection> {
    const { postgresConnectMs, postgresReachMs } = metadataStoreLimits
    return PostgresConnection.open(this.server, {
      databaseId: this.group.databaseId(),
      // A refused query is not repeated, because some servers log each refusal as an error.
      queriesTimeline: this.state !== "primary" || this.facts?.timeline !== undefined,
      timeout: sessionStatements.setUpTimeout,
      timeoutMs: postgresConnectMs,
      reachMs: this.state === "unreachable" ? postgresReachMs : postgresConnectMs,
      signal: this.closing.signal,
      ...options
    })
  }

  /** Records what a connection has learned. Unless the server is the current primary, it returns why it is unusable. */
  private learn(facts: ServerFacts): PostgresFailure | undefined {
    const { server, group } = this
    this.facts = facts
    if (facts.role === "standby") return this.abandon("standby", refusal("Unavailable", standbyMessage(server)))
    if (facts.role === "read-only") return this.abandon("unreachable", refusal("Unavailable", readOnlyMessage(server)))
    if (facts.timeline === undefined || group.noteTimeline(facts.timeline)) return undefined
    return this.abandon("replaced", refusal("Unavailable", replacedMessage(server)))
  }

  private enter(state: DatabaseServerState, failure: PostgresFailure | undefined): void {
    const { postgresReconnectMs: firstMs, postgresReconnectMaxMs: maxMs } = metadataStoreLimits
    const before = this.state
    this.state = state
    this.failure = failure
    this.probeSuccesses = 0
    this.failures = failure === undefined ? 0 : this.failures + 1
    if (failure !== undefined) this.retryAtMs = performance.now() + pauseAfter(this.failures, { firstMs, maxMs })
    this.group.onChange(this, before)
  }

  /** Removes the spare connection, and returns it if it is still suitable. */
  private takeSpare(ageMaxMs: number): Spare | undefined {
    const { spare } = this
    if (spare === undefined) return undefined
    this.spare = undefined
    const isCurrent = spare.databaseId === this.group.databaseId() && performance.now() - spare.openedAtMs < ageMaxMs
    if (isCurrent && spare.connection.isUsable) return spare
    void spare.connection.close()
    return undefined
  }

  /** Finds out the server's state. While another primary works, a server that has failed must pass several probes. */
  private async probeState(): Promise<void> {
    try {
      const spare = await this.refreshSpare()
      if (this.closing.signal.aborted) return await spare.connection.close()
      this.spare = spare
      if (this.learn(spare.connection.facts) !== undefined) return
      this.probeSuccesses += 1
      const isOnTrial = this.state === "unreachable" && this.group.hasPrimary()
      if (isOnTrial && this.probeSuccesses < metadataStoreLimits.postgresProbeSuccessesMin) return
      const isPromoted = this.state === "standby"
      this.enter("primary", undefined)
      if (isPromoted) for (const name of ["append", "member", "request"] as const) this.pools[name].warmUp()
    } catch (error) {
      this.enter("unreachable", error as PostgresFailure)
    }
  }

  /** Returns a connection with current facts. It is replaced regularly, because its address may lead elsewhere by now. */
  private async refreshSpare(): Promise<Spare> {
    const { postgresIdleMs, postgresProbeMs, postgresProbeTimeoutMs, postgresSpareAgeFactor } = metadataStoreLimits
    const urgentAgeMs = Math.max(postgresProbeMs, postgresSpareAgeFactor * (this.spare?.openingMs ?? 0))
    const kept = this.takeSpare(this.group.hasPrimary() ? postgresIdleMs : urgentAgeMs)
    if (kept !== undefined && (await kept.connection.refreshFacts(postgresProbeTimeoutMs))) return kept
    const databaseId = this.group.databaseId()
    const startedAtMs = performance.now()
    const connection = await this.connect({ databaseId })
    const openedAtMs = performance.now()
    return { connection, openedAtMs, openingMs: openedAtMs - startedAtMs, databaseId }
  }

  /**
   * Probes a primary that has overdue statements. It stays in use if it responds on a new connection, unless the probe
   * of another endpoint finds a higher timeline. The probe reads no table, because table reads hang even on healthy
   * CockroachDB nodes until the leases of a failed region expire.
   */
  private async probeOverdue(): Promise<void> {
    const { postgresProbeTimeoutMs: timeoutMs, postgresReachMs: reachMs } = metadataStoreLimits
    for (let attempts = 1; this.hasOverdueStatements; attempts += 1) {
      const startedAtMs = performance.now()
      try {
        const connection = await this.connect({ timeoutMs, reachMs, databaseId: undefined })
        this.learn(connection.facts)
        return void connection.close()
      } catch (error) {
        const failure = error as PostgresFailure
        // This error shows that the server is responding.
        if (failure.code === TOO_MANY_CONNECTIONS) return
        if (attempts >= metadataStoreLimits.postgresProbeFailuresMax) return void this.abandon("unreachable", failure)
        // A refused connection fails immediately. The pause keeps one brief fault from counting as two failures.
        await sleep(Math.max(0, startedAtMs + reachMs - performance.now()))
      }
    }
  }
}
