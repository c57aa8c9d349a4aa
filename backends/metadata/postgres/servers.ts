/**
 * Chooses the server through which one agent reaches its database. endpoint.ts tracks the state of each server.
 *
 * Invariants:
 * - A call goes to the most preferred server that is known to be a primary. Probes find that server, in parallel, so a
 *   server that hangs never delays the discovery of another.
 * - Every promotion raises PostgreSQL's timeline. All servers are probed before the first call, and periodically
 *   afterwards. As soon as one reports a higher timeline, all connections to lower timelines are destroyed, and this
 *   process never uses those timelines again. Nothing is stored, so a restarted agent accepts a restored database.
 * - A failover must not lead to a different database, so each new connection checks the database's id.
 * - This class never sends a statement twice.
 */
import { Effect, type Scope } from "effect"
import { type CallClass } from "#backends/metadata/call-classes.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type DatabaseServer, type DatabaseServerState } from "#core/ports/database-servers.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { type PostgresConnection, type ServerFacts, type Timeline } from "./connection.ts"
import { Endpoint, type EndpointGroup, type AcquiredConnection } from "./endpoint.ts"
import { addressOf, type PostgresFailure, refusal, UnverifiedServer } from "./failure.ts"
import { type PostgresServer } from "./login.ts"
import { sessionStatements } from "./statements.ts"

interface ServerEvent {
  readonly event: EventName
  readonly fields: Readonly<Record<string, string>>
}

/** It does not connect yet. The connections close with the scope. */
export const openServers = (all: ReadonlyArray<PostgresServer>): Effect.Effect<PostgresServers, never, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.sync(() => new PostgresServers(all)),
    (servers) => Effect.promise(() => servers.close())
  )

export class PostgresServers {
  private readonly endpoints: ReadonlyArray<Endpoint>
  private databaseId: string | undefined
  /**
   * The highest timeline number seen so far, by system id. An entry is added whenever the database moves to a new
   * system, for example by pg_upgrade.
   */
  private readonly timelines = new Map<string, string>()
  /**
   * The latest event of each server that has not been logged yet. A flapping server is thus logged at most once per
   * probe interval.
   */
  private readonly events = new Map<Endpoint, ServerEvent>()
  /** The calls that are waiting for the result of a probe. */
  private readonly waiters = new Set<() => void>()
  /** The server that calls were last sent to. */
  private lastUsed: Endpoint | undefined
  /** True once endpoints in several regions have accepted writes at the same time. */
  private hasProxies = false

  /** `servers` is in order of preference. */
  constructor(servers: ReadonlyArray<PostgresServer>) {
    const group: EndpointGroup = {
      databaseId: () => this.databaseId,
      hasPrimary: () => this.endpoints.some(isPrimary),
      noteTimeline: (timeline) => this.noteTimeline(timeline),
      onChange: (endpoint, before) => this.onChange(endpoint, before)
    }
    this.endpoints = servers.map((server) => new Endpoint(server, group))
  }

  /** From now on, only servers that have the database with this id are used. */
  expectDatabase(databaseId: string): void {
    this.databaseId = databaseId
  }

  /** Returns a connection to the primary. If there is none, it rejects with a definite failure that gives the reasons. */
  acquire(callClass: CallClass, deadlineMs: number, signal: AbortSignal): Promise<AcquiredConnection> {
    return this.withPrimary(callClass, deadlineMs, (found) => found.acquire(callClass, deadlineMs, signal))
  }

  /** Opens a dedicated connection with a long statement timeout, for migrations. The caller must close it. */
  openForMigration(): Promise<PostgresConnection> {
    return this.withPrimary("request", performance.now() + metadataStoreLimits.postgresStatementMs, (endpoint) =>
      endpoint.connectToPrimary({ timeout: sessionStatements.setUpMigrationTimeout })
    )
  }

  /** Reports a failed statement. If the server turned out to be read-only, it is taken out of use. */
  report(connection: PostgresConnection, failure: PostgresFailure): void {
    if (failure.scope !== "server") return
    const endpoint = this.endpoints.find(({ server }) => server === connection.server)
    if (endpoint?.state === "primary") endpoint.abandon("unreachable", failure)
  }

