/**
 * Runs TLS connections on a worker thread (connection-messages.ts), with the same handshake and the same writes as on
 * the main thread. This file must not import Effect.
 */
import type { Socket } from "node:net"
import { isDeepStrictEqual } from "node:util"
import { receiveMessageOnPort } from "node:worker_threads"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import type { AcceptedTransport, TlsIdentity } from "#core/ports/network.ts"
import type { ChannelHandler, ServedChannel, ThreadService } from "../threads/serve.ts"
import type { ConnectionRequest, FromConnection, ToConnection } from "./connection-messages.ts"
import { HandshakeTurns, makeHandshake } from "./tls-server.ts"
import { ReadAhead, type ReadAheadOptions } from "./read-ahead.ts"

export const makeConnectionService = (): ThreadService<ConnectionRequest, ToConnection, FromConnection> => {
  const turns = new HandshakeTurns()
  const total = { bytes: 0 }
  let current: TlsIdentity | undefined
  return ({ port, identity, ...settings }, channel) => {
    // Each request has its own copy of the identity, but the TLS context is cached by object.
    const cached = current !== undefined && isDeepStrictEqual(current, identity) ? current : identity
    current = cached
    const socket = receiveMessageOnPort(port)!.message as Socket
    socket.on("error", () => socket.destroy()).pause()
    port.close()
    let served: Required<ChannelHandler<ToConnection>> | undefined
    const handshake = makeHandshake(socket, { ...settings, identity: () => cached }, turns)
    handshake((outcome) => {
      if ("problem" in outcome) {
        socket.destroy()
        channel.send({ kind: "failed", problem: outcome.problem })
        return channel.end()
      }
      channel.send({ kind: "secured", tls: outcome.tls })
      served = serve(outcome, channel, total)
    })
    return {
      onMessage: (message) => served!.onMessage(message),
      onClose: () => (served === undefined ? void socket.destroy() : served.onClose())
    }
  }
}

const serve = (
  transport: AcceptedTransport,
  channel: ServedChannel<FromConnection>,
  total: ReadAheadOptions["total"]
): Required<ChannelHandler<ToConnection>> => {
  const readAhead = new ReadAhead({
    socket: transport,
    total,
    report: (received) => channel.send(received, received.copied && [received.copied.buffer])
  })
  transport.readInto(readAhead)
  transport.onClose(() => {
    readAhead.close()
    channel.end()
  })
  let writtenBytes = 0
  const reportSent = (isTaken: boolean): void =>
    channel.send({ kind: "sent", sentBytes: writtenBytes - transport.unsentBytes(), isTaken })
  return {
    onMessage: (message) => {
      switch (message.kind) {
        case "read":
          return readAhead.read(message.target)
        case "write":
          writtenBytes += bytesOf(message.chunks)
          return void transport.write(message.chunks, () => reportSent(true))
        case "reportSent":
          return reportSent(false)
        case "halfClose":
          return transport.halfClose?.()
      }
    },
    onClose: transport.destroy
  }
}
