/**
 * The metadata store on SQLite. It is the embedded default: one file that several agents on the same machine can share.
 *
 * Statements run on a separate thread (worker.ts). This module sends the calls from one turn of the event loop to that
 * thread as a batch, and matches the responses to the calls. If the thread crashes, its pending writes fail as
 * indefinite, because they may have taken effect. Calls are never retried. A later call restarts the thread, after a
 * backoff that grows while the thread keeps crashing.
 *
 * If the file is removed or replaced while it is open (file.ts), the store logs one error and every later call fails.
 * It never opens a different file instead.
 */
import { Deferred, Effect, Exit, type Scope, Semaphore } from "effect"
import { limits } from "#core/model/limits.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import {
  type Failure,
  type FileIdentity,
  type FromWorker,
  type Request,
  type Response,
  type SqliteOptions,
  type ToWorker
} from "./messages.ts"
import {
  type Arguments,
  type Operation,
  type Result,
  makeStoreFromCalls,
  outcomeOf
} from "#backends/metadata/store-calls.ts"
import { type CallClass, callClassOf, isBulk } from "#backends/metadata/call-classes.ts"
import { checkingArguments } from "#backends/metadata/argument-check.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { withTimeouts, withTimeout } from "#backends/metadata/timeouts.ts"
import { type SupervisedThread, Supervisor } from "#backends/threads/supervisor.ts"

interface SqliteStoreOptions extends SqliteOptions {
  /** The script that the database thread runs. The bundled program passes the URL of its bundled copy. */
  readonly workerUrl?: URL
}

export const make = Effect.fnUntraced(function* (
  options: SqliteStoreOptions
): Effect.fn.Return<MetadataStore["Service"], MetadataError, Scope.Scope> {
  const connection = yield* Effect.acquireRelease(
    Effect.sync(() => new SqliteConnection(options)),
    (opened) => Effect.promise(() => opened.close())
  )
  const warnings = yield* withTimeout(Deferred.await(connection.opened), "open", limits.metadataTimeoutMs)
  for (const why of warnings) yield* logEvent("database.not_durable", { why })
  return withTimeouts(checkingArguments(makeStoreFromCalls((operation, args) => connection.call(operation, args))))
})

interface Pending {
  readonly operation: Operation
  readonly resume: (exit: Exit.Exit<unknown, MetadataError>) => void
}

/** The database thread and its pending calls. */
class SqliteConnection {
  /**
   * Completes when the first thread has opened the database. The value lists the warnings about the database. It fails
   * if the thread cannot open the database.
   */
  readonly opened = Deferred.makeUnsafe<ReadonlyArray<string>, MetadataError>()
  private readonly options: SqliteStoreOptions
  private readonly supervisor = new Supervisor({
    firstMs: metadataStoreLimits.sqliteRestartMs,
    maxMs: metadataStoreLimits.sqliteRestartMaxMs
  })
  private thread: SupervisedThread<Request> | undefined
  private readonly bulkTurns = new BulkTurns()
  private readonly pending = new Map<number, Pending>()
  /** The number of calls that the thread has not responded to, including calls whose caller was interrupted. */
  private inFlight = 0
  private nextId = 0
  private isClosed = false
  /** The identity of the file that the first thread opened. A restarted thread must open the same file. */
  private identity: FileIdentity | undefined
  /** Set when the database file has been removed or replaced. From then on, no calls are sent to the thread. */
  private fileLost: Failure | undefined
  private isLossLogged = false

  constructor(options: SqliteStoreOptions) {
    this.options = options
    this.spawn()
  }

  call<O extends Operation>(operation: O, args: Arguments<O>): Effect.Effect<Result<O>, MetadataError> {
    const call = Effect.callback<Result<O>, MetadataError>((resume) => {
      const refused = this.fileLost ?? this.prepareThread()
      if (refused !== undefined) return resume(Effect.fail(errorOf(operation, refused)))
      const id = this.nextId++
      this.pending.set(id, { operation, resume: resume as Pending["resume"] })
      this.inFlight += 1
      // The thread cannot share a pooled buffer, because the caller may reuse it as soon as the call is interrupted.
      this.thread!.outbox.addCopy({ id, operation, args })
      return Effect.sync(() => void this.pending.delete(id))
    })
    const inTurn = this.bulkTurns.run(callClassOf(operation, args), call)
    return Effect.tapError(withTimeout(inTurn, operation, limits.metadataTimeoutMs), () => this.logLoss)
  }

  private readonly logLoss: Effect.Effect<void> = Effect.suspend(() => {
    if (this.fileLost === undefined || this.isLossLogged) return Effect.void
    this.isLossLogged = true
    return logEvent("database.file_lost", { error: this.fileLost.message })
  })

