/**
 * Runs each call to the store as SQL statements, with a deadline and retries.
 *
 * Invariants:
 * - A call ends within `limits.metadataTimeoutMs`, unless it sets its own timeout.
 * - The error of a failed call reports whether the call may have changed the database. A read never changes it. A write
 *   may have changed it if one of its statements succeeded or has an unknown outcome.
 * - A statement is retried only if the database reports that it was rolled back (40001, 40P01). All other retries are
 *   up to the caller.
 * - An interrupted call sends no more statements, but it does not cancel the statement that is running.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type Arguments, type Operation, type Result } from "#backends/metadata/store-calls.ts"
import { Effect, Exit } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { type PostgresConnection, type StatementResult } from "./connection.ts"
import { type DialectName } from "./dialect.ts"
import { PostgresFailure, refusal } from "./failure.ts"
import { type CallClass } from "#backends/metadata/call-classes.ts"
import { type PostgresServers } from "./servers.ts"
import { type Statement } from "./statements.ts"

/** Runs one statement of the call. Rejects with a PostgresFailure. */
export type Run = (statement: Statement, ...values: ReadonlyArray<unknown>) => Promise<StatementResult>

/** The SQL implementation of each operation of `MetadataStore`. */
export type Operations = { readonly [O in Operation]: (run: Run, ...args: Arguments<O>) => Promise<Result<O>> }

type Body<A> = (run: Run, signal: AbortSignal) => Promise<A>

/** Runs after each successful statement. `run` uses the same connection, so no failover can come between them. */
export type AfterStatement = (
  run: Run,
  done: { readonly statement: Statement; readonly result: StatementResult; readonly dialect: DialectName }
) => Promise<void>

interface CallOptions {
  readonly operation: string
  readonly kind: "read" | "write"
  readonly callClass?: CallClass
  readonly timeoutMs?: number
  readonly afterStatement?: AfterStatement
}

export class PostgresDatabase {
  readonly servers: PostgresServers
  /** If this is set, all statements pass through it (server-pin.ts). */
  pin: ((connection: PostgresConnection, run: Run) => Run) | undefined
  private callsInFlight = 0

  constructor(servers: PostgresServers) {
    this.servers = servers
  }

  /** Returns false until a server has been reached. */
  is(dialect: DialectName): boolean {
    return this.servers.facts?.dialect.name === dialect
  }

  call<A>(options: CallOptions, body: Body<A>): Effect.Effect<A, MetadataError> {
    return Effect.flatten(Effect.promise((signal) => this.perform(options, body, signal)))
  }

  /** Rejects only on a programming error. */
  private async perform<A>(
    options: CallOptions,
    body: Body<A>,
    signal: AbortSignal
  ): Promise<Exit.Exit<A, MetadataError>> {
    const { operation, kind, callClass = "request", timeoutMs = limits.metadataTimeoutMs, afterStatement } = options
    const call: Call = {
      callClass,
      deadlineMs: performance.now() + timeoutMs,
      signal,
      afterStatement,
      hasWritten: false
    }
    const othersInFlight = this.callsInFlight++
    try {
      if (othersInFlight >= metadataStoreLimits.metadataRequestsInFlight)
        throw refusal("Unavailable", `${othersInFlight} calls are already waiting for the database`)
      return Exit.succeed(await body((statement, ...values) => this.runUntilDone(call, statement, values), signal))
    } catch (cause) {
      if (!(cause instanceof PostgresFailure)) throw cause
      const outcome =
        kind === "write" && (call.hasWritten || cause.outcome === "indefinite") ? "indefinite" : "definite"
      return Exit.fail(new MetadataError({ reason: cause.reason, outcome, operation, cause }))
    } finally {
      this.callsInFlight -= 1
    }
  }

  private async runUntilDone(call: Call, statement: Statement, values: ReadonlyArray<unknown>) {
    for (let retries = 0; ; retries += 1) {
      try {
        const result = await this.runOnce(call, statement, values)
        if (statement.kind === "write") call.hasWritten = true
        return result
      } catch (error) {
        const { postgresRetriesMax, postgresRetryPauseMs: maxMs } = metadataStoreLimits
        if (!(error instanceof PostgresFailure && error.shouldRetry) || retries >= postgresRetriesMax) throw error
        // The backoff is random, so that statements that conflicted do not conflict again immediately.
        await sleep(Math.random() * pauseAfter(retries + 1, { firstMs: maxMs / 40, maxMs }))
      }
    }
  }

  private async runOnce(call: Call, statement: Statement, values: ReadonlyArray<unknown>): Promise<StatementResult> {
    if (call.signal.aborted) throw refusal("TimedOut", "the caller cancelled the call", "statement")
    const { connection, release } = await this.servers.acquire(call.callClass, call.deadlineMs, call.signal)
    const send: Run = async (sent, ...parameters) => {
      const timeoutMs = Math.min(limits.metadataTimeoutMs, Math.ceil(call.deadlineMs - performance.now()))
      if (timeoutMs <= 0)
        throw refusal("TimedOut", "the deadline passed before the statement could be sent", "statement")
      return await connection.run(sent, parameters, timeoutMs)
    }
    const run = this.pin?.(connection, send) ?? send
    try {
      const result = await run(statement, ...values)
      await call.afterStatement?.(run, { statement, result, dialect: connection.facts.dialect.name })
      return result
    } catch (error) {
      if (error instanceof PostgresFailure) this.servers.report(connection, error)
      throw error
    } finally {
      release()
    }
  }
}

export const rowsOf = <Row>({ rows }: StatementResult): ReadonlyArray<Row> => rows as unknown as ReadonlyArray<Row>

/** Returns one array for each field, as the parameters of `unnest`. */
export const columnsOf = <Row>(rows: ReadonlyArray<Row>, ...names: ReadonlyArray<keyof Row>): Array<Array<unknown>> =>
  names.map((name) => rows.map((row) => row[name]))

interface Call {
  readonly callClass: CallClass
  readonly deadlineMs: number
  readonly signal: AbortSignal
  readonly afterStatement: AfterStatement | undefined
  /** True once a write statement of this call has succeeded. */
  hasWritten: boolean
}
