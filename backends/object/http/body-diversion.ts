/**
 * Copies the body of a response from the socket straight into its target. Worker threads load this file.
 *
 * Node allocates two buffers for each TLS record of a response: one in the socket and one in the HTTP parser. With
 * their garbage collection, they make a download expensive (decision 5). Our sockets therefore read into a buffer that
 * they reuse, and a successful response of known length bypasses the parser:
 *
 *     from the server    HTTP/1.1 206 … content-length: 4194304 … ⏎ body
 *     to the target                                                  body
 *     to the parser      HTTP/1.1 206 … content-length: 0 … ⏎             (when the body is complete)
 *
 * Node still validates the status line and all headers. Every other response goes to the parser unchanged, and so does
 * every response in a proxy's tunnel, where Node does not let a socket reuse its buffer.
 */
import type { Agent } from "node:http"
import type { OnReadOpts, Socket } from "node:net"
import { KiB } from "#core/model/byte-units.ts"
import { copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"

const READ_BYTES = 64 * KiB
const END_OF_HEAD = "\r\n\r\n"
const SUCCESS = /^HTTP\/1\.1 20[06] /
const CONTENT_LENGTH = /(?<=\r\ncontent-length: )\d{1,15}(?=\r\n)/i

/** The diversion that each socket's current request has asked for. */
const diversions = new WeakMap<Socket, BodyDiversion>()

/** Makes the agent's future sockets read into a reused buffer, and apply diversions. */
export const allowDiversions = (agent: Agent): void => {
  const createConnection = agent.createConnection.bind(agent)
  agent.createConnection = (options, onCreated) => {
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES)
    const onread: OnReadOpts = {
      buffer,
      callback: (bytes) => {
        const data = buffer.subarray(0, bytes)
        const forParser = diversions.get(socket)?.filter(data) ?? [data]
        return forParser.length === 0 || socket.push(copyChunks(forParser))
      }
    }
    const socket = createConnection({ ...options, onread } as typeof options, onCreated) as Socket
    return socket
  }
}

export class BodyDiversion {
  readonly #socket: Socket
  readonly #into: Buffer
  readonly #onStart: (bytes: number) => void
  /** The head that the parser will get, and the part of `into` that the body will fill. */
  #response: { readonly head: Buffer; readonly target: Buffer } | undefined
  #receivedBytes = 0

  /** Diverts the body of the socket's next response if it fits. To cancel the diversion, destroy the socket. */
  constructor(socket: Socket, into: Buffer, onStart: (bytes: number) => void) {
    this.#socket = socket
    this.#into = into
    this.#onStart = onStart
    diversions.set(socket, this)
  }

  /** The number of bytes in the target so far, or undefined unless the body is being or has been diverted. */
  get receivedBytes(): number | undefined {
    return this.#response && this.#receivedBytes
  }

  get isIncomplete(): boolean {
    return this.#response !== undefined && this.#receivedBytes < this.#response.target.length
  }

  /** Takes the body's bytes out of the data, and returns what the parser must get now. */
  filter(data: Buffer): ReadonlyArray<Buffer> {
    if (this.#response === undefined) return this.#start(data)
    const { head, target } = this.#response
    const missingBytes = target.length - this.#receivedBytes
    this.#receivedBytes = copyInto(target, this.#receivedBytes, data.subarray(0, missingBytes))
    if (data.length < missingBytes) return []
    diversions.delete(this.#socket)
    return [head, data.subarray(missingBytes)]
  }

  /** A head that does not arrive in one piece is left to the parser too. */
  #start(data: Buffer): ReadonlyArray<Buffer> {
    const end = data.indexOf(END_OF_HEAD)
    const head = end < 0 ? "" : data.toString("latin1", 0, end + END_OF_HEAD.length)
    const length = SUCCESS.test(head) ? CONTENT_LENGTH.exec(head)?.[0] : undefined
    if (length === undefined || Number(length) > this.#into.length) {
      diversions.delete(this.#socket)
      return [data]
    }
    const target = this.#into.subarray(0, Number(length))
    this.#response = { head: Buffer.from(head.replace(CONTENT_LENGTH, "0"), "latin1"), target }
    this.#onStart(target.length)
    return this.filter(data.subarray(head.length))
  }
}
