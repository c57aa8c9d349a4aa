/**
 * The simulated SQL database. One in-memory store (backends/metadata/memory.ts) holds the data, and each process
 * accesses it through a client with latency and faults, within the port's contract.
 *
 * A statement travels to the leaseholder's region, waits for a quorum if it writes, and takes effect atomically. Its
 * response then travels back. If a port call needs several SQL statements, each of them succeeds or fails separately. A
 * statement that was sent continues without its caller: it may take effect after a timeout, after the caller's death,
 * or twice. An error is `definite` only if the statement certainly has no effect. Every statement has its own delays
 * and faults, so appends that are in flight together take effect in any order, or not at all.
 *
 * The leaseholder needs a majority of the regions. If it is cut off or its region is down, it executes nothing, and the
 * lease moves to another region after a delay.
 */
import { Clock, Context, Effect, Exit } from "effect"
import { queueForLatch } from "#backends/emulation/latches.ts"
import { listsBegin } from "#core/log/format/segment-list.ts"
import { decorated, makeStoreFromCalls, READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { anchorOf, firstSeqOf } from "#backends/metadata/row-anchor.ts"
import { mapBuffers } from "#backends/threads/messages.ts"
import { ABORT_PAGE_VERSION } from "#core/log/checkpoint/abort-page.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type LogRow,
  type MetadataError,
  type MetadataStore,
  type MissingCopy,
  type NewRow,
  type SegmentList,
  type StrayRows
} from "#core/ports/metadata-store.ts"
import { withTimeouts } from "#backends/metadata/timeouts.ts"
import { makeRestorableDatabase } from "../../fakes/restorable-database.ts"
import { type Place, Process, type ProcessClock } from "../engine/process.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { EPOCH_MS, type World } from "../engine/world.ts"
import { type Links, roundTripMs } from "../network/links.ts"
import { afterOthers, failure, inTime } from "./database-errors.ts"
import { JoinedRows } from "./joined-rows.ts"
import { RandomFaults } from "./random-faults.ts"
import { RowHistory } from "./row-history.ts"
import { UnreplicatedRows } from "./unreplicated-rows.ts"

export type Store = MetadataStore["Service"]

export type DatabaseFault =
  /** The statement has no effect, and the caller gets a definite error (a refused connection, or SQLSTATE 40001). */
  | "refused"
  /** The database rejects the caller's password or certificate. The error is definite, and retries do not help. */
  | "denied"
  /** The statement never reaches the database, and the caller gets no response. */
  | "lost"
  /**
   * The connection breaks before or after the statement takes effect. The caller cannot tell which (SQLSTATE 40003).
   */
  | "reset-before"
  | "reset-after"
  /** The call hangs before or after the statement takes effect. */
  | "hang-before"
  | "hang-after"
  /** The statement is delayed, and may take effect long after its caller has timed out. */
  | "late"
  /** The statement is delivered again later, and the caller gets the first response. */
  | "twice"
  /** The statement is delivered again later, and the caller gets the second response. */
  | "resent"
  /** The connection of an append breaks, and its row is visible although no standby has it (unreplicated-rows.ts). */
  | "unreplicated"

/** The faults that a schedule may inject into any statement. */
export const DATABASE_FAULTS: ReadonlyArray<DatabaseFault> = [
  "refused",
  "reset-before",
  "reset-after",
  "hang-before",
  "hang-after",
  "late",
  "twice",
  "resent",
  "unreplicated"
]

/** The read-only statements, whose errors are always definite. */
const READS: ReadonlySet<string> = new Set([...READ_OPERATIONS, "trimmable"])

/** These calls change nothing, but wait for a standby as writes do. */
const CONFIRMATIONS: ReadonlySet<string> = new Set(["confirm", "verifyPrimary"])

