/** A very cheap consumer. It sends one fetch at a time, and reads every response into the same buffer. */
import { once } from "node:events"
import { connect } from "node:net"
import { connect as connectTls } from "node:tls"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"

const ANSWER_BYTES_MAX = 64 * 1024 * 1024
const FETCH = { api: Fetch, version: 12 }

/** With the certificate of a CA, the connection uses TLS. */
export async function openFetchConnection(port: number, ca?: string) {
  const answer = Buffer.allocUnsafe(ANSWER_BYTES_MAX)
  let filled = 0
  let waiting: PromiseWithResolvers<Buffer> | undefined
  const callback = (bytes: number): boolean => {
    filled += bytes
    if (filled >= 4 && filled === 4 + answer.readInt32BE(0)) {
      waiting?.resolve(answer.subarray(4, filled))
      filled = 0
    }
    return true
  }
  const onread = { buffer: () => answer.subarray(filled), callback }
  const target = { host: "127.0.0.1", port, noDelay: true, onread }
  const socket = ca === undefined ? connect(target) : connectTls({ ...target, ca })
  await once(socket, "connect")
  socket.on("error", (error) => waiting?.reject(error))
  socket.on("close", () => waiting?.reject(new Error("the connection was closed")))
  return {
    /** The records in the response are valid only until the next fetch. */
    fetch: async (body: RequestInput<typeof Fetch>): Promise<ResponseOf<typeof Fetch>> => {
      waiting = Promise.withResolvers()
      socket.write(Buffer.concat(encodeRequest({ ...FETCH, correlationId: 0, clientId: "bench", body }).chunks))
      return decodeResponse({ ...FETCH, frame: await waiting.promise }).body
    },
    close: () => void socket.destroy()
  }
}
