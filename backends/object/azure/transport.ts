/**
 * Runs Azure's SDK over our own HTTP connections (http/exchange.ts), which are limited in number, can be aborted
 * immediately, and send a body as chunks.
 *
 * The SDK builds and signs requests and parses responses. It accepts a body as a Buffer, or as a function that creates
 * a stream. The adapter passes a function, and the transport uses that function as the key to look up the body's chunks
 * in a map. So nothing is copied, and the request has a known length. An object's bytes are returned as a stream with a
 * single piece, which also avoids a copy.
 *
 * Each upload has a Content-MD5 header, which Azure verifies before it creates the blob. MD5 takes 1.3 ms per MiB, so
 * it is computed in slices, and other work can run in between. CRC-64 (x-ms-content-crc64) would take 0.6 ms per MiB
 * with the SDK's WebAssembly code, but that code is in a package that we do not depend on. In JavaScript, CRC-64 is
 * slower than MD5.
 */
import { createHash } from "node:crypto"
import { Readable } from "node:stream"
import {
  type HttpOperationResponse,
  type HttpRequestBody,
  type IHttpClient,
  type RequestPolicyFactory,
  type WebResource
} from "@azure/storage-blob"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { bytesOf } from "#core/model/copy-bytes.ts"
import { type HttpResponse, type HttpConnections } from "#backends/object/http/exchange.ts"

interface Upload {
  readonly chunks: ReadonlyArray<Uint8Array>
  /** The MD5 of the body, in Base64. */
  readonly md5: string
}

const uploads = new WeakMap<object, Upload>()

/** Wraps the chunks as a request body for the SDK. */
export const uploadBody = (chunks: ReadonlyArray<Uint8Array>, md5: string): HttpRequestBody => {
  const body = () => Readable.from(chunks)
  uploads.set(body, { chunks, md5 })
  return body
}

/** Computes the MD5 in Base64. It yields to the event loop after each MiB, and stops early if the signal is aborted. */
export const computeMd5 = async (chunks: ReadonlyArray<Uint8Array>, signal: AbortSignal): Promise<string> => {
  const hash = createHash("md5")
  let sliceBytes = 0
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length && !signal.aborted; at += objectStoreLimits.cloudHashSliceBytes) {
      const slice = chunk.subarray(at, at + objectStoreLimits.cloudHashSliceBytes)
      hash.update(slice)
      sliceBytes += slice.length
      if (sliceBytes < objectStoreLimits.cloudHashSliceBytes) continue
      sliceBytes = 0
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return hash.digest("base64")
}

/** Adds the checksum to uploads, before they are signed. */
export const checksumPolicy: RequestPolicyFactory = {
  create: (next) => ({
    sendRequest: (request) => {
      const upload = uploadOf(request)
      if (upload !== undefined) request.headers.set("content-md5", upload.md5)
      return next.sendRequest(request)
    }
  })
}

/** Adds an identity's token to each request. */
export const tokenPolicy = (token: { readonly text: () => Promise<string> }): RequestPolicyFactory => ({
  create: (next) => ({
    sendRequest: async (request) => {
      request.headers.set("authorization", `Bearer ${await token.text()}`)
      return await next.sendRequest(request)
    }
  })
})

/** Rejects with HttpFault. */
export const makeTransport = (connections: HttpConnections): IHttpClient => ({
  sendRequest: async (request) => {
    const url = new URL(request.url)
    const range = /^bytes=(\d+)-(\d+)$/.exec(request.headers.get("x-ms-range") ?? "")
    const rangeBytes = range === null ? undefined : Number(range[2]) - Number(range[1]) + 1
    const isDownload = request.method === "GET" && (request.streamResponseStatusCodes?.size ?? 0) > 0
    const response = await connections.send({
      method: request.method,
      path: `${url.pathname}${url.search}`,
      headers: copyHeaders(request),
      ...bodyOf(request),
      responseBytesMax: isDownload
        ? Math.max(
            Math.min(rangeBytes ?? limits.objectBytesMax, limits.objectBytesMax),
            objectStoreLimits.cloudResponseBytesMax
          )
        : objectStoreLimits.cloudResponseBytesMax,
      signal: request.abortSignal as AbortSignal
    })
    return toSdkResponse(request, response)
  }
})

const uploadOf = ({ body }: WebResource): Upload | undefined =>
  typeof body === "function" ? uploads.get(body as object) : undefined

/** Returns the request's headers, without the three that Node sets itself. */
const copyHeaders = ({ headers }: WebResource): Readonly<Record<string, string>> => {
  const plain: Record<string, string> = {}
  for (const { name, value } of headers.headersArray()) {
    const lower = name.toLowerCase()
    if (lower !== "content-length" && lower !== "connection" && lower !== "host") plain[lower] = value
  }
  return plain
}

const bodyOf = (request: WebResource): { readonly body?: ReadonlyArray<Uint8Array> } => {
  const upload = uploadOf(request)
  if (upload !== undefined) {
    const bytes = bytesOf(upload.chunks)
    const signed = request.headers.get("content-length")
    if (signed !== String(bytes)) throw new Error(`the SDK signed a length of ${signed} for ${bytes} bytes`)
    return { body: upload.chunks }
  }
  if (request.body === undefined || request.body === null) return {}
  if (typeof request.body === "string") return { body: [Buffer.from(request.body)] }
  throw new Error(`the SDK sent an unexpected kind of body: ${typeof request.body}`)
}

const toSdkResponse = (request: WebResource, { status, headers, body }: HttpResponse): HttpOperationResponse => {
  // The SDK does not export its headers class, so this clones the request's headers and empties the clone.
  const copied = request.headers.clone()
  for (const name of copied.headerNames()) copied.remove(name)
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) copied.set(name, Array.isArray(value) ? value.join(", ") : value)
  }
  const isStreamed = request.streamResponseStatusCodes?.has(status) === true
  return {
    request,
    status,
    headers: copied,
    ...(isStreamed ? { readableStreamBody: toStream(body) } : { bodyAsText: body.toString("utf8") })
  }
}

/** Creates a stream with a single piece. `Readable.from` would take ten iterations of the event loop. */
const toStream = (body: Buffer): Readable => {
  const stream = new Readable({ read: () => undefined })
  if (body.length > 0) stream.push(body)
  stream.push(null)
  return stream
}