  /**
   * Starts the probes that are due, and closes idle connections. It must be called every
   * metadataStoreLimits.postgresPromotionProbeMs. The server in use needs no probe while it responds to calls.
   */
  probe(): void {
    const { postgresProbeMs, postgresIdleMs } = metadataStoreLimits
    const nowMs = performance.now()
    const primary = this.endpoints.find(isPrimary)
    const isWorking = primary !== undefined && !primary.hasOverdueStatements
    for (const endpoint of this.endpoints) {
      for (const pool of Object.values(endpoint.pools)) pool.closeIdleSince(nowMs - postgresIdleMs)
      if (endpoint.state === "unknown" || (endpoint === primary && isWorking)) continue
      const mayBePromoted = !isWorking && endpoint.state === "standby"
      if (mayBePromoted || nowMs - endpoint.probedAtMs >= postgresProbeMs) void endpoint.probe()
    }
  }

  /** Probes all servers. A probe that is already running does not count, because it may have missed a promotion. */
  async survey(): Promise<void> {
    await Promise.all(
      this.endpoints.map(async (endpoint) => {
        await endpoint.probing
        await endpoint.probe()
      })
    )
  }

  /** Describes a replaced primary that still runs, if the last probes have found one. */
  describeSecondPrimary(): string | undefined {
    const replaced = this.endpoints.find(({ state }) => state === "replaced")
    const promoted = this.endpoints.find(isPrimary)
    if (replaced === undefined || promoted === undefined) return undefined
    return (
      `${addressOf(promoted.server)} was promoted, but ${addressOf(replaced.server)} still runs as a primary and may ` +
      "have more rows: stop the server that you do not want, and restart the agents if that is the promoted one"
    )
  }

  /** The facts about the server in use. Undefined until a server has been reached. */
  get facts(): ServerFacts | undefined {
    return this.lastUsed?.facts
  }

  /** The host and port of the server in use. */
  get inUse(): string | undefined {
    return this.lastUsed === undefined ? undefined : `${this.lastUsed.server.host}:${this.lastUsed.server.port}`
  }

  /** The region of the server in use. Behind proxies, only the server itself knows where it runs. */
  get primaryRegion(): string | undefined {
    // The last primary counts until there is another, so that the sequencer does not go home and back.
    const primary = this.endpoints.find(isPrimary) ?? this.lastUsed
    return primary?.facts?.region ?? (this.hasProxies ? undefined : primary?.server.region)
  }

  /** Any PostgreSQL server may become the primary. With CockroachDB, an agent needs no node after the one in use. */
  problems(): ReadonlyArray<string> {
    const inUse = this.facts?.dialect.name === "cockroachdb" ? this.endpoints.findIndex(isPrimary) : -1
    const needed = inUse < 0 ? this.describe() : this.describe().slice(0, inUse)
    return needed.flatMap(({ problem }) => problem ?? [])
  }

  describe(): ReadonlyArray<DatabaseServer> {
    return this.endpoints.map((endpoint) => ({
      address: addressOf(endpoint.server),
      region: endpoint.server.region ?? endpoint.facts?.region,
      state: endpoint.state,
      isInUse: endpoint === this.lastUsed && isPrimary(endpoint),
      problem: isFault(endpoint.state) ? endpoint.failure?.message : undefined
    }))
  }

  takeEvents(): ReadonlyArray<ServerEvent> {
    const events = [...this.events.values()]
    this.events.clear()
    return events
  }

  async close(): Promise<void> {
    await Promise.all(this.endpoints.map((endpoint) => endpoint.close()))
  }

