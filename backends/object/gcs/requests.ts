/**
 * Builds the requests and parses the responses of Google's JSON API that the adapter needs [pure].
 *
 *     put      POST /upload/storage/v1/b/BUCKET/o?uploadType=multipart&ifGenerationMatch=0   (metadata with crc32c, then bytes)
 *     replace  the same without ifGenerationMatch
 *     get      GET  /storage/v1/b/BUCKET/o/NAME?alt=media   Range: bytes=…
 *     head     GET  /storage/v1/b/BUCKET/o/NAME?fields=name,size
 *     list     GET  /storage/v1/b/BUCKET/o?prefix&startOffset&maxResults&pageToken   (startOffset is inclusive)
 *     delete   DELETE /storage/v1/b/BUCKET/o/NAME
 *
 * For a Requester Pays bucket, each request also has `&userProject=`. Checksums are CRC-32C, big-endian, in Base64.
 *
 * Source: cloud.google.com/storage/docs/json_api/v1.
 */
import { isObject, parseJson } from "#core/model/json.ts"
import type { ObjectHead } from "#core/ports/object-store.ts"
import type { PutMode } from "#backends/object/request-check.ts"
import type { ListPage, PageQuery } from "#backends/object/http/store.ts"

export const uploadPath = (bucket: string, mode: PutMode, encryptionKey?: string): string =>
  `/upload/storage/v1/b/${encodeURIComponent(bucket)}/o?uploadType=multipart` +
  (mode === "if-absent" ? "&ifGenerationMatch=0" : "") +
  (encryptionKey === undefined ? "" : `&kmsKeyName=${encodeURIComponent(encryptionKey)}`)

/**
 * `boundary` must be random. With a fixed boundary, a record that contained it would truncate the segment's upload, and
 * every retry would fail too.
 */
export const uploadType = (boundary: string): string => `multipart/related; boundary=${boundary}`

/** Returns the parts of the multipart body that come before and after the object's bytes. */
export const uploadFrame = (object: {
  readonly name: string
  /** The checksum, in Base64. */
  readonly crc32c: string
  readonly boundary: string
}): readonly [before: Buffer, after: Buffer] => {
  const { name, crc32c, boundary } = object
  const metadata = JSON.stringify({ name, crc32c, contentType: "application/octet-stream" })
  const before =
    `--${boundary}\r\nContent-Type: application/json\r\n\r\n${metadata}\r\n` +
    `--${boundary}\r\nContent-Type: application/octet-stream\r\n\r\n`
  return [Buffer.from(before, "latin1"), Buffer.from(`\r\n--${boundary}--\r\n`, "latin1")]
}

export const paidPath = (path: string, project: string | undefined): string =>
  project === undefined ? path : `${path}${path.includes("?") ? "&" : "?"}userProject=${encodeURIComponent(project)}`

export const objectPath = (bucket: string, name: string): string =>
  `/storage/v1/b/${encodeURIComponent(bucket)}/o/${encodeURIComponent(name)}`

export const listPath = (bucket: string, page: PageQuery): string => {
  const query = new URLSearchParams({
    prefix: page.prefix,
    maxResults: String(page.limit),
    fields: "nextPageToken,items(name,size)"
  })
  if (page.from !== undefined) query.set("startOffset", page.from)
  if (page.token !== undefined) query.set("pageToken", page.token)
  return `/storage/v1/b/${encodeURIComponent(bucket)}/o?${query.toString()}`
}

/**
 * Returns the path of a request that lists one deleted object under the prefix. The request finds objects that the
 * bucket still retains, either soft-deleted or as old versions.
 */
export const deletedPath = (bucket: string, prefix: string, as: "softDeleted" | "versions"): string => {
  const fields = "items(softDeleteTime,hardDeleteTime)"
  const query = new URLSearchParams({ prefix, maxResults: "1", [as]: "true", fields })
  return `/storage/v1/b/${encodeURIComponent(bucket)}/o?${query.toString()}`
}

/**
 * Parses the response to a `deletedPath` request. Returns the number of days for which the bucket retains the listed
 * object, or undefined if the list is empty.
 */
export const parseDeleted = (body: Buffer): { readonly days: number | undefined } | undefined => {
  const page = parseJson(body.toString("utf8"))
  const items = isObject(page) ? page["items"] : undefined
  const first: unknown = Array.isArray(items) ? items[0] : undefined
  if (!isObject(first)) return undefined
  const [softMs, hardMs] = [first["softDeleteTime"], first["hardDeleteTime"]].map((time) => Date.parse(String(time)))
  const days = (hardMs! - softMs!) / DAY_MS
  return { days: Number.isFinite(days) ? Math.round(days * 10) / 10 : undefined }
}

const DAY_MS = 86_400_000

/** Parses the CRC-32C from `x-goog-hash: crc32c=…,md5=…`. Returns undefined if there is none. */
export const crcOfHashes = (text: string | undefined): number | undefined => {
  const [, encoded] = /(?:^|,)\s*crc32c=([A-Za-z0-9+/]{6}==)/.exec(text ?? "") ?? []
  return encoded === undefined ? undefined : Buffer.from(encoded, "base64").readUInt32BE(0)
}

/** Parses the name and size from an object's metadata. Returns undefined if the response is malformed. */
export const parseObject = (body: Buffer): { readonly name: string; readonly objectBytes: number } | undefined =>
  objectOf(parseJson(body.toString("utf8")))

/**
 * Parses a page of a list, and removes the bucket's prefix from the names. Returns undefined if the response is
 * malformed.
 */
export const parseList = (body: Buffer, prefix: string): ListPage | undefined => {
  const page = parseJson(body.toString("utf8"))
  if (!isObject(page)) return undefined
  const items = page["items"] ?? []
  const token = page["nextPageToken"]
  if (!Array.isArray(items) || (token !== undefined && typeof token !== "string")) return undefined
  const heads: Array<ObjectHead> = []
  for (const item of items) {
    const object = objectOf(item)
    if (object === undefined || !object.name.startsWith(prefix)) return undefined
    heads.push({ key: object.name.slice(prefix.length), objectBytes: object.objectBytes })
  }
  return { heads, token: token === "" ? undefined : token }
}

export const parseError = (body: Buffer): { readonly code: string; readonly message: string } => {
  const response = parseJson(body.toString("utf8"))
  const error = isObject(response) ? response["error"] : undefined
  if (!isObject(error)) return { code: "", message: body.toString("utf8", 0, 1_000) }
  const errors = error["errors"]
  const first: unknown = Array.isArray(errors) ? errors[0] : undefined
  const code = isObject(first) && typeof first["reason"] === "string" ? first["reason"] : ""
  return { code, message: typeof error["message"] === "string" ? error["message"] : "" }
}

const objectOf = (value: unknown): { readonly name: string; readonly objectBytes: number } | undefined => {
  if (!isObject(value) || typeof value["name"] !== "string") return undefined
  // Google's JSON encodes sizes as strings, because they are 64-bit numbers.
  const objectBytes = Number(value["size"])
  return Number.isSafeInteger(objectBytes) && objectBytes >= 0 ? { name: value["name"], objectBytes } : undefined
}
