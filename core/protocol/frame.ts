/**
 * Encodes and decodes the frames of requests and responses, for both the server and the client [pure].
 *
 * Decoding takes a frame without its 4-byte length prefix, while encoding includes the prefix. Flexible API versions
 * use request header 2 and response header 1, and other versions use 1 and 0. An ApiVersions response always uses
 * header 0, because a client must be able to parse it before it knows the server's versions.
 *
 *     request header  1 => api_key int16, api_version int16, correlation_id int32, client_id nullable string
 *     request header  2 => the same (the client id keeps its int16 length), then tags
 *     response header 0 => correlation_id int32
 *     response header 1 => the same, then tags
 */
import { assert, assertAbout } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "./error-codes.ts"
import { type ElementFilters } from "./decoder-compiler.ts"
import { decodeBody, decodeBodyInSlices, type Encoded, encodeBody } from "./message-codec.ts"
import { ProtocolError, type ProtocolErrorReason } from "./protocol-error.ts"
import { isServed, type Registry } from "./registry.ts"
import { type Api, isIn, type RequestInput, type RequestOf, type ResponseInput, type ResponseOf } from "./schema.ts"

export const LENGTH_PREFIX_BYTES = 4
const API_VERSIONS_KEY = 18
const FIXED_HEADER_BYTES = 8
const STRING_BYTES_MAX = 32_767
const FRAME_BYTES_MAX = 0x7fffffff

export interface RequestHeader<K extends number = number> {
  readonly apiKey: K
  readonly apiVersion: number
  readonly correlationId: number
  readonly clientId: string | null
  /** The offset of the body in the frame. */
  readonly bodyOffset: number
}

/**
 * Decodes a request header. Throws `ProtocolError` with `unknown-api` or `unsupported-version` if this listener does
 * not serve the request's API or version, in which case Kafka closes the connection.
 *
 * An ApiVersions request in an unsupported version is the exception. Its header is returned, because the request needs
 * a v0 response with UNSUPPORTED_VERSION. Use `isServed` to detect this case.
 */
export const decodeRequestHeader = (frame: Buffer, registry: Registry): RequestHeader => {
  const length = frame.length
  if (length < FIXED_HEADER_BYTES) return fail("truncated", "", length, "a request header takes 8 bytes at least")
  const apiKey = frame.readInt16BE(0)
  const apiVersion = frame.readInt16BE(2)
  const correlationId = frame.readInt32BE(4)
  const api = registry.get(apiKey)
  if (api === undefined) return fail("unknown-api", "requestApiKey", 0, `no API has the key ${apiKey}`)
  const served = isServed(api, apiVersion)
  if (!served && apiKey !== API_VERSIONS_KEY) {
    const problem = `${api.name} is served in versions ${api.versionMin} to ${api.versionMax}, not ${apiVersion}`
    return fail("unsupported-version", "requestApiVersion", 2, problem)
  }
  if (length < FIXED_HEADER_BYTES + 2) return fail("truncated", "clientId", length, "the client id is missing")
  const clientIdBytes = frame.readInt16BE(FIXED_HEADER_BYTES)
  const clientIdOffset = FIXED_HEADER_BYTES + 2
  if (clientIdBytes < -1) return fail("malformed", "clientId", FIXED_HEADER_BYTES, `its length is ${clientIdBytes}`)
  if (clientIdBytes > length - clientIdOffset) {
    const problem = `${clientIdBytes} bytes are promised, ${length - clientIdOffset} left`
    return fail("truncated", "clientId", clientIdOffset, problem)
  }
  const clientId = clientIdBytes < 0 ? null : frame.toString("utf8", clientIdOffset, clientIdOffset + clientIdBytes)
  // Measure the decoded text, in which each invalid UTF-8 byte has become a three-byte character.
  if (clientId !== null && Buffer.byteLength(clientId) > limits.clientIdBytesMax) {
    const problem = `as text it takes ${Buffer.byteLength(clientId)} bytes, ${limits.clientIdBytesMax} are allowed`
    return fail("malformed", "clientId", clientIdOffset, problem)
  }
  const headerEnd = clientIdOffset + Math.max(clientIdBytes, 0)
  const hasTags = served && isIn(api.request.flexible, apiVersion)
  return { apiKey, apiVersion, correlationId, clientId, bodyOffset: hasTags ? skipTags(frame, headerEnd) : headerEnd }
}

