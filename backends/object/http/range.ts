/** Checks that a response contains the range of the object that was requested [pure]. */
import type { ByteRange, ObjectBytes } from "#core/ports/object-store.ts"
import { cloudFault } from "./fault.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { resolveRange } from "#backends/object/bytes.ts"

const PAST_END = "the range starts at or after the end"

/** Parses `Content-Range: bytes 5-9/10`. Returns undefined if the header is missing or malformed. */
const parseContentRange = (
  text: string | undefined
): { readonly offset: number; readonly end: number; readonly objectBytes: number } | undefined => {
  const [, offset, last, total] = /^bytes (\d{1,15})-(\d{1,15})\/(\d{1,15})$/.exec(text ?? "") ?? []
  if (offset === undefined || last === undefined || total === undefined) return undefined
  const range = { offset: Number(offset), end: Number(last) + 1, objectBytes: Number(total) }
  return range.offset < range.end && range.end <= range.objectBytes ? range : undefined
}

/** Handles a response with status 206. Throws CloudFault if it does not match the range. */
export const partOf = (body: Buffer, contentRange: string | undefined, range: ByteRange | undefined): ObjectBytes => {
  const total = /\/(\d{1,15})$/.exec(contentRange ?? "")?.[1]
  // For a range beyond the end, Azurite returns an empty part, such as `bytes 10-9/10`.
  if (body.length === 0 && total !== undefined && resolveRange(range, Number(total)) === undefined) {
    throw cloudFault("RangeNotSatisfiable", PAST_END)
  }
  const part = parseContentRange(contentRange)
  const requested = part === undefined || range === undefined ? undefined : resolveRange(range, part.objectBytes)
  if (part === undefined || requested?.offset !== part.offset || requested.offset + requested.length !== part.end) {
    throw cloudFault("Corrupt", `the response is for a different range (${contentRange ?? "no Content-Range"})`)
  }
  if (body.length !== requested.length)
    throw cloudFault("Corrupt", `the response has ${body.length} of ${requested.length} bytes`)
  return { bytes: body, objectBytes: part.objectBytes }
}

/**
 * Handles a response with status 200, which contains the whole object. Stores may also return 200 for a range request,
 * for example if the object is empty.
 */
export const wholeOf = (body: Buffer, range: ByteRange | undefined): ObjectBytes => {
  const part = resolveRange(range, body.length)
  if (part === undefined) throw cloudFault("RangeNotSatisfiable", PAST_END)
  if (part.length === body.length) return { bytes: body, objectBytes: body.length }
  return { bytes: copyChunks([body.subarray(part.offset, part.offset + part.length)]), objectBytes: body.length }
}
