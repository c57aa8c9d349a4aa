/**
 * Keeps agents from relying on the reads of a primary that has been replaced.
 *
 * Such a server commits nothing, because its synchronous standbys have left, but it still responds to reads. A failover
 * must ensure that the new primary commits nothing for `postgresPromotionGapMs` after the start of the last write that
 * the old one has confirmed. A confirmed write is therefore a lease on its server:
 *
 *     write starts         read starts       lease ends    earliest commit of a successor
 *     0 ms ................ 900 ms ........... 1,300 ms .... 1,500 ms
 *
 * Only the read's start matters, because a read need not see later commits. The write may also start after the read.
 * An agent's membership renewals extend the lease every second, so its reads normally need no write of their own.
 *
 * Invariants:
 * - A read succeeds only if its server has confirmed a write of this process that started less than `postgresLeaseMs`
 *   before the read, or later. `mayBeOutdated` lists the exceptions.
 * - Each statement reports its own server, because a pooler may send every statement to another one.
 * - A read that waits for a write holds no connection, and all such reads share one write.
 */
import { type Clock, Effect } from "effect"
import { callClassOf } from "#backends/metadata/call-classes.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type Arguments, type Operation } from "#backends/metadata/store-calls.ts"
import { makeLeaseClock } from "#core/runtime/lease-clock.ts"
import { confirmationOverdue, LOCK_KEY } from "./confirmation.ts"
import { type PostgresDatabase, type Run } from "./database.ts"
import { refusal } from "./failure.ts"
import { confirmStatements } from "./statements.ts"

/** The start of a statement on the lease clock, and its server (`StatementResult.serverKey`). */
interface Start {
  readonly serverKey: string
  readonly atMs: number
}

/**
 * Consumers must be able to fetch while the primary has no standby. A page never changes, and a fetch reports an error
 * if the page of its offset is missing, so an old primary cannot mislead it. The time and the server's id are not data.
 */
export const mayBeOutdated = (operation: Operation, args: ReadonlyArray<unknown>): boolean => {
  if (callClassOf(operation, args) !== "request") return false
  if (operation === "findIndexPage") return (args as Arguments<"findIndexPage">)[0].query.kind === "offset"
  if (operation === "readIndexPages") return (args as Arguments<"readIndexPages">)[0][0]?.search === undefined
  return operation === "now" || operation === "serverId"
}

export class PrimaryLease {
  readonly #database: PostgresDatabase
  readonly #nowMs: () => number
  /** The confirmed write that started last. */
  #confirmed: Start | undefined
  /** The write that reads are waiting for. */
  #pending: (Start & { readonly done: Promise<unknown> }) | undefined

  constructor(database: PostgresDatabase, clock: Clock.Clock) {
    this.#database = database
    this.#nowMs = makeLeaseClock(clock)
  }

  /** Returns a `Run` whose writes extend the lease, and whose reads require it. */
  guard(run: Run): Run {
    return async (statement, ...values) => {
      const atMs = this.#nowMs()
      const result = await run(statement, ...values)
      const { serverKey } = result
      if (serverKey === undefined) return result
      if (statement.kind === "read") await this.#require({ serverKey, atMs })
      else if (atMs >= (this.#confirmed?.atMs ?? atMs)) this.#confirmed = { serverKey, atMs }
      return result
    }
  }

  async #require(read: Start): Promise<void> {
    if (covers(this.#confirmed, read)) return
    if (this.#pending?.serverKey !== read.serverKey)
      this.#pending = { serverKey: read.serverKey, atMs: this.#nowMs(), done: this.#confirm() }
    const pending = this.#pending
    if (!covers(pending, read)) throw confirmationOverdue()
    await pending.done.finally(() => {
      if (this.#pending === pending) this.#pending = undefined
    })
    if (!covers(this.#confirmed, read))
      throw refusal("Unavailable", "the database's server has changed during a read", "statement")
  }

  /** The write is a call of its own, so it neither queues behind bulk reads nor ends when its first reader gives up. */
  #confirm(): Promise<unknown> {
    const call = this.#database.call({ operation: "confirm", kind: "read" }, (run) =>
      this.guard(run)(confirmStatements.commits, LOCK_KEY)
    )
    return Effect.runPromise(Effect.mapError(call, ({ cause }) => cause))
  }
}

const covers = (write: Start | undefined, read: Start): boolean =>
  write?.serverKey === read.serverKey && read.atMs < write.atMs + metadataStoreLimits.postgresLeaseMs