  /** Tries each primary once. While there is none, it waits for the probes that may find one. */
  private async withPrimary<A>(callClass: CallClass, deadlineMs: number, use: (found: Endpoint) => Promise<A>) {
    let untried = this.endpoints
    for (;;) {
      const endpoint = choose(untried, callClass) ?? (await this.search(untried, callClass, deadlineMs))
      try {
        const result = await use(endpoint)
        if (endpoint !== (this.lastUsed ?? endpoint) && !this.events.has(endpoint)) {
          this.record("database.server_switched", endpoint)
        }
        this.lastUsed = endpoint
        return result
      } catch (error) {
        if ((error as PostgresFailure).scope !== "server") throw error
        endpoint.noteRefusal(error as PostgresFailure)
        untried = untried.filter((other) => other !== endpoint)
      }
    }
  }

  /** Returns a server as soon as any probe finds one. Rejects when the probes that it started or joined have ended. */
  private async search(candidates: ReadonlyArray<Endpoint>, callClass: CallClass, deadlineMs: number) {
    const probes = candidates
      .filter((each) => !isPrimary(each) && (each.probing !== undefined || each.retryAtMs <= performance.now()))
      .map((endpoint) => ({ endpoint, probe: endpoint.probe() }))
    while (performance.now() < deadlineMs && probes.some(({ endpoint, probe }) => endpoint.probing === probe)) {
      await this.nextChange(deadlineMs)
      const found = choose(candidates, callClass)
      if (found !== undefined) return found
    }
    throw this.noServerFailure()
  }

  private nextChange(deadlineMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        this.waiters.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, Math.max(0, deadlineMs - performance.now()))
      this.waiters.add(wake)
    })
  }

  private noteTimeline(timeline: Timeline): boolean {
    const highest = this.timelines.get(timeline.systemId) ?? ""
    if (timeline.number > highest) {
      this.timelines.set(timeline.systemId, timeline.number)
      for (const endpoint of this.endpoints) endpoint.leaveTimelinesBefore(timeline)
    }
    return timeline.number >= highest
  }

  private onChange(endpoint: Endpoint, before: DatabaseServerState): void {
    const { state, failure } = endpoint
    if (isFault(state) && state !== before) this.record("database.server_down", endpoint, failure?.message)
    else if (isFault(before) && state === "primary") this.record("database.server_up", endpoint)
    else if (isFault(before) && state === "standby") this.record("database.standby_up", endpoint)
    this.hasProxies ||= new Set(this.endpoints.filter(isPrimary).flatMap(({ server }) => server.region ?? [])).size > 1
    for (const wake of this.waiters) wake()
  }

  private record(event: EventName, endpoint: Endpoint, why?: string): void {
    const fields = { server: addressOf(endpoint.server), ...(why === undefined ? {} : { why }) }
    this.events.set(endpoint, { event, fields })
  }

  private noServerFailure(): PostgresFailure {
    const failures = this.endpoints.flatMap(({ failure }) => failure ?? [])
    const [first] = failures
    if (first === undefined) return refusal("Unavailable", "no database server is responding")
    const message = failures.map((failure) => failure.message).join("; ")
    if (this.endpoints.every(({ failure }) => failure instanceof UnverifiedServer)) return new UnverifiedServer(message)
    if (failures.length === 1 && !(first instanceof UnverifiedServer)) return first
    // The reason is `Misconfigured` only if every server is misconfigured. Otherwise a server may still recover without
    // an operator's help.
    const reason = failures.every((failure) => failure.reason === "Misconfigured") ? "Misconfigured" : "Unavailable"
    return refusal(reason, message)
  }
}

const isPrimary = ({ state }: Endpoint): boolean => state === "primary"

const isFault = (state: DatabaseServerState): boolean => state === "unreachable" || state === "replaced"

const choose = (endpoints: ReadonlyArray<Endpoint>, callClass: CallClass): Endpoint | undefined => {
  const primary = endpoints.find(isPrimary)
  // A server that refuses new connections, for example after a change of the password, still serves the open ones.
  if (primary === undefined) return endpoints.find(({ pools }) => pools[callClass].openCount > 0)
  // A server that has not been probed yet may be preferred, or may have a higher timeline.
  const unknown = endpoints.findIndex(({ state }) => state === "unknown")
  const isSettled = unknown < 0 || (primary.facts?.timeline === undefined && unknown > endpoints.indexOf(primary))
  return isSettled ? primary : undefined
}
