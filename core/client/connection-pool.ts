/** Keeps one connection for each address and kind of use. A connection is opened on demand and removed when it ends. */
import { Cause, Effect, Exit, Fiber, Option, Scope } from "effect"
import { type Connector } from "#core/ports/connector.ts"
import { type Address, addressText } from "./address-book.ts"
import { type ClientError, notSent } from "./client-error.ts"
import { connect, type Connection } from "./connection.ts"
import { clientLimits } from "./limits.ts"
import { type ClientSecurity } from "./security.ts"

/** `held` is for long polls. `large` is for requests that may take the broker a long time to process. A number selects one of the caller's own connections. */
type Use = "quick" | "held" | "large" | number

/** Returns a connection, or fails if connecting or `admit` exceeds `clientAttemptMs`. Concurrent callers share one connection attempt. */
export type ConnectionTo = (address: Address, use?: Use) => Effect.Effect<Connection, ClientError>

/** Creates a pool whose connections close with the scope. */
export const makePool = Effect.fnUntraced(function* (options: {
  readonly clientId: string
  readonly requestTimeoutMs: number
  readonly security?: ClientSecurity | undefined
  /** Runs on each new connection before any caller gets it. A failure closes the connection. */
  readonly admit?: ((address: Address, connection: Connection) => Effect.Effect<void, ClientError>) | undefined
}): Effect.fn.Return<ConnectionTo, never, Scope.Scope | Connector> {
  const context = yield* Effect.context<Connector>()
  const poolScope = yield* Effect.scope
  /** The open and opening connections, by use and address. */
  const connections = new Map<string, Fiber.Fiber<Connection, ClientError>>()

  const open = Effect.fnUntraced(function* (address: Address, forget: () => void) {
    const scope = yield* Scope.fork(poolScope)
    const connecting = connect({
      ...address,
      clientId: options.clientId,
      security: options.security,
      requestTimeoutMs: Math.min(clientLimits.clientAttemptMs, options.requestTimeoutMs),
      requestTimeoutMaxMs: Math.max(clientLimits.clientLargeRequestMs, options.requestTimeoutMs)
    })
    const connection = yield* Effect.timeoutOrElse(connecting, {
      duration: clientLimits.clientAttemptMs,
      orElse: () => Effect.fail(noResponseError(address))
    }).pipe(
      Effect.tap((opened) => options.admit?.(address, opened) ?? Effect.void),
      Effect.provideService(Scope.Scope, scope),
      Effect.onExit((exit) => (Exit.isSuccess(exit) ? Effect.void : Scope.close(scope, Exit.void)))
    )
    connection.onFault(() => {
      forget()
      Effect.runFork(Scope.close(scope, Exit.void))
    })
    return connection
  })

  /**
   * Removes a failed connection. A failed authentication stays cached for a while, so that callers get the same error
   * without a new connection attempt.
   */
  const forgetFailed = (cause: Cause.Cause<ClientError>, forget: () => void): Effect.Effect<unknown> => {
    const reason = Option.getOrUndefined(Cause.findErrorOption(cause))?.reason
    if (reason !== "Denied" && reason !== "Overloaded") return Effect.sync(forget)
    const cachedMs = reason === "Denied" ? clientLimits.clientDeniedMs : clientLimits.clientOverloadedMs
    return Effect.forkIn(Effect.andThen(Effect.sleep(cachedMs), Effect.sync(forget)), poolScope)
  }

  return Effect.fnUntraced(function* (address, use = "quick") {
    const key = `${use} ${addressText(address)}`
    const known = connections.get(key)
    if (known !== undefined) return yield* Fiber.join(known)
    const forget = (): void => {
      if (connections.get(key) === opening) connections.delete(key)
    }
    // The attempt runs in the pool's scope, so it continues for other callers if the first caller is interrupted.
    const attempt = Effect.onExit(open(address, forget), (exit) =>
      Exit.isSuccess(exit) ? Effect.void : forgetFailed(exit.cause, forget)
    )
    const opening: Fiber.Fiber<Connection, ClientError> = yield* Effect.forkIn(
      Effect.provideContext(attempt, context),
      poolScope
    )
    connections.set(key, opening)
    return yield* Fiber.join(opening)
  })
})

const noResponseError = (address: Address): ClientError =>
  notSent("TimedOut", addressText(address), "connect", `no connection within ${clientLimits.clientAttemptMs} ms`)