/**
 * Reads the header of a request whose API or version is not served. Returns undefined unless the frame looks like a
 * request, because other bytes, such as a SASL token on a listener without SASL, may be secrets.
 */
export const decodeUnservedHeader = (
  frame: Buffer
): Omit<RequestHeader, "correlationId" | "bodyOffset"> | undefined => {
  const clientIdOffset = FIXED_HEADER_BYTES + 2
  if (frame.length < clientIdOffset) return undefined
  const [apiKey, apiVersion] = [frame.readUInt16BE(0), frame.readUInt16BE(2)]
  const end = clientIdOffset + Math.max(frame.readInt16BE(FIXED_HEADER_BYTES), 0)
  if (apiKey > 0xff || apiVersion > 0xff || end > frame.length) return undefined
  return { apiKey, apiVersion, clientId: frame.toString("utf8", clientIdOffset, end) }
}

/** Decodes the body of a request for `api`. Buffers in the result are views of the frame. */
export const decodeRequestBody = <A extends Api>(api: A, header: RequestHeader, frame: Buffer): RequestOf<A> => {
  assertAbout(header.apiKey, header.apiKey === api.key, "the header must have the key of its API")
  if (!isServed(api, header.apiVersion)) {
    const problem = `${api.name} is served in versions ${api.versionMin} to ${api.versionMax}`
    return fail("unsupported-version", "requestApiVersion", 2, problem, header.apiVersion)
  }
  return decodeBody(api.request, header.apiVersion, frame, header.bodyOffset) as RequestOf<A>
}

/**
 * Encodes a response with its length prefix. Records remain the caller's own buffers, so that one writev can send
 * everything.
 */
export const encodeResponse = <A extends Api>(parts: {
  readonly api: A
  readonly version: number
  readonly correlationId: number
  readonly body: ResponseInput<A>
}): Encoded => {
  const { api, version } = parts
  const hasTags = hasResponseTags(api, version)
  const headBytes = LENGTH_PREFIX_BYTES + 4 + (hasTags ? 1 : 0)
  const encoded = encodeBody(api.response, version, parts.body, headBytes)
  const head = encoded.chunks[0]!
  writeLength(head, encoded.byteLength, api)
  head.writeInt32BE(parts.correlationId, LENGTH_PREFIX_BYTES)
  if (hasTags) head[LENGTH_PREFIX_BYTES + 4] = 0
  return encoded
}

/**
 * Reuses an encoded response for another request, with a new correlation id and throttle time. It copies only the first
 * bytes and leaves `frame` unchanged. `throttleTimeMs` must be the first field in the versions that have it.
 */
export const readdressResponse = (parts: {
  readonly api: Api
  readonly version: number
  readonly frame: Buffer
  readonly correlationId: number
  readonly throttleTimeMs: number
}): ReadonlyArray<Buffer> => {
  const { api, version, frame } = parts
  const [name, first] = Object.entries(api.response.fields)[0]!
  assert(name === "throttleTimeMs", `${api.name}: a reused response starts with throttleTimeMs`)
  const bodyOffset = LENGTH_PREFIX_BYTES + 4 + (hasResponseTags(api, version) ? 1 : 0)
  const hasThrottleTime = isIn(first.versions, version)
  const restOffset = bodyOffset + (hasThrottleTime ? 4 : 0)
  const head = Buffer.from(frame.subarray(0, restOffset))
  head.writeInt32BE(parts.correlationId, LENGTH_PREFIX_BYTES)
  if (hasThrottleTime) head.writeInt32BE(parts.throttleTimeMs, bodyOffset)
  return [head, frame.subarray(restOffset)]
}

