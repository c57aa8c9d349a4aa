/**
 * Runs Azure's SDK over our own HTTP connections (http/connections.ts).
 *
 * The SDK builds and signs requests and parses responses, but never touches an object's bytes. It passes a call's abort
 * signal to the transport, which uses the signal as the key to look up the chunks to send or the buffer to read into.
 * An object's bytes are returned as a stream with a single piece, which avoids a copy.
 *
 * Each upload has a Content-MD5 header, which Azure verifies before it creates the blob. MD5 takes 1.3 ms per MiB.
 * CRC-64 (x-ms-content-crc64) would take 0.6 ms per MiB with the SDK's WebAssembly code, but that code is in a package
 * that we do not depend on. In JavaScript, CRC-64 is slower than MD5.
 */
import { Readable } from "node:stream"
import {
  type HttpOperationResponse,
  type HttpRequestBody,
  type IHttpClient,
  type RequestPolicyFactory,
  type WebResource
} from "@azure/storage-blob"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { type HttpResponse, type HttpConnections } from "#backends/object/http/connections.ts"
import { downloadBytesMaxOf } from "#backends/object/bytes.ts"

interface Transfer {
  readonly call: BucketCall
  /** The body of an upload, and its MD5 in Base64. */
  readonly upload?: { readonly chunks: ReadonlyArray<Uint8Array>; readonly md5: string }
  readonly into?: Buffer | undefined
}

const transfers = new WeakMap<object, Transfer>()

/** Returns the abort signal for the SDK's call. The transfer applies to all later requests with that signal. */
export const describeTransfer = (transfer: Transfer): AbortSignal => {
  transfers.set(transfer.call.signal, transfer)
  return transfer.call.signal
}

/** The SDK requires a body for an upload, although the transport sends the transfer's chunks instead. */
export const unreadBody: HttpRequestBody = () => Readable.from([])

/** Adds the checksum to uploads, before they are signed. */
export const checksumPolicy: RequestPolicyFactory = {
  create: (next) => ({
    sendRequest: (request) => {
      const upload = transferOf(request).upload
      if (upload !== undefined) request.headers.set("content-md5", upload.md5)
      return next.sendRequest(request)
    }
  })
}

/**
 * The oldest version of Azure's API that has `startFrom` in lists. The SDK would send its newest, which Azure enables
 * region by region, and rejects until then.
 */
const API_VERSION = "2026-02-06"

export const versionPolicy: RequestPolicyFactory = {
  create: (next) => ({
    sendRequest: (request) => {
      request.headers.set("x-ms-version", API_VERSION)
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
    const { call, into } = transferOf(request)
    const response = await connections.send(
      {
        method: request.method,
        path: `${url.pathname}${url.search}`,
        headers: copyHeaders(request),
        body: bodyOf(request),
        responseBytesMax: isDownload(request)
          ? downloadBytesMaxOf(rangeBytes)
          : objectStoreLimits.cloudResponseBytesMax,
        into
      },
      call
    )
    return toSdkResponse(request, response)
  }
})

/** The SDK expects a stream for a download, whatever the status is. Lists are text, because they are requested as XML. */
const isDownload = (request: WebResource): boolean => (request.streamResponseStatusCodes?.size ?? 0) > 0

const transferOf = (request: WebResource): Transfer => {
  const signal = request.abortSignal as AbortSignal
  return transfers.get(signal) ?? { call: { signal } }
}

/** Returns the request's headers, without the three that Node sets itself. */
const copyHeaders = ({ headers }: WebResource): Readonly<Record<string, string>> => {
  const plain: Record<string, string> = {}
  for (const { name, value } of headers.headersArray()) {
    const lower = name.toLowerCase()
    if (lower !== "content-length" && lower !== "connection" && lower !== "host") plain[lower] = value
  }
  return plain
}

const bodyOf = (request: WebResource): ReadonlyArray<Uint8Array> | undefined => {
  const upload = transferOf(request).upload
  if (upload !== undefined) {
    const bytes = bytesOf(upload.chunks)
    const signed = request.headers.get("content-length")
    if (signed !== String(bytes)) throw new Error(`the SDK signed a length of ${signed} for ${bytes} bytes`)
    return upload.chunks
  }
  if (request.body === undefined || request.body === null) return undefined
  if (typeof request.body === "string") return [Buffer.from(request.body)]
  throw new Error(`the SDK sent an unexpected kind of body: ${typeof request.body}`)
}

const toSdkResponse = (request: WebResource, { status, headers, body }: HttpResponse): HttpOperationResponse => {
  // The SDK does not export its headers class, so this clones the request's headers and empties the clone.
  const copied = request.headers.clone()
  for (const name of copied.headerNames()) copied.remove(name)
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) copied.set(name, Array.isArray(value) ? value.join(", ") : value)
  }
  const content = isDownload(request) ? { readableStreamBody: toStream(body) } : { bodyAsText: body.toString("utf8") }
  return { request, status, headers: copied, ...content }
}

/** Creates a stream with a single piece. `Readable.from` would take ten iterations of the event loop. */
const toStream = (body: Buffer): Readable => {
  const stream = new Readable({ read: () => undefined })
  if (body.length > 0) stream.push(body)
  stream.push(null)
  return stream
}
