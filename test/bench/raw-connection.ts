/**
 * A socket that sends prebuilt Kafka requests, and parses only as much of each response as necessary.
 *
 * A load generator must be cheaper than the server that it measures. This one uses no client library, decodes no
 * records, and copies a response only if it arrives in pieces. Requests use the last versions without tagged fields,
 * Produce 7 and Fetch 11, which both Meridian and Apache Kafka support. Responses arrive in request order.
 */
import { connect, type Socket } from "node:net"
import { connect as connectTls } from "node:tls"
import { decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { int16, int32, string } from "../support/big-endian.ts"

export const produceKey = 0
const produceVersion = 7
export const fetchKey = 1
const fetchVersion = 11
const connectDeadlineMs = 10_000
const defaultClientId = "bench"

export class RawConnection {
  private readonly socket: Socket
  private readonly waiting: ((answer: Buffer) => void)[] = []
  private readonly failures: ((error: Error) => void)[] = []
  private pending: Buffer[] = []
  private pendingBytes = 0
  private correlation = 0
  private ended: Error | undefined

  private constructor(socket: Socket) {
    this.socket = socket
    socket.on("data", (piece: Buffer) => this.take(piece))
    socket.on("error", (error) => this.fail(error))
    socket.on("close", () => this.fail(new Error("the connection was closed")))
  }

  /** With the certificate of a CA, the connection uses TLS. */
  static async open(address: string, ca?: string): Promise<RawConnection> {
    const [host = "", port = ""] = address.split(":")
    const target = { host, port: Number(port), noDelay: true }
    const socket = ca === undefined ? connect(target) : connectTls({ ...target, ca }).setNoDelay()
    await new Promise<void>((resolve, reject) => {
      socket.setTimeout(connectDeadlineMs, () => reject(new Error(`no connection to ${address}`)))
      socket.once("connect", resolve)
      socket.once("error", reject)
    })
    socket.setTimeout(0)
    return new RawConnection(socket)
  }

  /** Resolves with the response after its correlation id. The view is valid until this connection's next response. */
  request(frame: Buffer): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      if (this.ended !== undefined) return reject(this.ended)
      this.waiting.push(resolve)
      this.failures.push(reject)
      this.send(frame)
    })
  }

  /** Sends a request without waiting for a response, for a client that never reads. */
  send(frame: Buffer): void {
    // Many requests share a frame, so the correlation id is written into a copy of its header.
    const head = Buffer.from(frame.subarray(0, 12))
    head.writeInt32BE(this.correlation++, 8)
    this.socket.write(head)
    this.socket.write(frame.subarray(12))
  }

  /** Stops reading from the socket. */
  stopReading(): void {
    this.socket.pause()
  }

  close(): void {
    this.socket.destroy()
  }

  private take(piece: Buffer): void {
    this.pending.push(piece)
    this.pendingBytes += piece.length
    while (this.pendingBytes >= 4) {
      let bytes = this.pending[0] ?? Buffer.alloc(0)
      if (bytes.length < 4) bytes = this.join()
      const frameBytes = 4 + bytes.readInt32BE(0)
      if (this.pendingBytes < frameBytes) return
      if (bytes.length < frameBytes) bytes = this.join()
      this.pendingBytes -= frameBytes
      if (bytes.length === frameBytes) this.pending.shift()
      else this.pending[0] = bytes.subarray(frameBytes)
      this.failures.shift()
      this.waiting.shift()?.(bytes.subarray(8, frameBytes))
    }
  }

  private join(): Buffer {
    const joined = Buffer.concat(this.pending)
    this.pending = [joined]
    return joined
  }

  private fail(error: Error): void {
    this.ended = error
    this.waiting.length = 0
    for (const reject of this.failures.splice(0)) reject(error)
  }
}

export async function withConnection<A>(address: string, use: (connection: RawConnection) => Promise<A>): Promise<A> {
  const connection = await RawConnection.open(address)
  try {
    return await use(connection)
  } finally {
    connection.close()
  }
}

