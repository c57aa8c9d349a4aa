/**
 * An in-process fake of the part of Azure Blob Storage that the adapter uses. It rejects what Azure would reject.
 *
 * Paths have the emulator's form: /ACCOUNT/CONTAINER/BLOB. A request needs a SharedKey signature for the account, or
 * the configured SAS or bearer token. The fake checks only the form of a signature. The system tests verify signatures
 * against Azurite.
 *
 * Sources: learn.microsoft.com/rest/api/storageservices (Blob service). Errors have the form that Azure and Azurite
 * use.
 */
import { createHash } from "node:crypto"
import {
  type FakeAnswer,
  type FakeCall,
  type FakeCertificate,
  type FakeCloud,
  type FakeHead,
  FakeObjects,
  type FakeOperation,
  type FakeRequest,
  HttpFake,
  parseRange
} from "./http-fake.ts"

export interface AzureFakeOptions {
  readonly account: string
  readonly container: string
  /** The `sig` of a SAS token. If it is set, account keys are rejected. */
  readonly sig?: string
  /** The bearer token of an identity. If it is set, account keys and SAS tokens are rejected. */
  readonly bearer?: string
  readonly certificate?: FakeCertificate
  /** The maximum number of names in one page of a listing. */
  readonly pageMax?: number
  /** Lists in the order of a hierarchical namespace. */
  readonly isHierarchical?: boolean
  /** The number of days for which deleted blobs are retained. */
  readonly softDeleteDays?: number
}

export interface AzureFake {
  readonly http: HttpFake
  /** The URL of the account's blob service. */
  readonly url: string
  readonly objects: FakeObjects
  /** While this is false, the container does not exist. */
  isContainerThere: boolean
}

export const startAzureFake = async (options: AzureFakeOptions): Promise<AzureFake> => {
  const objects = new FakeObjects()
  const fake = { isContainerThere: true, objects, http: undefined as unknown as HttpFake, url: "" }
  const cloud: FakeCloud = {
    route: operationOf,
    error: ({ status, code }, operation) => errorAnswer(status, code ?? "InternalError", operation),
    handle: (request, { operation, key }) => {
      const refused = (status: number, code: string) => errorAnswer(status, code, operation)
      const fault = authFault(request, options)
      if (fault !== undefined) return refused(fault === "InvalidAuthenticationInfo" ? 401 : 403, fault)
      const [, account, container] = request.path.split("/")
      if (account !== options.account) return refused(400, "InvalidUri")
      if (!fake.isContainerThere || container !== options.container) return refused(404, "ContainerNotFound")
      // Azure may lack a newer version in some regions, and an older one has no `startFrom`.
      if (request.headers["x-ms-version"] !== "2026-02-06") return refused(400, "InvalidHeaderValue")
      return answerOf({ request, operation, name: key, objects, options })
    }
  }
  fake.http = new HttpFake(cloud, options.certificate)
  fake.url = `${await fake.http.listen()}/${options.account}`
  return fake
}

const operationOf = (request: FakeHead): FakeCall => {
  const name = decodeURIComponent(request.path.split("/").slice(3).join("/"))
  if (request.query.get("comp") === "list") return { operation: "list", key: request.query.get("prefix") ?? "" }
  switch (request.method) {
    case "PUT":
      return { operation: "put", key: name }
    case "DELETE":
      return { operation: "delete", key: name }
    case "HEAD":
      return { operation: "head", key: name }
    default:
      return { operation: "get", key: name }
  }
}

const authFault = ({ headers, query }: FakeRequest, options: AzureFakeOptions): string | undefined => {
  const { account, sig, bearer } = options
  if (bearer !== undefined)
    return headers.authorization === `Bearer ${bearer}` ? undefined : "InvalidAuthenticationInfo"
  if (sig !== undefined) return query.get("sig") === sig ? undefined : "AuthenticationFailed"
  const date = Date.parse(String(headers["x-ms-date"]))
  const isDated = Math.abs(Date.now() - date) < 15 * 60_000
  const isSigned = new RegExp(`^SharedKey ${account}:[A-Za-z0-9+/]{43}=$`).test(headers.authorization ?? "")
  return isDated && isSigned ? undefined : "AuthenticationFailed"
}

interface Asked {
  readonly request: FakeRequest
  readonly operation: FakeOperation
  readonly name: string
  readonly objects: FakeObjects
  readonly options: AzureFakeOptions
}

