/**
 * The metadata database in virtual time. The in-memory store holds the real rows, and this model adds the time.
 *
 * A statement waits for a connection of its pool, travels to the database's region, takes the server's time for its
 * rows and bytes, and travels back. A write also waits for the nearest other region. The server runs any number of
 * statements at once, so its total time is reported as the number of cores that it would need.
 */
import { Clock, Context, Effect, Exit } from "effect"
import { POOL_SIZES, type CallClass, callClassOf } from "#backends/metadata/call-classes.ts"
import { makeDatabase } from "#backends/metadata/memory.ts"
import { makeStoreFromCalls, type Operation, READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type DeletedPages, MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type World } from "../../simulation/engine/world.ts"
import { costOf, DRIVER_COST, SERVER_TIME } from "./costs.ts"
import { quorumMs, type Region, REGIONS, roundTripMs } from "./regions.ts"
import { type Activity, clockOf, type Thread } from "./thread.ts"

export interface Size {
  rows: number
  bytes: number
}

/** An agent, with its pools of connections. */
export interface Client {
  readonly region: Region
  readonly thread: Thread
}

interface Pool {
  inUse: number
  readonly waiting: Array<() => void>
}

type Outcome = Exit.Exit<unknown, MetadataError>

interface Statement {
  readonly operation: Operation
  readonly args: ReadonlyArray<unknown>
  /** Makes the statement take effect, and returns its outcome and the rows that it has read or changed. */
  readonly execute: () => { readonly outcome: Outcome; readonly size: Size }
}

/** A statement to a database that is down fails after this time. */
const REFUSED_AFTER_MS = 1_000

export class Database {
  /** The regions with a live server. The first one has the primary. */
  regions: ReadonlyArray<Region> = REGIONS
  isAvailable = true
  readonly written: Size = { rows: 0, bytes: 0 }
  readonly read: Size = { rows: 0, bytes: 0 }
  readonly totals = { statements: 0, serverMs: 0 }
  private readonly world: World
  private readonly memory = Effect.runSync(makeDatabase)
  private readonly pools = new Map<Client, Map<CallClass, Pool>>()
  private readonly runNow: <A>(effect: Effect.Effect<A, MetadataError>) => Exit.Exit<A, MetadataError>

  constructor(world: World) {
    this.world = world
    const clock = clockOf(world, (wake) => wake())
    this.runNow = Effect.runSyncExitWith(Context.make(Clock.Clock, clock))
  }

  /** Gives direct access to the rows, which takes no virtual time. */
  direct<A>(call: (store: typeof this.memory.store) => Effect.Effect<A, MetadataError>): A {
    const exit = this.runNow(call(this.memory.store))
    if (Exit.isFailure(exit)) throw new Error(`the in-memory database failed: ${String(exit.cause)}`)
    return exit.value
  }

  /** Counts the stored rows, and the bytes of their entries, pages, lists and checkpoints. */
  stored(): Size {
    return sizeOf(this.memory.contents)
  }

  storeOf(client: Client, activity: Activity): MetadataStore["Service"] {
    const calls = makeStoreFromCalls((operation, args) =>
      Effect.callback((resume) => {
        const statement = { operation, args, execute: () => this.execute(operation, args) }
        this.call(client, activity, statement, (outcome) => client.thread.run(activity, () => resume(outcome as never)))
      })
    )
    // Every simulated statement completes or times out by itself, so the store needs no deadline of its own.
    return calls as MetadataStore["Service"]
  }

  /** Sends a statement, and calls `done` when the client's thread has received the response. */
  call(client: Client, activity: Activity, statement: Statement, done: (outcome: Outcome) => void): void {
    const { world } = this
    const { operation } = statement
    const name = callClassOf(operation, statement.args)
    const pool = this.poolOf(client, name)
    const deadlineMs = world.nowMs + limits.metadataTimeoutMs
    const respond = (outcome: Outcome, { rows, bytes }: Size): void =>
      client.thread.work(activity, costOf(DRIVER_COST, bytes, 1, rows), () => {
        done(outcome)
        pool.inUse--
        pool.waiting.shift()?.()
      })
    const fail = (reason: "TimedOut" | "Unavailable"): void =>
      respond(Exit.fail(new MetadataError({ reason, outcome: "definite", operation, cause: "simulated" })), NOTHING)
    const start = (): void => {
      pool.inUse++
      if (world.nowMs > deadlineMs) return fail("TimedOut")
      if (!this.isAvailable) return void world.after(REFUSED_AFTER_MS, undefined, () => fail("Unavailable"))
      const oneWayMs = roundTripMs(client.region, this.regions[0]!) / 2
      const replicationMs = READ_OPERATIONS.has(operation) ? 0 : quorumMs(this.regions[0]!, this.regions)
      world.after(oneWayMs + replicationMs, undefined, () => {
        const { outcome, size, serverMs } = this.serve(statement)
        world.after(serverMs + oneWayMs, undefined, () => respond(outcome, size))
      })
    }
    client.thread.send(() => (pool.inUse < POOL_SIZES[name] ? start() : void pool.waiting.push(start)))
  }

  private serve({ operation, execute }: Statement) {
    const { outcome, size } = execute()
    const isRead = READ_OPERATIONS.has(operation)
    const total = isRead ? this.read : this.written
    total.rows += size.rows
    total.bytes += size.bytes
    const serverMs = costOf(isRead ? SERVER_TIME.read : SERVER_TIME.write, size.bytes, 1, size.rows)
    this.totals.statements++
    this.totals.serverMs += serverMs
    return { outcome, size, serverMs }
  }

  private execute(operation: Operation, args: ReadonlyArray<unknown>): ReturnType<Statement["execute"]> {
    const member = this.memory.store[operation] as unknown
    const outcome = this.runNow(typeof member === "function" ? member(...args) : member) as Outcome
    const result = Exit.isSuccess(outcome) ? outcome.value : undefined
    if (READ_OPERATIONS.has(operation)) return { outcome, size: sizeOf(result) }
    const size = sizeOf(args)
    return { outcome, size: { ...size, rows: Math.max(size.rows, deletedRowsOf(operation, result)) } }
  }

  private poolOf(client: Client, name: CallClass): Pool {
    const pools = this.pools.get(client) ?? new Map<CallClass, Pool>()
    const pool = pools.get(name) ?? { inUse: 0, waiting: [] }
    this.pools.set(client, pools.set(name, pool))
    return pool
  }
}

const NOTHING: Size = { rows: 0, bytes: 0 }

/** A purge does not report how many pages it has deleted, so each of its statements counts as full. */
const deletedRowsOf = (operation: Operation, result: unknown): number => {
  if (operation === "deleteIndexPages") return result === undefined ? 0 : portLimits.indexPagesPerDelete
  if (operation === "deleteIndexPagesBefore") return (result as DeletedPages | undefined)?.pages ?? 0
  return typeof result === "number" ? result : 0
}

/** A row is an object with a payload or an object key. Its other columns and the table's indexes are not counted. */
export const sizeOf = (value: unknown, size: Size = { rows: 0, bytes: 0 }): Size => {
  if (typeof value !== "object" || value === null) return size
  const row = value as Readonly<Record<string, unknown>>
  const payload = row["page"] ?? row["bytes"] ?? row["entry"] ?? row["list"] ?? row["body"] ?? row["objectKey"] ?? value
  if (payload instanceof Uint8Array || typeof payload === "string") {
    size.rows++
    size.bytes += payload.length
  } else {
    for (const part of value instanceof Map || Array.isArray(value) ? value.values() : Object.values(row))
      sizeOf(part, size)
  }
  return size
}