/** Sends a request of any API with Meridian's codecs, which cost more than a prebuilt frame. */
export async function send<A extends Api>(
  connection: RawConnection,
  api: A,
  version: number,
  body: RequestInput<A>,
  clientId = defaultClientId
): Promise<ResponseOf<A>> {
  const request = encodeRequest({ api, version, correlationId: 0, clientId, body })
  const response = await connection.request(Buffer.concat(request.chunks))
  // The connection has removed the correlation id.
  return decodeResponse({ api, version, frame: Buffer.concat([Buffer.alloc(4), response]) }).body
}

/** One Produce request with acks=all; `batches` are whole record batches, one per partition. */
export function produceFrame(
  topic: string,
  batches: ReadonlyArray<{ readonly partition: number; readonly batch: Buffer }>,
  clientId = defaultClientId
): Buffer {
  const body = [int16(-1), int16(-1), int32(30_000), int32(1), string(topic), int32(batches.length)]
  for (const { partition, batch } of batches) body.push(int32(partition), int32(batch.length), batch)
  return frame(produceKey, produceVersion, body, clientId)
}

/** Throws if any partition of a Produce response has an error. */
export function checkProduced(answer: Buffer): void {
  let at = 4
  at += 2 + answer.readInt16BE(at)
  const partitions = answer.readInt32BE(at)
  at += 4
  for (let index = 0; index < partitions; index++, at += 30) {
    const code = answer.readInt16BE(at + 4)
    if (code !== 0) throw new Error(`partition ${answer.readInt32BE(at)} refused the records: error ${code}`)
  }
}

export function fetchFrame(options: {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly bytesMax: number
  readonly waitMs: number
}): Buffer {
  const offset = Buffer.alloc(8)
  offset.writeBigInt64BE(BigInt(options.offset))
  const none = Buffer.alloc(8, 0xff)
  const { topic, partition, bytesMax, waitMs } = options
  const reader = [int32(-1), int32(waitMs), int32(1), int32(bytesMax), Buffer.of(0)]
  const noSession = [int32(0), int32(-1)]
  const wanted = [int32(1), string(topic), int32(1), int32(partition), int32(-1), offset, none, int32(bytesMax)]
  return frame(fetchKey, fetchVersion, [...reader, ...noSession, ...wanted, int32(0), string("")])
}

/**
 * Parses the response to a `fetchFrame`. Returns the size of its records and the offset after the last of them, which
 * is -1 if there are none.
 */
export function fetched(answer: Buffer): { readonly bytes: number; readonly next: number } {
  const code = answer.readInt16BE(4)
  if (code !== 0) throw new Error(`the fetch was refused: error ${code}`)
  // Skips the throttle time (4 bytes), error (2), session id (4), topic count (4), name, and partition count (4).
  let at = 14
  at += 2 + answer.readInt16BE(at) + 4
  const partitionCode = answer.readInt16BE(at + 4)
  if (partitionCode !== 0) throw new Error(`the fetch of a partition was refused: error ${partitionCode}`)
  at += 4 + 2 + 8 + 8 + 8
  const aborted = answer.readInt32BE(at)
  at += 4 + Math.max(0, aborted) * 16 + 4
  const bytes = Math.max(0, answer.readInt32BE(at))
  at += 4
  let next = -1
  for (const end = at + bytes; at + 61 <= end;) {
    next = Number(answer.readBigInt64BE(at)) + answer.readInt32BE(at + 23) + 1
    at += 12 + answer.readInt32BE(at + 8)
  }
  return { bytes, next }
}

function frame(apiKey: number, version: number, body: readonly Buffer[], clientId = defaultClientId): Buffer {
  const all = Buffer.concat([int32(0), int16(apiKey), int16(version), int32(0), string(clientId), ...body])
  all.writeInt32BE(all.length - 4, 0)
  return all
}