const answerOf = (asked: Asked): FakeAnswer => {
  const { request, operation, name, objects } = asked
  if (operation === "list") return list(asked)
  if (operation === "put") return put(asked)
  const object = objects.get(name)
  if (object === undefined) return errorAnswer(404, "BlobNotFound", operation)
  if (operation === "delete") {
    objects.delete(name)
    return { status: 202 }
  }
  const headers = {
    etag: `"0x${object.generation.toString(16)}"`,
    "last-modified": new Date(0).toUTCString(),
    "content-type": "application/octet-stream",
    "x-ms-blob-type": "BlockBlob"
  }
  if (operation === "head")
    return { status: 200, headers: { ...headers, "content-length": String(object.body.length) } }
  const text = request.headers["x-ms-range"] ?? request.headers.range
  // Azure does not support suffix ranges, and ignores a range that it does not understand.
  const range = /^bytes=\d+-\d*$/.test(String(text)) ? parseRange(String(text), object.body.length) : undefined
  if (range === "unsatisfiable") return errorAnswer(416, "InvalidRange", operation)
  if (range === undefined) return { status: 200, headers, body: object.body }
  return {
    status: 206,
    headers: { ...headers, "content-range": `bytes ${range.first}-${range.last}/${object.body.length}` },
    body: object.body.subarray(range.first, range.last + 1)
  }
}

const put = ({ request, objects, name }: Asked): FakeAnswer => {
  const { headers, body, query } = request
  if (headers["content-length"] === undefined) return errorAnswer(411, "MissingContentLengthHeader", "put")
  if (headers["x-ms-blob-type"] !== "BlockBlob") return errorAnswer(400, "MissingRequiredHeader", "put")
  const md5 = createHash("md5").update(body).digest("base64")
  if (headers["content-md5"] === undefined) return errorAnswer(400, "MissingRequiredHeader", "put")
  if (headers["content-md5"] !== md5) return errorAnswer(400, "Md5Mismatch", "put")
  const condition = headers["if-none-match"]
  if (condition !== undefined && condition !== "*") return errorAnswer(400, "UnsupportedHeader", "put")
  // A SAS token with create permission but without write permission cannot overwrite a blob.
  const mayWrite = query.get("sp")?.includes("w") ?? true
  if (condition === undefined && objects.get(name) !== undefined && !mayWrite) {
    return errorAnswer(403, "UnauthorizedBlobOverwrite", "put")
  }
  const stored = Buffer.from(body)
  const object = condition === undefined ? objects.put(name, stored) : objects.putIfAbsent(name, stored)
  if (object === undefined) return errorAnswer(409, "BlobAlreadyExists", "put")
  return { status: 201, headers: { etag: `"0x${object.generation.toString(16)}"`, "content-md5": md5 } }
}

const list = ({ request, objects, options }: Asked): FakeAnswer => {
  const { query } = request
  const limit = Math.min(Number(query.get("maxresults") ?? 5_000), options.pageMax ?? 5_000)
  if (!Number.isInteger(limit) || limit < 1) return errorAnswer(400, "OutOfRangeQueryParameterValue", "list")
  const marker = query.get("marker")
  const startFrom = query.get("startFrom") ?? ""
  if (startFrom.includes("\0")) return errorAnswer(400, "InvalidQueryParameterValue", "list")
  // The marker is opaque, as in Azure.
  const from = marker === null || marker === "" ? startFrom : Buffer.from(marker, "base64").toString()
  let names = objects.names(query.get("prefix") ?? "", from)
  if (options.isHierarchical === true) names = names.toSorted((a, b) => (byParts(a) < byParts(b) ? -1 : 1))
  const blobs = names.slice(0, limit).map((name) => {
    const properties = `<Content-Length>${objects.get(name)!.body.length}</Content-Length><BlobType>BlockBlob</BlobType>`
    return `<Blob><Name>${name}</Name><Properties>${properties}</Properties></Blob>`
  })
  const include = query.get("include")?.split(",") ?? []
  if (options.softDeleteDays !== undefined && include.includes("deleted")) {
    const kept = [...objects.deleted].filter((name) => name.startsWith(query.get("prefix") ?? ""))
    const days = `<RemainingRetentionDays>${options.softDeleteDays}</RemainingRetentionDays>`
    const properties = `<Content-Length>1</Content-Length><BlobType>BlockBlob</BlobType>${days}`
    blobs.push(
      ...kept.map(
        (name) => `<Blob><Name>${name}</Name><Deleted>true</Deleted><Properties>${properties}</Properties></Blob>`
      )
    )
  }
  const next = names[limit] === undefined ? "" : Buffer.from(names[limit]).toString("base64")
  const body =
    `<?xml version="1.0" encoding="utf-8"?><EnumerationResults ServiceEndpoint="http://fake/" ContainerName="c">` +
    `<Blobs>${blobs.join("")}</Blobs><NextMarker>${next}</NextMarker></EnumerationResults>`
  return { status: 200, headers: { "content-type": "application/xml" }, body }
}

/** Sorts a name as if its slashes came before all other characters. */
const byParts = (name: string): string => name.replaceAll("/", "\u0001")

const errorAnswer = (status: number, code: string, operation: FakeOperation): FakeAnswer => ({
  status,
  headers: { "x-ms-error-code": code, "content-type": "application/xml" },
  body:
    operation === "head"
      ? ""
      : `<?xml version="1.0" encoding="utf-8"?><Error><Code>${code}</Code><Message>of the fake</Message></Error>`
})
