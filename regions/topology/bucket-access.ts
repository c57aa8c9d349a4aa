/**
 * Validates how a bucket is accessed [pure]: credentials, proxy, requester pays, and encryption key. The defaults are
 * those of the store or its SDK.
 *
 * Secrets remain references here (references.ts), and are resolved when the bucket is opened. So commands that open no
 * bucket need no secrets, and an agent notices when a file contains a new secret.
 */
import { type Problem, didYouMean, showValue } from "#core/config/problem.ts"
import { isAzureEmulator } from "#core/ports/cloud-endpoints.ts"
import { hasReferences } from "./references.ts"
import { isOfAws, isOfGoogle } from "./store-url.ts"
import { type TopologyDocument } from "./schema.ts"
import { type BucketLocation } from "./url.ts"

export interface BucketAccess {
  /** The credentials, by their field names in the topology. */
  readonly credentials: Readonly<Record<string, string>>
  readonly encryptionKey: string | undefined
  /** Whether the requester pays. For Google Cloud Storage, the value is the project that pays. */
  readonly requesterPays: boolean | string
  /** A URL, or `environment` to use HTTPS_PROXY, HTTP_PROXY and NO_PROXY. */
  readonly proxy: string | undefined
  /** The directory against which relative paths in references are resolved. */
  readonly directory: string
}

type Declaration = TopologyDocument["buckets"][number]

/**
 * Returns undefined if the bucket declares none of `credentials`, `encryptionKey`, `requesterPays` and `proxy`. `path`
 * is the bucket's path in the document.
 */
export const checkedAccess = (
  { credentials, encryptionKey, requesterPays, proxy }: Declaration,
  bucket: { readonly location: BucketLocation; readonly path: string; readonly directory: string },
  problems: Array<Problem>
): BucketAccess | undefined => {
  if ([credentials, encryptionKey, requesterPays, proxy].every((value) => value === undefined)) return undefined
  const { location, path, directory } = bucket
  if (location.kind === "file" || location.kind === "memory") {
    for (const [field, value] of Object.entries({ credentials, encryptionKey, requesterPays, proxy })) {
      if (value === undefined) continue
      problems.push({ path: `${path}.${field}`, message: "is for buckets of object stores: leave it out" })
    }
    return undefined
  }
  const add = (field: string) => (message: string | undefined) => {
    if (message !== undefined) problems.push({ path: `${path}.${field}`, message })
  }
  for (const [field, message] of credentialProblems(credentials ?? {}, location)) add(`credentials${field}`)(message)
  const pays =
    typeof requesterPays === "string" ? (BOOLEANS[requesterPays.toLowerCase()] ?? requesterPays) : requesterPays
  add("encryptionKey")(keyProblem(encryptionKey, location))
  add("requesterPays")(payerProblem(pays ?? false, location))
  add("proxy")(proxyProblem(proxy))
  return { credentials: credentials ?? {}, encryptionKey, requesterPays: pays ?? false, proxy, directory }
}

type StoreLocation = Exclude<BucketLocation, { readonly kind: "file" | "memory" }>

const BOOLEANS: Readonly<Record<string, boolean | undefined>> = { true: true, false: false }

const KNOWN: Readonly<Record<StoreLocation["kind"], ReadonlyArray<string>>> = {
  s3: ["profile", "accessKeyId", "secretAccessKey", "sessionToken", "role", "externalId"],
  "s3-express": ["profile", "accessKeyId", "secretAccessKey", "sessionToken", "role", "externalId"],
  gcs: ["json"],
  azure: ["accountKey", "sasToken", "connectionString", "clientId"]
}

const SECRETS = ["secretAccessKey", "sessionToken", "json", "accountKey", "sasToken", "connectionString"]

