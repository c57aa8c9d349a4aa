/**
 * Detects an outage of the database for the whole cluster (core/ports/database-outage.ts).
 *
 * An agent is *stalled* while its own writes to the database are overdue and no log entry arrives. A stalled agent pings
 * the agents of its last member list, and `isOutage` judges the responses.
 *
 * Every conclusion expires by the monotonic clock, so an agent that was frozen does not act on an old one.
 */
import { Clock, Effect, Latch, Layer } from "effect"
import { coordinatorLimits } from "#core/groups/coordinator/limits.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { DatabaseOutage, type OutageReport } from "#core/ports/database-outage.ts"
import { type DatabaseDurability } from "#core/ports/database-survival.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { PeerPing } from "./api/10003-peer-ping.ts"
import { peerLimits } from "./limits.ts"
import { PeerLinks } from "./peer-links.ts"

export interface OutageOptions {
  /** The regions of the topology that run agents. */
  readonly regions: ReadonlyArray<string>
  readonly durability: () => DatabaseDurability
}

interface Parts extends OutageOptions {
  readonly shard: number
  readonly directory: PeerDirectory["Service"]
  readonly links: PeerLinks["Service"]
  readonly log: CommitLog["Service"]
  readonly clock: Clock.Clock
}

/** The pings to one agent. */
interface Contact {
  /** The time at which the ping in flight was sent. */
  pingingSinceMs?: number | undefined
  hasFailed: boolean
  last?: OutageReport & { readonly requestedAtMs: number }
}

export const outageLayer = (
  shard: number,
  options: OutageOptions
): Layer.Layer<never, never, PeerDirectory | PeerLinks | CommitLog> =>
  Layer.effect(
    DatabaseOutage,
    Effect.gen(function* () {
      const [directory, links, log] = [yield* PeerDirectory, yield* PeerLinks, yield* CommitLog]
      const watch = new OutageWatch({ ...options, shard, directory, links, log, clock: yield* Clock.Clock })
      const stopListening = log.onApplied(watch.applied)
      yield* Effect.addFinalizer(() => Effect.sync(stopListening))
      yield* startBackgroundTask({ work: watch.check(), pauseMs: peerLimits.outageCheckMs })
      return watch
    })
  )

class OutageWatch implements DatabaseOutage {
  readonly #parts: Parts
  /** By session. */
  readonly #contacts = new Map<string, Contact>()
  readonly #latch = Latch.makeUnsafe()
  #groupsSeq: number
  #appliedAtMs = -Infinity
  #confirmedUntilMs = -Infinity
  #groupsFrozenUntilMs = -Infinity
  /** The last known value, because the database's configuration cannot be read during an outage. */
  #isMajorityEnough = false
  #isLogged = false
  #silent: ReadonlySet<string> = new Set()

  constructor(parts: Parts) {
    this.#parts = parts
    this.#groupsSeq = parts.log.state.seq
  }