  /** Lets the thread complete the calls that were already sent, and then stops it. */
  async close(): Promise<void> {
    if (this.isClosed) return
    this.isClosed = true
    if (this.thread === undefined) return
    const { worker, outbox, stop } = this.thread
    outbox.flush()
    worker.postMessage("close" satisfies ToWorker)
    const timer = setTimeout(stop, limits.metadataTimeoutMs)
    await new Promise((resolve) => worker.once("exit", resolve))
    clearTimeout(timer)
  }

  /**
   * Returns the reason why a call cannot be sent, if there is one. It restarts the thread if it is not running. A restart
   * can fail if the system is out of threads or memory, which may also be why the last thread crashed.
   */
  private prepareThread(): Failure | undefined {
    if (this.isClosed) return unavailable("the database is closed")
    if (this.inFlight >= metadataStoreLimits.metadataRequestsInFlight)
      return unavailable(`${this.inFlight} calls are already waiting for the database`)
    if (this.thread !== undefined) return undefined
    if (this.supervisor.isPaused) return unavailable("the database thread has crashed and has not been restarted yet")
    try {
      return void this.spawn()
    } catch (error) {
      return unavailable(`the database thread cannot be started: ${String(error)}`)
    }
  }

  private spawn(): void {
    const { file, fsync, workerUrl = new URL("./worker.ts", import.meta.url) } = this.options
    const workerData: SqliteOptions = { file, fsync, expected: this.identity }
    this.thread = this.supervisor.start(
      { url: workerUrl, title: "database thread", name: "meridian-sqlite", workerData },
      { onMessage: (message: FromWorker) => this.receive(message), onExit: (loss) => this.onExit(loss) }
    )
  }

  private receive(message: FromWorker): void {
    if ("opened" in message) {
      this.identity ??= message.identity
      Deferred.doneUnsafe(this.opened, Exit.succeed(message.warnings ?? []))
    } else if ("failed" in message) {
      // The thread failed before it read any call, so none of the pending calls was run.
      this.noteLoss(message.failed)
      this.failAll((operation) => errorOf(operation, message.failed))
    } else {
      this.supervisor.noteProgress()
      for (const response of message) this.complete(response)
    }
  }

  private noteLoss(failure: Failure): void {
    if (failure.isFileLost === true) this.fileLost ??= { ...failure, outcome: "definite" }
  }

  private complete(response: Response): void {
    this.inFlight -= 1
    if ("failure" in response) this.noteLoss(response.failure)
    const pending = this.pending.get(response.id)
    if (pending === undefined) return
    this.pending.delete(response.id)
    if ("value" in response) pending.resume(Exit.succeed(response.value))
    else pending.resume(Exit.fail(errorOf(pending.operation, response.failure)))
  }

  private onExit(loss = "the database was closed"): void {
    this.thread = undefined
    const failure = unavailable(`the database thread was lost: ${loss}`)
    this.failAll((operation) => errorOf(operation, { ...failure, outcome: outcomeOf(operation) }))
  }

  private failAll(errorFor: (operation: Operation | "open") => MetadataError): void {
    const lost = [...this.pending.values()]
    this.pending.clear()
    this.inFlight = 0
    Deferred.doneUnsafe(this.opened, Exit.fail(errorFor("open")))
    for (const { operation, resume } of lost) resume(Exit.fail(errorFor(operation)))
  }
}

const unavailable = (message: string): Failure => ({ reason: "Unavailable", outcome: "definite", message })

const errorOf = (operation: string, { reason, outcome, message }: Failure): MetadataError =>
  new MetadataError({ reason, outcome, operation, cause: new Error(message) })

/**
 * Keeps bulk calls from starving appends on SQLite, where one thread runs all calls in the order of their arrival.
 *
 * Only one bulk call is sent to the thread at a time, so any other call waits for at most one of them. Only one bulk
 * deletion waits for that turn, so the writes of a flush never queue behind a whole purge. Deletions are also followed
 * by a pause, in which other processes can take the database's write lock.
 */
export class BulkTurns {
  private readonly thread = Semaphore.makeUnsafe(1)
  private readonly deletions = Semaphore.makeUnsafe(1)

  /** Runs the call when it is its turn. */
  run<A, E>(callClass: CallClass, call: Effect.Effect<A, E>): Effect.Effect<A, E> {
    if (!isBulk(callClass)) return call
    const inTurn = this.thread.withPermits(1)(call)
    return callClass === "bulk-delete" ? this.deletions.withPermits(1)(Effect.tap(inTurn, () => pause)) : inTurn
  }
}

/** The pause uses a real timer, because the other processes poll for the lock in real time. */
const pause = Effect.callback<void>((resume) => {
  const timer = setTimeout(() => resume(Effect.void), metadataStoreLimits.sqliteDeletePauseMs)
  return Effect.sync(() => clearTimeout(timer))
})
