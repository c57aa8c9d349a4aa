/**
 * Validates how a bucket is accessed [pure]: credentials, proxy, requester pays, and encryption key. The defaults are
 * those of the store or its SDK.
 *
 * Secrets remain references here (references.ts), and are resolved when the bucket is opened. So commands that open no
 * bucket need no secrets, and an agent notices when a file contains a new secret.
 */
import { didYouMean, type Problem, type Report, reporterOf, showValue } from "#core/config/problem.ts"
import { isAzureEmulator } from "#core/ports/cloud-endpoints.ts"
import { hasReferences, PLAIN_SECRET } from "./references.ts"
import { isOfAws, isOfGoogle } from "./store-url.ts"
import { type TopologyDocument } from "./schema.ts"
import { type BucketLocation } from "./url.ts"
import { type StoreLocation } from "#core/ports/store-location.ts"
import { definedFields } from "#core/model/json.ts"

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
  const declared = Object.keys(definedFields({ credentials, encryptionKey, requesterPays, proxy }))
  if (declared.length === 0) return undefined
  const { location, path, directory } = bucket
  const report = reporterOf(`${path}.`, problems)
  if (location.kind === "file" || location.kind === "memory") {
    for (const field of declared) report(field, "is for buckets of object stores: leave it out")
    return undefined
  }
  checkCredentials(credentials ?? {}, location, reporterOf(`${path}.credentials`, problems))
  const pays =
    typeof requesterPays === "string" ? (BOOLEANS[requesterPays.toLowerCase()] ?? requesterPays) : requesterPays
  report("encryptionKey", keyProblem(encryptionKey, location))
  report("requesterPays", payerProblem(pays ?? false, location))
  report("proxy", proxyProblem(proxy))
  return { credentials: credentials ?? {}, encryptionKey, requesterPays: pays ?? false, proxy, directory }
}

const BOOLEANS: Readonly<Record<string, boolean | undefined>> = { true: true, false: false }

const KNOWN: Readonly<Record<StoreLocation["kind"], ReadonlyArray<string>>> = {
  s3: ["profile", "accessKeyId", "secretAccessKey", "sessionToken", "role", "externalId"],
  "s3-express": ["profile", "accessKeyId", "secretAccessKey", "sessionToken", "role", "externalId"],
  gcs: ["json"],
  azure: ["accountKey", "sasToken", "connectionString", "clientId"]
}

const SECRETS = ["secretAccessKey", "sessionToken", "json", "accountKey", "sasToken", "connectionString"]

type Credentials = NonNullable<Declaration["credentials"]>

const checkCredentials = (credentials: Credentials, location: StoreLocation, report: Report): void => {
  const known = KNOWN[location.kind]
  for (const [field, value] of Object.entries(credentials)) {
    if (!known.includes(field)) {
      const hint = didYouMean(field, known)
      report(`.${field}`, `is not supported by this store${hint}: the valid names are ${known.join(", ")}`)
    } else if (value === "") report(`.${field}`, "is empty: write a value, or leave it out")
    else if (SECRETS.includes(field) && !hasReferences(value)) report(`.${field}`, PLAIN_SECRET)
  }
  const has = (field: keyof Credentials): boolean => field in credentials
  if (has("accessKeyId") !== has("secretAccessKey")) {
    report("", "has one of accessKeyId and secretAccessKey: write both, or none")
  }
  if (has("sessionToken") && !has("accessKeyId")) report(".sessionToken", "has no effect without an access key")
  if (has("profile") && has("accessKeyId")) report("", "has a profile and an access key: leave one out")
  if (has("externalId") && !has("role")) report(".externalId", "has no effect without a role")
  const ways = Object.keys(credentials).filter((field) => KNOWN.azure.includes(field))
  if (ways.length > 1) report("", `has ${ways.join(" and ")}: leave all but one out`)
  const { role, json, clientId } = credentials
  if ((location.kind === "s3" || location.kind === "s3-express") && role !== undefined) {
    report(".role", isOfAws(location) ? roleProblem(role) : "is for buckets of AWS: give this store an access key")
  }
  if (location.kind === "gcs" && json !== undefined && !isOfGoogle(location)) {
    report(".json", "is not used: requests to an endpoint other than Google's carry no credentials")
  }
  if (location.kind === "azure" && clientId !== undefined && isEmulator(location.endpoint)) {
    report(".clientId", "is not used: an emulator has no identities; give accountKey")
  }
}

const roleProblem = (role: string): string | undefined =>
  hasReferences(role) || /^arn:aws[a-z-]*:iam::\d{12}:role\/.+$/.test(role)
    ? undefined
    : `${showValue(role)} is not the ARN of a role: write one such as arn:aws:iam::123456789012:role/meridian`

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
