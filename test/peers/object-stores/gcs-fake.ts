/**
 * An in-process fake of the part of Google Cloud Storage's JSON API that the adapter uses. It rejects what Google would
 * reject, so it catches requests that only a lenient emulator accepts.
 *
 * Source: cloud.google.com/storage/docs/json_api/v1. Errors have the form that fake-gcs-server and Google use.
 */
import {
  crcText,
  type FakeAnswer,
  type FakeCall,
  type FakeCertificate,
  type FakeCloud,
  type FakeHead,
  FakeObjects,
  type FakeRequest,
  HttpFake,
  parseRange
} from "./http-fake.ts"

export interface GcsFakeOptions {
  readonly bucket: string
  /** The bearer token that requests must have. By default, none is required. */
  readonly token?: string
  readonly certificate?: FakeCertificate
  /** The maximum number of names in one page of a listing. */
  readonly pageMax?: number
  /** How deleted objects are retained: soft-deleted for this number of days, or as versions. */
  readonly keeps?: number | "versions"
}

export interface GcsFake {
  readonly http: HttpFake
  readonly url: string
  readonly objects: FakeObjects
  /** While this is false, the bucket does not exist. */
  isBucketThere: boolean
}

export const startGcsFake = async (options: GcsFakeOptions): Promise<GcsFake> => {
  const objects = new FakeObjects()
  const fake = { isBucketThere: true, objects, http: undefined as unknown as HttpFake, url: "" }
  const cloud: FakeCloud = {
    route: operationOf,
    error: ({ status, code }) =>
      errorAnswer(status, code ?? (status >= 500 ? "backendError" : "forbidden"), "injected"),
    handle: (request) => {
      if (options.token !== undefined && request.headers.authorization !== `Bearer ${options.token}`) {
        return errorAnswer(401, "authError", "Invalid Credentials")
      }
      const place = placeOf(request.path)
      if (place === undefined) return errorAnswer(404, "notFound", "Not Found")
      if (!fake.isBucketThere || place.bucket !== options.bucket) {
        return errorAnswer(404, "notFound", "The specified bucket does not exist.")
      }
      const isOfDeleted = request.query.has("softDeleted") || request.query.has("versions")
      if (isOfDeleted) return listDeleted(request.query, objects, options.keeps)
      return answerOf(request, { ...place, objects, pageMax: options.pageMax ?? 1_000 })
    }
  }
  fake.http = new HttpFake(cloud, options.certificate)
  fake.url = await fake.http.listen()
  return fake
}

interface Place {
  readonly isUpload: boolean
  readonly bucket: string
  readonly name: string | undefined
}

const placeOf = (path: string): Place | undefined => {
  const [, upload, bucket, name] = /^(\/upload)?\/storage\/v1\/b\/([^/]+)\/o(?:\/([^/]+))?$/.exec(path) ?? []
  if (bucket === undefined) return undefined
  return { isUpload: upload !== undefined, bucket, name: name === undefined ? undefined : decodeURIComponent(name) }
}

const operationOf = (request: FakeHead): FakeCall => {
  const name = placeOf(request.path)?.name ?? ""
  if (request.method === "POST") return { operation: "put", key: "" }
  if (request.method === "DELETE") return { operation: "delete", key: name }
  if (name === "") return { operation: "list", key: request.query.get("prefix") ?? "" }
  return { operation: request.query.get("alt") === "media" ? "get" : "head", key: name }
}

const answerOf = (
  request: FakeRequest,
  place: Place & { readonly objects: FakeObjects; readonly pageMax: number }
): FakeAnswer => {
  const { isUpload, objects, name } = place
  if (isUpload) return request.method === "POST" ? upload(request, objects) : errorAnswer(405, "methodNotAllowed", "")
  if (name === undefined) return list(request.query, objects, place.pageMax)
  if (request.method === "DELETE") {
    return objects.delete(name) ? { status: 204 } : errorAnswer(404, "notFound", `No such object: ${name}`)
  }
  const object = objects.get(name)
  if (object === undefined) return errorAnswer(404, "notFound", `No such object: ${place.bucket}/${name}`)
  if (request.query.get("alt") !== "media") return json({ name, size: String(object.body.length) })
  const hash = { "x-goog-hash": `crc32c=${crcText(object.body)}`, "x-goog-generation": String(object.generation) }
  const range = request.headers.range === undefined ? undefined : parseRange(request.headers.range, object.body.length)
  if (range === "unsatisfiable") {
    const answer = errorAnswer(416, "requestedRangeNotSatisfiable", "Request range not satisfiable")
    return { ...answer, headers: { ...answer.headers, "content-range": `bytes */${object.body.length}` } }
  }
  if (range === undefined) return { status: 200, headers: hash, body: object.body }
  return {
    status: 206,
    headers: { ...hash, "content-range": `bytes ${range.first}-${range.last}/${object.body.length}` },
    body: object.body.subarray(range.first, range.last + 1)
  }
}

