/** Implements core/ports/connector.ts (outgoing TCP and TLS connections) with node:net and node:tls. */
import * as net from "node:net"
import { Effect, Layer } from "effect"
import { ConnectError, Connector, type TlsSettings } from "#core/ports/connector.ts"
import { type Transport } from "#core/ports/network.ts"
import { networkLimits } from "./limits.ts"
import { makeTransport } from "./socket-transport.ts"
import { alertProblem, startTls, sessionOf } from "./tls.ts"

const REASONS: Readonly<Record<string, ConnectError["reason"]>> = {
  ECONNREFUSED: "Refused",
  ENOTFOUND: "NameNotFound",
  EAI_AGAIN: "NameNotFound",
  EHOSTUNREACH: "Unreachable",
  ENETUNREACH: "Unreachable",
  ETIMEDOUT: "TimedOut"
}

const open = (host: string, port: number): Effect.Effect<net.Socket, ConnectError> =>
  Effect.callback<net.Socket, ConnectError>((resume) => {
    const socket = net.connect({ host, port, noDelay: true, keepAlive: true })
    const failed = (cause: NodeJS.ErrnoException) =>
      resume(Effect.fail(new ConnectError({ reason: REASONS[cause.code ?? ""] ?? "Other", host, port, cause })))
    socket.once("error", failed)
    socket.once("connect", () => {
      socket.off("error", failed)
      // An error event without a listener would crash the process. Each error is followed by "close".
      socket.on("error", () => socket.destroy())
      resume(Effect.succeed(socket))
    })
    return Effect.sync(() => socket.destroy())
  })

/** Runs the TLS handshake on a connected socket. */
const secure = (socket: net.Socket, host: string, port: number, settings: TlsSettings) =>
  Effect.callback<Transport, ConnectError>((resume) => {
    startTls(socket, { host, settings }, (result) => {
      if (typeof result === "string") {
        return resume(Effect.fail(new ConnectError({ reason: "Insecure", host, port, cause: result })))
      }
      let why: string | undefined
      result.on("error", (cause) => {
        why = alertProblem(cause)
        result.destroy()
      })
      const onClose: Transport["onClose"] = (listener) => void result.once("close", () => listener(why))
      resume(Effect.succeed({ ...makeTransport(result), tls: sessionOf(result), onClose }))
    })
  })

const connect: Connector["Service"]["connect"] = Effect.fn("Connector.connect")(function* ({ host, port, tls }) {
  const timedOut = new ConnectError({ reason: "TimedOut", host, port, cause: "no response in time" })
  const withTimeout = <A>(step: Effect.Effect<A, ConnectError>): Effect.Effect<A, ConnectError> =>
    Effect.timeoutOrElse(step, { duration: networkLimits.clientConnectTimeoutMs, orElse: () => Effect.fail(timedOut) })
  const socket = yield* Effect.acquireRelease(
    withTimeout(open(host, port)),
    (socket) => Effect.sync(() => socket.destroy()),
    { interruptible: true }
  )
  const transport = tls === undefined ? makeTransport(socket) : yield* withTimeout(secure(socket, host, port, tls))
  const abort = (): void => {
    if (socket.readyState === "open") socket.resetAndDestroy()
  }
  return { ...transport, abort }
})

export const layer = Layer.succeed(Connector, Connector.of({ connect }))