  readonly confirmed: Effect.Effect<void> = this.#latch.await
  readonly report = (): OutageReport => ({ stalledMs: this.#stalledMs, groupsSeq: this.#groupsSeq })
  readonly isConfirmed = (): boolean => this.#nowMs < this.#confirmedUntilMs
  readonly areGroupsFrozen = (): boolean => this.#nowMs < this.#groupsFrozenUntilMs
  readonly silentAgents = (): ReadonlySet<string> => this.#silent

  readonly applied = ({ effects }: AppliedEntry): void => {
    this.#appliedAtMs = this.#nowMs
    // The entry may start an epoch, whose coordinator must not wait for the next check.
    this.#endOutage()
    if (effects.some(({ kind }) => kind === "group-changed" || kind === "security-changed"))
      this.#groupsSeq = this.#parts.log.state.seq
  }

  readonly check = Effect.fnUntraced(function* (this: OutageWatch) {
    const { directory, durability } = this.#parts
    this.#isMajorityEnough = isMajorityEnoughFor(durability()) ?? this.#isMajorityEnough
    const isSuspected = this.#stalledMs >= peerLimits.outageSuspectedMs
    // After an outage, a silent agent is pinged until it responds or its membership expires.
    const agents = directory.allMembers().filter(({ session }) => isSuspected || this.#silent.has(session))
    yield* this.#pingAll(agents.filter(({ session }) => session !== directory.self.session))
    yield* this.#judge()
    this.#noteSilent()
  })

  get #nowMs(): number {
    return monotonicMsOf(this.#parts.clock)
  }

  get #stalledMs(): number {
    return Math.floor(Math.min(this.#parts.directory.writeOverdueMs(), this.#nowMs - this.#appliedAtMs))
  }

  /** Starts a ping to each of the agents that has none in flight, and forgets all other agents. */
  readonly #pingAll = Effect.fnUntraced(function* (this: OutageWatch, agents: ReadonlyArray<AgentRecord>) {
    const sessions = new Set(agents.map(({ session }) => session))
    for (const session of this.#contacts.keys()) if (!sessions.has(session)) this.#contacts.delete(session)
    for (const agent of agents) {
      const contact = this.#contacts.getOrInsert(agent.session, { hasFailed: false })
      if (contact.pingingSinceMs !== undefined) continue
      contact.pingingSinceMs = this.#nowMs
      yield* Effect.forkChild(this.#ping(agent, contact))
    }
  })

  readonly #ping = Effect.fnUntraced(function* (this: OutageWatch, agent: AgentRecord, contact: Contact) {
    const { links, shard } = this.#parts
    const requestedAtMs = this.#nowMs
    const ping = links.link(agent, "groups").request(PeerPing, { shard }, { timeoutMs: peerLimits.groupPingTimeoutMs })
    const response = yield* Effect.result(ping)
    contact.pingingSinceMs = undefined
    contact.hasFailed = response._tag === "Failure"
    if (response._tag === "Success") contact.last = { ...response.success, requestedAtMs }
  })

  #recentReportOf({ session }: AgentRecord): OutageReport | undefined {
    if (session === this.#parts.directory.self.session) return this.report()
    const last = this.#contacts.get(session)?.last
    return last !== undefined && this.#nowMs - last.requestedAtMs < peerLimits.outageReportMs ? last : undefined
  }

  #judge(): Effect.Effect<void> {
    const { directory, regions, log } = this.#parts
    const agents = this.#stalledMs >= peerLimits.outageConfirmedMs ? directory.allMembers().filter(isProduction) : []
    const reports = agents.map((agent) => this.#recentReportOf(agent))
    const witnesses = agents.map(({ region }, index) => ({ region, state: stateOf(reports[index]) }))
    if (!isOutage(witnesses, { regions, isMajorityEnough: this.#isMajorityEnough })) {
      this.#endOutage()
      return this.#logChange(false)
    }
    this.#confirmedUntilMs = this.#nowMs + peerLimits.outageReportMs
    // This agent may have been cut off before the outage, while a group rebalanced or a permission was revoked.
    const isBehind = reports.some((report) => report !== undefined && report.groupsSeq > log.state.seq)
    this.#groupsFrozenUntilMs = isBehind ? -Infinity : this.#nowMs + coordinatorLimits.groupCoordinatorDoubtMs
    this.#latch.openUnsafe()
    return this.#logChange(true)
  }

  #endOutage(): void {
    this.#confirmedUntilMs = -Infinity
    this.#latch.closeUnsafe()
  }

  #logChange(isOutageNow: boolean): Effect.Effect<void> {
    if (this.#isLogged === isOutageNow) return Effect.void
    this.#isLogged = isOutageNow
    return logEvent(isOutageNow ? "database.outage_confirmed" : "database.outage_ended")
  }

  /** An agent becomes silent only during a confirmed outage. At other times, the fault may be this agent's own. */
  #noteSilent(): void {
    const before = this.#silent
    const isSilent = ({ hasFailed, pingingSinceMs = Infinity }: Contact): boolean =>
      hasFailed || this.#nowMs - pingingSinceMs >= peerLimits.outageSilentMs
    const silent = [...this.#contacts]
      .filter(([session, contact]) => isSilent(contact) && (before.has(session) || this.isConfirmed()))
      .map(([session]) => session)
    if (silent.length !== before.size || silent.some((session) => !before.has(session))) this.#silent = new Set(silent)
  }
}

const stateOf = (report: OutageReport | undefined): Witness["state"] => {
  if (report === undefined) return "silent"
  return report.stalledMs >= peerLimits.outageSuspectedMs ? "stalled" : "committing"
}

interface Witness {
  readonly region: string
  readonly state: "stalled" | "committing" | "silent"
}

interface Electorate {
  /** The regions that run agents. They come from the topology, because a cut-off agent's member list may be outdated. */
  readonly regions: ReadonlyArray<string>
  /** False if the database can commit in a region that is cut off. Every region must then confirm the outage. */
  readonly isMajorityEnough: boolean
}

/**
 * Decides whether the database is down for all agents, or whether this agent may only be cut off.
 *
 * An agent that responds and can commit disproves an outage. An agent that does not respond may be dead, or may be
 * working on the other side of a partition. Such agents must therefore be a minority, in which a database that
 * replicates across regions cannot commit.
 */
export const isOutage = (witnesses: ReadonlyArray<Witness>, { regions, isMajorityEnough }: Electorate): boolean => {
  if (witnesses.some(({ state }) => state === "committing")) return false
  const shares = regions.map((region) => stalledShareOf(witnesses.filter((witness) => witness.region === region)))
  if (regions.length === 1) return shares[0]! > 1 / 2
  const confirming = shares.filter((share) => share >= 1 / 2).length
  return isMajorityEnough ? confirming > regions.length / 2 : confirming === regions.length
}

const stalledShareOf = (witnesses: ReadonlyArray<Witness>): number =>
  witnesses.filter(({ state }) => state === "stalled").length / Math.max(1, witnesses.length)

/** Returns `Electorate.isMajorityEnough` for a database, or undefined if its configuration is unknown. */
export const isMajorityEnoughFor = (database: DatabaseDurability): boolean | undefined => {
  // All agents run on the machine of a local database, so no partition separates them.
  if (database.kind === "local") return true
  return database.survives === "unknown" ? undefined : database.survives === "region"
}