const upload = ({ query, headers, body }: FakeRequest, objects: FakeObjects): FakeAnswer => {
  if (query.get("uploadType") !== "multipart") return errorAnswer(400, "invalid", "uploadType must be multipart")
  if (headers["content-length"] === undefined) return errorAnswer(411, "required", "Content-Length")
  const [, boundary] = /^multipart\/related; boundary=([\w-]{10,70})$/.exec(headers["content-type"] ?? "") ?? []
  const parts = boundary === undefined ? undefined : partsOf(body, boundary)
  if (parts === undefined) return errorAnswer(400, "badContent", "Malformed multipart body.")
  const metadata = JSON.parse(parts[0].toString("utf8")) as { readonly name?: string; readonly crc32c?: string }
  if (metadata.name === undefined) return errorAnswer(400, "required", "Required")
  if (metadata.crc32c !== undefined && metadata.crc32c !== crcText(parts[1])) {
    return errorAnswer(400, "invalid", "Provided CRC32C doesn't match calculated CRC32C.")
  }
  const generation = query.get("ifGenerationMatch")
  if (generation !== null && generation !== "0")
    return errorAnswer(400, "invalid", "this fake knows no generation but 0")
  const stored = Buffer.from(parts[1])
  const object = generation === null ? objects.put(metadata.name, stored) : objects.putIfAbsent(metadata.name, stored)
  if (object === undefined) {
    return errorAnswer(412, "conditionNotMet", "At least one of the pre-conditions you specified did not hold.")
  }
  return json({ name: metadata.name, size: String(object.body.length), generation: String(object.generation) })
}

/** Splits a multipart body into its two parts, without their headers. Returns undefined if the body is malformed. */
const partsOf = (body: Buffer, boundary: string): readonly [Buffer, Buffer] | undefined => {
  const opening = `--${boundary}\r\n`
  const between = `\r\n--${boundary}\r\n`
  const closing = `\r\n--${boundary}--`
  const middle = body.indexOf(between)
  const end = body.indexOf(closing, middle + 1)
  if (body.indexOf(opening) !== 0 || middle < 0 || end < 0) return undefined
  const first = afterHeaders(body.subarray(opening.length, middle))
  const second = afterHeaders(body.subarray(middle + between.length, end))
  return first === undefined || second === undefined ? undefined : [first, second]
}

const afterHeaders = (part: Buffer): Buffer | undefined => {
  const at = part.indexOf("\r\n\r\n")
  return at < 0 ? undefined : part.subarray(at + 4)
}

const list = (query: URLSearchParams, objects: FakeObjects, pageMax: number): FakeAnswer => {
  const limit = Math.min(Number(query.get("maxResults") ?? 1_000), pageMax)
  if (!Number.isInteger(limit) || limit < 1) return errorAnswer(400, "invalid", "Invalid maxResults")
  const token = query.get("pageToken")
  const from = token === null ? (query.get("startOffset") ?? "") : Buffer.from(token, "base64").toString()
  const names = objects.names(query.get("prefix") ?? "", from)
  const items = names.slice(0, limit).map((name) => ({ name, size: String(objects.get(name)!.body.length) }))
  const next = names[limit]
  // Like Google, omit `items` if the list is empty.
  return json({
    ...(items.length === 0 ? {} : { items }),
    ...(next === undefined ? {} : { nextPageToken: Buffer.from(next).toString("base64") })
  })
}

const listDeleted = (query: URLSearchParams, objects: FakeObjects, keeps: GcsFakeOptions["keeps"]): FakeAnswer => {
  if (query.has("softDeleted") && query.has("versions")) return errorAnswer(400, "invalid", "one of both")
  const names = [...objects.deleted].filter((name) => name.startsWith(query.get("prefix") ?? ""))
  if (query.has("versions"))
    return json(keeps === "versions" && names.length > 0 ? { items: names.map(() => ({})) } : {})
  if (typeof keeps !== "number" || names.length === 0) return json({})
  const atMs = Date.now()
  const [softDeleteTime, hardDeleteTime] = [atMs, atMs + keeps * 86_400_000].map((ms) => new Date(ms).toISOString())
  return json({ items: names.map(() => ({ softDeleteTime, hardDeleteTime })) })
}

const json = (value: object): FakeAnswer => ({
  status: 200,
  headers: { "content-type": "application/json; charset=UTF-8" },
  body: JSON.stringify(value)
})

const errorAnswer = (status: number, reason: string, message: string): FakeAnswer => ({
  ...json({ error: { code: status, message, errors: [{ message, domain: "global", reason }] } }),
  status
})