/** Encodes a request with its length prefix, for the client. */
export const encodeRequest = <A extends Api>(request: {
  readonly api: A
  readonly version: number
  readonly correlationId: number
  readonly clientId: string | null
  readonly body: RequestInput<A>
}): Encoded => {
  const { api, version, clientId } = request
  const hasTags = isIn(api.request.flexible, version)
  const clientIdBytes = clientId === null ? 0 : Buffer.byteLength(clientId)
  if (clientIdBytes > STRING_BYTES_MAX) fail("unencodable", "clientId", -1, `it takes ${clientIdBytes} bytes`, version)
  const headBytes = LENGTH_PREFIX_BYTES + FIXED_HEADER_BYTES + 2 + clientIdBytes + (hasTags ? 1 : 0)
  const encoded = encodeBody(api.request, version, request.body, headBytes)
  const head = encoded.chunks[0]!
  writeLength(head, encoded.byteLength, api)
  head.writeInt16BE(api.key, LENGTH_PREFIX_BYTES)
  head.writeInt16BE(version, LENGTH_PREFIX_BYTES + 2)
  head.writeInt32BE(request.correlationId, LENGTH_PREFIX_BYTES + 4)
  head.writeInt16BE(clientId === null ? -1 : clientIdBytes, LENGTH_PREFIX_BYTES + FIXED_HEADER_BYTES)
  if (clientId !== null) head.write(clientId, LENGTH_PREFIX_BYTES + FIXED_HEADER_BYTES + 2, "utf8")
  if (hasTags) head[headBytes - 1] = 0
  return encoded
}

/** Reads the correlation id of a response. The rest cannot be decoded until the matching request is known. */
export const decodeCorrelationId = (frame: Buffer): number =>
  frame.length < 4 ? fail("truncated", "correlationId", 0, "a response has at least 4 bytes") : frame.readInt32BE(0)

/**
 * Decodes the response to a request of `api` and `version`, for the client. Buffers in the result are views of the
 * frame.
 */
export const decodeResponse = <A extends Api>(parts: {
  readonly api: A
  readonly version: number
  readonly frame: Buffer
}): { readonly correlationId: number; readonly body: ResponseOf<A> } => {
  const { api, frame } = parts
  const correlationId = decodeCorrelationId(frame)
  const version = isRefusedApiVersions(api, frame) ? 0 : parts.version
  const bodyOffset = hasResponseTags(api, version) ? skipTags(frame, 4) : 4
  return { correlationId, body: decodeBody(api.response, version, frame, bodyOffset) as ResponseOf<A> }
}

export function* decodeResponseInSlices(api: Api, version: number, frame: Buffer, keeps: ElementFilters) {
  const body = frame.subarray(hasResponseTags(api, version) ? skipTags(frame, 4) : 4)
  return yield* decodeBodyInSlices(api.response, version, body, keeps)
}

/** A server responds in v0 to an ApiVersions request whose version it does not support (KIP-511). */
const isRefusedApiVersions = (api: Api, frame: Buffer): boolean =>
  api.key === API_VERSIONS_KEY && frame.length >= 6 && frame.readInt16BE(4) === errorCodes.UNSUPPORTED_VERSION

const hasResponseTags = (api: Api, version: number): boolean =>
  api.key !== API_VERSIONS_KEY && isIn(api.response.flexible, version)

const writeLength = (head: Buffer, byteLength: number, api: Api): void => {
  if (byteLength > FRAME_BYTES_MAX) fail("unencodable", "", -1, `a frame of ${byteLength} bytes`)
  assert(head.length >= LENGTH_PREFIX_BYTES, `${api.name}: the first chunk holds the header`)
  head.writeInt32BE(byteLength - LENGTH_PREFIX_BYTES, 0)
}

/** Skips the tagged fields of a header. Kafka defines none. */
const skipTags = (frame: Buffer, offset: number): number => {
  let at = offset
  const uvarint = (): number => {
    let value = 0
    for (let shift = 0; shift < 35; shift += 7) {
      if (at >= frame.length) return fail("truncated", "<tags>", at, "a varint ends in the middle")
      const byte = frame[at++]!
      value += (byte & 0x7f) * 2 ** shift
      if (byte < 128) return value
    }
    return fail("malformed", "<tags>", at, "a varint of more than five bytes")
  }
  for (let left = uvarint(); left > 0; left--) {
    uvarint()
    const length = uvarint()
    if (length > frame.length - at) {
      return fail("truncated", "<tags>", at, `a tag promises ${length} bytes, ${frame.length - at} are left`)
    }
    at += length
  }
  return at
}

const fail = (reason: ProtocolErrorReason, field: string, offset: number, problem: string, version = -1): never => {
  throw new ProtocolError({ reason, message: "header", version, field, offset, problem })
}