const UNREPLICATED_MS_MAX = 3_000
const UNREPLICATED_LOSS_CHANCE = 0.6
/** The chance that an append which waits for the missing standby becomes visible too. */
const ALSO_UNREPLICATED_CHANCE = 0.5
const SERVICE_MS_MAX = 2
const LATE_MS_MIN = 50
const LATE_MS_MAX = 30_000
/** How often a statement without a quorum checks again. */
const QUORUM_POLL_MS = 100
/** The lease moves to another region after this long without a majority. */
const LEASE_MS_MIN = 3_000
const LEASE_MS_MAX = 12_000

/** Observes each write at the moment when it takes effect. A row takes effect when it joins the log (joined-rows.ts). */
export interface DatabaseWatcher {
  readonly appended: (row: LogRow, caller: Process) => void
  readonly missingRecorded: (copies: ReadonlyArray<MissingCopy>) => void
  readonly missingForgotten: (copies: ReadonlyArray<CopyName>) => void
}

export interface ClockErrorSince {
  readonly atMs: number
  readonly aheadMs: number
}

export type CopyName = Pick<MissingCopy, "segmentId" | "bucket" | "isDamaged">

interface Call {
  readonly process: Process
  readonly operation: string
  readonly args: ReadonlyArray<unknown>
  readonly isRead: boolean
  /** The server to which the statement was sent (see `breakConnections`). */
  readonly server: number
  /** The row of an append. */
  readonly row: LogRow | undefined
  readonly execute: () => Exit.Exit<unknown, MetadataError>
  readonly end: (outcome: Exit.Exit<unknown, MetadataError>) => void
}

export const keyOfList = ({ bucketSet, periodMs, throughSeq }: SegmentList): string =>
  `${bucketSet} ${periodMs} ${throughSeq}`

export class SimDatabase {
  readonly #world: World
  readonly #links: Links
  readonly #random: Prng
  readonly #replicas: ReadonlyArray<Place>
  readonly #darkRegions = new Set<string>()
  readonly #listsWrittenAtMs = new Map<string, number>()
  #home: Place
  #isLeaseMoving = false
  #server = 0
  readonly #openCalls = new Set<Call>()
  /** The primary that `promote` has replaced. It is no standby of its successor. */
  #replaced: Place | undefined
  /** The active outages. The latest one determines the behaviour. */
  #outages: ReadonlyArray<{ readonly manner: "refuse" | "hang" }> = []
  readonly faults = new RandomFaults<DatabaseFault>()
  readonly unreplicated = new UnreplicatedRows()
  readonly history = new RowHistory()
  readonly #authors = new WeakMap<NewRow, Process>()
  readonly #joined = new JoinedRows((shard, seq) => this.rowAt(shard, seq))
  readonly truth: Store
  /** Takes a snapshot of the data, and returns a function that restores it. */
  readonly snapshot: () => () => void
  /** Deletes all data. */
  readonly drop: () => void
  readonly clock: ProcessClock
  /** The history of the clock's offset from the true time, oldest first. */
  readonly clockErrors: Array<ClockErrorSince> = [{ atMs: EPOCH_MS, aheadMs: 0 }]
  /**
   * Whether an older version without segment lists has flushed the log's first window. Writes of its lists are dropped.
   */
  isFirstWindowUnlisted: boolean
  /** The number of times that an agent has read a page of aborted transactions. */
  abortPagesRead = 0
  /** The region of PostgreSQL's primary, as reported to agents. CockroachDB has none. */
  primaryRegion: string | undefined = undefined
  /** On CockroachDB, scans and writes wait for each other (backends/emulation/latches.ts). */
  kind: "postgres" | "cockroachdb" = "postgres"
  readonly #latches = new Map<number, number>()
  watcher: DatabaseWatcher = { appended: () => {}, missingRecorded: () => {}, missingForgotten: () => {} }

