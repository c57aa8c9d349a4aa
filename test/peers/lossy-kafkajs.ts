/** A kafkajs client whose network can lose the response to a Produce request. */
import { connect, type Socket } from "node:net"
import { Duplex } from "node:stream"
import { Kafka, logLevel } from "kafkajs"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"

export interface LossyClient {
  readonly kafka: Kafka
  /** Drops the next Produce response, and closes the connection once `meanwhile` has finished. */
  readonly loseNextResponse: (meanwhile?: () => Promise<unknown>) => void
}

export function makeLossyClient(bootstrap: string): LossyClient {
  let nextLoss: (() => Promise<unknown>) | undefined
  const wrap = (socket: Socket): Socket => {
    let loss: typeof nextLoss
    const lossy = new Duplex({
      read: () => {},
      write: (request: Buffer, _encoding, done) => {
        if (request.readInt16BE(LENGTH_PREFIX_BYTES) === Produce.key) [loss, nextLoss] = [nextLoss, undefined]
        socket.write(request, done)
      },
      final: () => socket.destroy()
    })
    socket.on("data", (chunk) => void (loss === undefined ? lossy.push(chunk) : loss().then(() => socket.destroy())))
    socket.on("error", (error) => lossy.destroy(error))
    socket.on("close", () => lossy.push(null))
    return Object.assign(lossy, { unref: () => socket.unref() }) as Socket
  }
  const kafka = new Kafka({
    brokers: [bootstrap],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
    retry: { initialRetryTime: 10 },
    socketFactory: ({ host, port, onConnect }) => wrap(connect({ host, port }, onConnect))
  })
  return { kafka, loseNextResponse: (meanwhile = async () => {}) => void (nextLoss = meanwhile) }
}