const credentialProblems = (
  credentials: NonNullable<Declaration["credentials"]>,
  location: StoreLocation
): ReadonlyArray<readonly [field: string, message: string]> => {
  const known = KNOWN[location.kind]
  const given = Object.keys(credentials)
  const problems: Array<readonly [string, string]> = []
  for (const [field, value] of Object.entries(credentials)) {
    if (!known.includes(field)) {
      problems.push([
        `.${field}`,
        `is not supported by this store${didYouMean(field, known)}: the valid names are ${known.join(", ")}`
      ])
    } else if (value === "") problems.push([`.${field}`, "is empty: write a value, or leave it out"])
    else if (SECRETS.includes(field) && !hasReferences(value)) {
      problems.push([
        `.${field}`,
        'is a secret in plain text: write "${env:NAME}" or "${file:/path}", and put the value there'
      ])
    }
  }
  const has = (field: string): boolean => given.includes(field)
  if (has("accessKeyId") !== has("secretAccessKey")) {
    problems.push(["", "has one of accessKeyId and secretAccessKey: write both, or none"])
  }
  if (has("sessionToken") && !has("accessKeyId"))
    problems.push([".sessionToken", "has no effect without an access key"])
  if (has("profile") && has("accessKeyId")) problems.push(["", "has a profile and an access key: leave one out"])
  if (has("externalId") && !has("role")) problems.push([".externalId", "has no effect without a role"])
  const ways = given.filter((field) => KNOWN.azure.includes(field))
  if (ways.length > 1) problems.push(["", `has ${ways.join(" and ")}: leave all but one out`])
  return [...problems, ...placeProblems(credentials, location)]
}

const placeProblems = (
  { role, json, clientId }: NonNullable<Declaration["credentials"]>,
  location: StoreLocation
): ReadonlyArray<readonly [field: string, message: string]> => {
  if ((location.kind === "s3" || location.kind === "s3-express") && role !== undefined) {
    if (!isOfAws(location)) return [[".role", "is for buckets of AWS: give this store an access key"]]
    if (!hasReferences(role) && !/^arn:aws[a-z-]*:iam::\d{12}:role\/.+$/.test(role)) {
      return [
        [
          ".role",
          `${showValue(role)} is not the ARN of a role: write one such as arn:aws:iam::123456789012:role/meridian`
        ]
      ]
    }
  }
  if (location.kind === "gcs" && json !== undefined && !isOfGoogle(location)) {
    return [[".json", "is not used: requests to an endpoint other than Google's carry no credentials"]]
  }
  if (location.kind === "azure" && clientId !== undefined && isEmulator(location.endpoint)) {
    return [[".clientId", "is not used: an emulator has no identities; give accountKey"]]
  }
  return []
}

const isEmulator = (endpoint: string | undefined): boolean =>
  endpoint !== undefined && isAzureEmulator(new URL(endpoint))

const keyProblem = (key: string | undefined, { kind }: StoreLocation): string | undefined => {
  if (key === undefined) return undefined
  switch (kind) {
    case "s3-express":
      return "cannot be set per request for this store: make it the directory bucket's default encryption, and leave it out"
    case "gcs":
      return /^projects\/[^/]+\/locations\/[^/]+\/keyRings\/[^/]+\/cryptoKeys\/[^/]+$/.test(key)
        ? undefined
        : `${showValue(key)} is not a Cloud KMS key: write projects/P/locations/L/keyRings/R/cryptoKeys/K`
    case "azure":
      return /^[A-Za-z0-9][A-Za-z0-9-]{1,61}[A-Za-z0-9]$/.test(key)
        ? undefined
        : `${showValue(key)} is not an encryption scope: write the name of one of the account's scopes`
    case "s3":
      return /^[\w/:-]{1,2048}$/.test(key)
        ? undefined
        : `${showValue(key)} is not a KMS key: write its ARN, its id, or alias/NAME`
  }
}

const payerProblem = (pays: boolean | string, { kind }: StoreLocation): string | undefined => {
  if (pays === false) return undefined
  if (kind === "gcs") {
    return typeof pays === "string"
      ? undefined
      : "does not name a project: write the project that pays, such as requesterPays: my-project"
  }
  if (kind !== "s3") return "is not supported by this store: leave it out"
  return pays === true ? undefined : `${showValue(pays)} is not allowed here: write true, or leave it out`
}

const proxyProblem = (proxy: string | undefined): string | undefined => {
  if (proxy === undefined || proxy === "environment" || hasReferences(proxy)) return undefined
  const url = URL.parse(proxy)
  if (url === null || !/^https?:$/.test(url.protocol) || url.hostname === "") {
    return `${showValue(proxy)} is not a proxy: write environment, or a URL such as http://proxy:3128`
  }
  return url.password === "" ? undefined : 'has a password in plain text: write "http://USER:${env:NAME}@HOST:PORT"'
}