  constructor(world: World, links: Links, regions: ReadonlyArray<string>) {
    this.#world = world
    this.#links = links
    this.#random = streamOf(world.seed, "database")
    this.isFirstWindowUnlisted = streamOf(world.seed, "older program").chance(0.15)
    this.#replicas = regions.map((region) => ({ name: `database@${region}`, region }))
    this.#home = this.#replicas[0]!
    this.clock = new Process(world, { name: "database", region: regions[0]!, generation: 0 }).clock
    const context = Context.make(Clock.Clock, this.clock)
    const { store, snapshot } = Effect.runSync(makeRestorableDatabase)
    this.truth = store
    this.snapshot = () => {
      const parts = [snapshot(), this.#joined.snapshot()]
      return () => parts.forEach((putBack) => putBack())
    }
    this.drop = this.snapshot()
    const runTruth = Effect.runSyncExitWith(context)
    this.#runTruth = (effect) => {
      const exit = runTruth(effect)
      if (Exit.hasDies(exit))
        world.fail("contract", "the database was asked for what its port does not allow", { why: String(exit) })
      return exit
    }
    links.onChange(() => this.#watchLease())
  }

  readonly #runTruth: <A>(effect: Effect.Effect<A, MetadataError>) => Exit.Exit<A, MetadataError>

  get homeRegion(): string {
    return this.#home.region
  }

  /** Shifts the clock by `byMs`, and returns a function that reverts the shift. */
  setClock(byMs: number): () => void {
    const beforeMs = this.clock.currentTimeMillisUnsafe()
    this.clock.jump(byMs)
    const leaptMs = this.clock.currentTimeMillisUnsafe() - beforeMs
    this.clockErrors.push({ atMs: EPOCH_MS + this.#world.nowMs, aheadMs: this.clockErrors.at(-1)!.aheadMs + leaptMs })
    return () => void this.setClock(-leaptMs)
  }

  /** The current time with the highest offset that the clock has ever had. Agents may still be using that offset. */
  get latestMs(): number {
    const mostMs = Math.max(...this.clockErrors.map(({ aheadMs }) => aheadMs))
    return this.clock.currentTimeMillisUnsafe() - this.clockErrors.at(-1)!.aheadMs + mostMs
  }

  /** Makes the database unavailable until the returned function is called. */
  away(manner: "refuse" | "hang"): () => void {
    const outage = { manner }
    this.#outages = [...this.#outages, outage]
    return () => {
      this.#outages = this.#outages.filter((other) => other !== outage)
    }
  }

  get #away(): "refuse" | "hang" | undefined {
    return this.#outages.at(-1)?.manner
  }

  /** Takes the region's replica down until the returned function is called. */
  darken(region: string): () => void {
    this.#darkRegions.add(region)
    this.#watchLease()
    return () => {
      this.#darkRegions.delete(region)
      this.#watchLease()
    }
  }

  /** Switches to another server, so that the statements in flight never take effect. */
  breakConnections(): void {
    this.#server++
    this.unreplicated.visible.clear()
  }

  /**
   * Promotes PostgreSQL's standby in this region. As in the adapter, the calls to the old primary then fail. The new
   * primary completes no statement until the returned function is called, when the other standby follows it.
   */
  promote(region: string): () => void {
    this.breakConnections()
    this.#replaced = this.#home
    this.#home = this.#replicas.find((replica) => replica.region === region)!
    this.primaryRegion = region
    this.#isLeaseMoving = true
    for (const call of this.#openCalls) this.#answer(call, this.#home, failure(call, "Unavailable", "indefinite"))
    return () => void (this.#isLeaseMoving = false)
  }

  healAll(): void {
    this.faults.clear()
    this.#darkRegions.clear()
    this.#outages = []
  }

  /** Runs a call directly on the data, without latency or faults. */
  readTruth<A>(effect: Effect.Effect<A, MetadataError>): A {
    const exit = this.#runTruth(effect)
    if (Exit.isSuccess(exit)) return exit.value
    throw new Error(`the truth cannot be read: ${String(exit.cause)}`)
  }

  /** Returns when an agent's latest write of the list arrived, by the database's clock. */
  writtenAtMs(list: SegmentList): number | undefined {
    return this.#listsWrittenAtMs.get(keyOfList(list))
  }

  /** Returns the client through which a process accesses the database. */
  storeOf(process: Process): Store {
    const store = this.#remoteStoreOf(process)
    const { onTransfer } = this.#links
    if (onTransfer === undefined) return store
    return makeStoreFromCalls((operation, args) => {
      mapBuffers(args, (bytes) => (onTransfer(process, this.#home, bytes), bytes))
      const member: unknown = store[operation]
      return typeof member === "function" ? member(...args) : member
    })
  }

  #remoteStoreOf(process: Process): Store {
    const { truth } = this
    return withTimeouts({
      ...decorated(this.unreplicated.over(truth), (operation, effect, args) =>
        this.#call(process, operation, () => this.#runTruth(effect), { args })
      ),
      append: (row) => this.#call(process, "append", () => this.#append(process, row), { row }),
      discard: (strays) => this.#call(process, "discard", () => this.#discard(process, strays)),
      load: (loaded) =>
        this.#call(process, "load", () => {
          this.#joined.loaded(loaded.rows ?? [])
          return this.#runTruth(truth.load(loaded))
        }),
      trim: (options) => this.#trimInParts(process, options),
      writeIndexPages: (pages) =>
        this.#writeInParts("writeIndexPages", pages, (some) =>
          this.#call(process, "writeIndexPages", () => this.#runTruth(truth.writeIndexPages(some)))
        ),
      findIndexPage: (request) =>
        this.#call(process, "findIndexPage", () => {
          if (this.readTruth(truth.findIndexPage(request))?.page[0] === ABORT_PAGE_VERSION) this.abortPagesRead++
          return this.#runTruth(truth.findIndexPage(request))
        }),
      readIndexPages: (ranges) =>
        this.#call(process, "readIndexPages", () => {
          const exit = this.#runTruth(truth.readIndexPages(ranges))
          const pages = Exit.isSuccess(exit) ? exit.value.flat() : []
          this.abortPagesRead += pages.filter(({ page }) => page[0] === ABORT_PAGE_VERSION).length
          return exit
        }),
      writeSegmentLists: (lists) => this.#writeListsInParts(process, lists),
      // The older version would not look for the marker that it has omitted, so the flusher's check must find one.
      segmentLists: (query, purpose) =>
        this.isFirstWindowUnlisted && purpose === "request" && query.bucketSet === ""
          ? Effect.succeed([listsBegin(query.shard)])
          : this.#call(process, "segmentLists", () => this.#runTruth(truth.segmentLists(query))),
      recordMissingCopies: (copies) =>
        this.#call(process, "recordMissingCopies", () => {
          this.watcher.missingRecorded(copies)
          return this.#runTruth(truth.recordMissingCopies(copies))
        }),
      forgetMissingCopies: (copies) =>
        this.#call(process, "forgetMissingCopies", () => {
          this.watcher.missingForgotten(copies)
          return this.#runTruth(truth.forgetMissingCopies(copies))
        })
    })
  }

  rowAt(shard: number, seq: number): LogRow | undefined {
    return this.readTruth(this.truth.read({ shard, after: seq - 1, limit: 1 })).find((row) => row.seq === seq)
  }

  #append(process: Process, row: NewRow): Exit.Exit<"appended" | "taken", MetadataError> {
    if (this.unreplicated.visible.has(row.seq)) return Exit.succeed("taken")
    const exit = this.#runTruth(this.truth.append(row))
    this.#world.trace.add(process.name, () => {
      const outcome = Exit.isSuccess(exit) ? exit.value : "failed"
      return `INSERT seq ${row.seq} epoch ${row.epoch} nonce ${row.nonce.slice(0, 8)}: ${outcome}`
    })
    if (Exit.isSuccess(exit) && exit.value === "appended") {
      this.unreplicated.nonces.delete(row.nonce)
      for (const joined of this.#joined.inserted({ row, author: process })) {
        this.history.joinedAtMs.set(joined.row.nonce, this.latestMs)
        this.watcher.appended(joined.row, joined.author)
      }
    }
    return exit
  }

  #discard(process: Process, strays: StrayRows): Exit.Exit<void, MetadataError> {
    const { shard, rows } = strays
    const stored = rows.filter(({ seq, nonce }) => this.rowAt(shard, seq)?.nonce === nonce)
    const exit = this.#runTruth(this.truth.discard(strays))
    for (const { seq, nonce } of stored.filter(({ seq }) => this.rowAt(shard, seq) === undefined)) {
      this.#world.trace.add(process.name, () => `DELETE seq ${seq} nonce ${nonce.slice(0, 8)}`)
      if (!this.#joined.isOutside({ nonce })) this.#world.fail("chain", "a row of the log is discarded", { seq })
    }
    return exit
  }

  #appendUnreplicated(process: Process, row: NewRow): Exit.Exit<void> {
    const { visible } = this.unreplicated
    const anchor = anchorOf(row)
    const isAnchored = anchor.nonces.every(
      (nonce, at) => this.rowAt(row.shard, firstSeqOf(anchor) + at)?.nonce === nonce
    )
    if (!isAnchored || visible.has(row.seq) || this.rowAt(row.shard, row.seq) !== undefined) return Exit.void
    if (visible.size === 0) this.#scheduleFailover(row)
    this.unreplicated.show(row)
    this.#authors.set(row, process)
    this.#world.trace.add("database", () => `shows row ${row.seq}, which no standby has`)
    return Exit.void
  }

  /** The standby takes over with any subset of the unreplicated rows. */
  #scheduleFailover(first: NewRow): void {
    const { visible } = this.unreplicated
    this.#world.after(this.#random.magnitude(LATE_MS_MIN, UNREPLICATED_MS_MAX), undefined, () => {
      if (visible.get(first.seq) !== first) return
      const rows = [...visible.values()]
      visible.clear()
      for (const row of rows) {
        if (!this.#random.chance(UNREPLICATED_LOSS_CHANCE)) this.#append(this.#authors.get(row)!, row)
        else this.#world.trace.add("database", () => `fails over, and loses row ${row.seq}`)
      }
    })
  }

  /** Looks up the trimmable rows, and deletes them in two statements. Any fault may occur between the statements. */
  #trimInParts(
    process: Process,
    { shard, through }: { readonly shard: number; readonly through: number }
  ): Effect.Effect<number, MetadataError> {
    const { truth } = this
    const trim = (last: number) =>
      this.#call(process, "trim", () => this.#runTruth(truth.trim({ shard, through: last })))
    const looked = this.#call(process, "trimmable", () => Exit.succeed(this.#trimmable(shard, through)))
    const parts = Effect.flatMap(looked, (seqs) => {
      const last = seqs.at(-1)
      if (last === undefined) return Effect.succeed(0)
      return Effect.flatMap(trim(this.#random.pick(seqs)), (some) =>
        Effect.map(Effect.mapError(trim(last), afterOthers), (rest) => some + rest)
      )
    })
    return inTime("trim", parts)
  }

  /** Returns the seqs of the oldest rows that one call may delete. */
  #trimmable(shard: number, through: number): ReadonlyArray<number> {
    const { seq: newest } = this.readTruth(this.truth.tail(shard))
    const seqs: Array<number> = []
    for (let after = 0; ;) {
      const rows = this.readTruth(this.truth.read({ shard, after, limit: portLimits.logRowsPerRead }))
      for (const { seq, isKept } of rows) {
        after = seq
        if (seq > through || seq >= newest || seqs.length === portLimits.logRowsPerTrim) return seqs
        if (!isKept) seqs.push(seq)
      }
      if (rows.length === 0) return seqs
    }
  }

  /** A real adapter splits a large write into several statements. This one splits it into two at a random point. */
  #writeInParts<T>(name: string, rows: ReadonlyArray<T>, write: (some: typeof rows) => ReturnType<Store["load"]>) {
    return Effect.suspend(() => {
      const cut = Math.floor(this.#random.next() * rows.length)
      if (cut === 0) return write(rows)
      const rest = Effect.mapError(write(rows.slice(cut)), afterOthers)
      return inTime(name, Effect.andThen(write(rows.slice(0, cut)), rest))
    })
  }

  #writeListsInParts(process: Process, lists: ReadonlyArray<SegmentList>): Effect.Effect<void, MetadataError> {
    const write = (some: ReadonlyArray<SegmentList>) =>
      this.#call(process, "writeSegmentLists", () => {
        if (this.isFirstWindowUnlisted && some.every(({ throughSeq }) => throughSeq === 1)) return Exit.void
        for (const list of some) this.#listsWrittenAtMs.set(keyOfList(list), this.clock.currentTimeMillisUnsafe())
        return this.#runTruth(this.truth.writeSegmentLists(some))
      })
    return this.#writeInParts("writeSegmentLists", lists, write)
  }

  /** Runs one statement of the process, with the timeout of the adapter. */
  #call<A>(
    process: Process,
    operation: string,
    execute: () => Exit.Exit<A, MetadataError>,
    { row, args = [] }: { readonly row?: LogRow; readonly args?: ReadonlyArray<unknown> } = {}
  ): Effect.Effect<A, MetadataError> {
    return Effect.callback<A, MetadataError>((resume) => {
      const world = this.#world
      const forget = (): void => {
        this.#openCalls.delete(call)
        timer.run = undefined
      }
      const end = (outcome: Exit.Exit<unknown, MetadataError>): void => {
        if (!this.#openCalls.has(call)) return
        forget()
        resume(outcome as Exit.Exit<A, MetadataError>)
      }
      const isRead = READS.has(operation)
      const call: Call = { process, operation, args, isRead, server: this.#server, row, execute, end }
      const timer = world.after(limits.metadataTimeoutMs, process, () => end(failure(call, "TimedOut", "indefinite")))
      this.#openCalls.add(call)
      this.#send(call)
      return Effect.sync(forget)
    })
  }

  #send(call: Call): void {
    const { process, operation, row } = call
    if (row !== undefined && !this.#joined.sent(row))
      this.#world.fail("chain", "a row names a predecessor that was never sent to the slot before it", { seq: row.seq })
    const bytes = row?.entry.length ?? 0
    const fault = this.faults.draw(this.#random, { caller: process.name, operation, bytes })
    if (fault !== undefined) this.#world.trace.add("database", () => `${operation} of ${process.name}: ${fault}`)
    const home = this.#home
    if (fault === "denied") {
      this.#links.send(process, home, () => this.#answer(call, home, failure(call, "Misconfigured", "definite")))
      return
    }
    if (fault === "lost") return
    if (this.#away === "refuse" || fault === "refused") {
      this.#links.send(process, home, () => this.#answer(call, home, failure(call, "Unavailable", "definite")))
      return
    }
    if (fault === "hang-before" || this.#away === "hang") {
      // Half of these statements are lost, and the others take effect much later.
      if (this.#random.chance(0.5)) return
      this.#world.after(this.#random.magnitude(LATE_MS_MIN, LATE_MS_MAX), undefined, () =>
        this.#execute(call, "silent")
      )
      return
    }
    const delayMs = fault === "late" ? this.#random.magnitude(LATE_MS_MIN, LATE_MS_MAX) : 0
    this.#world.after(delayMs, undefined, () => this.#links.send(process, home, () => this.#arrive(call, fault)))
  }

  #arrive(call: Call, fault: DatabaseFault | undefined): void {
    const home = this.#home
    if (this.#away !== undefined) {
      if (this.#away === "refuse") this.#answer(call, home, failure(call, "Unavailable", "indefinite"))
      return
    }
    switch (fault) {
      case "reset-before":
        return this.#answer(call, home, failure(call, "Unavailable", "indefinite"))
      case "reset-after":
        return this.#execute(call, "broken")
      case "unreplicated": {
        const { process, row } = call
        if (row === undefined) return this.#execute(call, "answer")
        return this.#execute({ ...call, execute: () => this.#appendUnreplicated(process, row) }, "broken")
      }
      case "hang-after":
        return this.#execute(call, "silent")
      case "twice":
        this.#execute(call, "answer")
        return this.#again(call, "silent")
      case "resent":
        this.#execute(call, "silent")
        return this.#again(call, "answer")
      default:
        return this.#execute(call, "answer")
    }
  }

  #again(call: Call, reply: Reply): void {
    const delayMs = this.#random.magnitude(LATE_MS_MIN, LATE_MS_MAX)
    this.#world.after(delayMs, undefined, () => this.#execute(call, reply))
  }

  /** Executes the statement at the leaseholder. A write first waits for the quorum. */
  #execute(call: Call, reply: Reply): void {
    const serviceMs = this.#random.next() * SERVICE_MS_MAX
    const quorumMs = commits(call) ? this.#quorumMs() * (1 + 0.1 * this.#random.next()) : 0
    const latched = { ...call, heldMs: serviceMs + quorumMs }
    const waitMs = this.kind === "cockroachdb" ? queueForLatch(this.#latches, latched, this.#world.nowMs) : 0
    this.#world.after(waitMs + serviceMs + quorumMs, undefined, () => this.#takeEffect(call, reply))
  }

  #takeEffect(call: Call, reply: Reply): void {
    if (call.server !== this.#server) return
    const { visible } = this.unreplicated
    const { process, row } = call
    const lacksStandby = visible.size > 0 && commits(call) && !visible.has(row?.seq ?? 0)
    if (lacksStandby && row !== undefined && reply === "answer" && this.#random.chance(ALSO_UNREPLICATED_CHANCE)) {
      this.#appendUnreplicated(process, row)
      return this.#answer(call, this.#home, failure(call, "Unavailable", "indefinite"))
    }
    if (lacksStandby || this.#isLeaseMoving || this.#away !== undefined || !this.#hasMajority(this.#home)) {
      this.#world.after(QUORUM_POLL_MS, undefined, () => this.#takeEffect(call, reply))
      return
    }
    const outcome = call.execute()
    if (reply === "silent") return
    this.#answer(call, this.#home, reply === "answer" ? outcome : failure(call, "Unavailable", "indefinite"))
  }

  #answer(call: Call, from: Place, outcome: Exit.Exit<unknown, MetadataError>): void {
    const { process } = call
    this.#links.send(from, process, () => this.#world.after(0, process, () => call.end(outcome)))
  }

  // --- The leaseholder ---

  /** Returns the round-trip time to the nearest other replica. */
  #quorumMs(): number {
    const others = this.#replicas.filter((replica) => replica !== this.#home && replica !== this.#replaced)
    return Math.min(...others.map((replica) => roundTripMs(this.#home.region, replica.region)))
  }

  #hasMajority(leaseholder: Place): boolean {
    if (this.#darkRegions.has(leaseholder.region)) return false
    const reached = this.#replicas.filter(
      (replica) =>
        !this.#darkRegions.has(replica.region) &&
        (replica === leaseholder ||
          (!this.#links.isCut(replica, leaseholder) && !this.#links.isCut(leaseholder, replica)))
    )
    return reached.length * 2 > this.#replicas.length
  }

  /** Is called on every change of the network. A leaseholder without a majority loses its lease after a delay. */
  #watchLease(): void {
    if (this.#isLeaseMoving || this.#hasMajority(this.#home)) return
    this.#isLeaseMoving = true
    this.#world.after(this.#random.between(LEASE_MS_MIN, LEASE_MS_MAX), undefined, () => {
      this.#isLeaseMoving = false
      const able = this.#replicas.filter((replica) => this.#hasMajority(replica))
      if (able.length === 0) {
        this.#world.after(QUORUM_POLL_MS, undefined, () => this.#watchLease())
        return
      }
      if (!able.includes(this.#home)) this.#home = this.#random.pick(able)
      this.#world.trace.add("database", () => `the lease is in ${this.#home.region}`)
    })
  }
}

const commits = ({ isRead, operation }: Call): boolean => !isRead || CONFIRMATIONS.has(operation)

type Reply = "answer" | "broken" | "silent"
