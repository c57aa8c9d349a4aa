/**
 * Parses the URLs of buckets in object stores [pure].
 *
 *     s3://bucket/prefix?region=eu-west-1&endpoint=https://host:9000&path-style=true    S3 and compatible stores
 *     s3://bucket/prefix?region=eu-west-1&dual-stack=true                               S3 over IPv6
 *     s3://name--use1-az4--x-s3/prefix?region=us-east-1                                 a directory bucket (S3 Express)
 *     gs://bucket/prefix?endpoint=http://host:4443                                      Google Cloud Storage
 *     az://account/container/prefix?endpoint=http://host:10000/account                  Azure Blob Storage
 *
 * URLs must not contain credentials, because the topology is shared, printed and stored in repositories. Credentials go
 * into the bucket's `credentials` (bucket-access.ts), or wherever the SDK looks for them. Error messages never quote
 * anything that could be a credential. Unknown parameters are rejected.
 *
 * Names must follow the vendors' rules (AWS "General purpose bucket naming rules" and "Directory bucket naming rules",
 * Google "About Cloud Storage buckets", Azure "Naming and referencing containers"), so that an invalid name fails here
 * instead of causing a 404 in a running agent.
 */
import { partitionOfHost, partitionOfRegion, isAzureEmulator } from "#core/ports/cloud-endpoints.ts"
import type {
  AzureLocation,
  GcsLocation,
  S3ExpressLocation,
  S3Location,
  StoreLocation
} from "#core/ports/store-location.ts"
import { didYouMean, showValue } from "#core/config/problem.ts"
import { regionLimits } from "#regions/limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { definedFields } from "#core/model/json.ts"

export const STORE_SCHEMES = ["s3", "gs", "az"] as const

export const isStoreUrl = (url: string): boolean => STORE_SCHEMES.some((scheme) => schemeOf(url) === scheme)

/** Returns the location, or a message with all errors in the URL. */
export const parseStoreUrl = (url: string): OrProblem<StoreLocation> => {
  const scheme = schemeOf(url)
  const parts = partsOf(url)
  if (typeof parts === "string") return parts
  const faults: Array<string> = []
  const location = scheme === "s3" ? s3(parts, faults) : scheme === "gs" ? gcs(parts, faults) : azure(parts, faults)
  return faults.length === 0 ? location : `${showValue(url)} ${faults.join("; and ")}`
}

/**
 * Returns a key that identifies a location's bucket and ignores its prefix, because all copies in one bucket are lost
 * together. The key omits the region, because S3 bucket names are unique across all regions of an AWS partition.
 */
export const placeOf = (location: StoreLocation): string => {
  switch (location.kind) {
    case "s3":
    case "s3-express":
      return `s3 ${awsPartitionOf(location) ?? location.endpoint} ${location.bucket}`
    case "gcs":
      return `gcs ${isOfGoogle(location) ? "" : location.endpoint} ${location.bucket}`
    case "azure":
      return `azure ${azureCloudOf(location.endpoint)} ${location.account} ${location.container}`
  }
}

interface UrlParts {
  /** The bucket or account: the text between `//` and the next `/`. */
  readonly name: string
  /** The rest of the path, without its leading slash. */
  readonly path: string
  readonly parameters: ReadonlyArray<readonly [key: string, value: string]>
}

const EXAMPLES = {
  s3: "s3://bucket/prefix?region=us-east-1",
  gs: "gs://bucket/prefix",
  az: "az://account/container/prefix"
} as const

const NO_CREDENTIALS =
  "credentials do not belong in a bucket's URL, which anyone may print: leave them out, and give them as references in the " +
  "bucket's credentials, or by the environment or the machine's role, where the store's own SDK looks for them"

const CREDENTIAL_PARAMETER = /key|secret|token|password|credential|^sig$|^sas$|signature/i

const schemeOf = (url: string): string => url.slice(0, Math.max(0, url.indexOf(":"))).toLowerCase()

const partsOf = (url: string): OrProblem<UrlParts> => {
  const example = EXAMPLES[schemeOf(url) as keyof typeof EXAMPLES]
  const rest = url.slice(url.indexOf(":") + 1)
  const question = rest.indexOf("?")
  const address = question < 0 ? rest : rest.slice(0, question)
  if (address.includes("@")) return `has an @: ${NO_CREDENTIALS}`
  const parameters = question < 0 ? [] : [...new URLSearchParams(rest.slice(question + 1))]
  for (const [key, value] of parameters) {
    if (CREDENTIAL_PARAMETER.test(key)) return `has the parameter ${showValue(key)}: ${NO_CREDENTIALS}`
    if (key === "endpoint" && value.includes("@")) return `has an @ in its endpoint: ${NO_CREDENTIALS}`
  }
  if (!address.startsWith("//")) return `${showValue(url)} has no // before the name: write for example ${example}`
  if (/[#%]/.test(address)) return `${showValue(url)} has a # or % in name or prefix: leave it out, no key has one`
  const [name = "", ...below] = address.slice(2).split("/")
  return { name, path: below.join("/"), parameters }
}

type Faults = Array<string>

const s3 = (parts: UrlParts, faults: Faults): S3Location | S3ExpressLocation => {
  if (parts.name.endsWith(DIRECTORY_SUFFIX)) return s3Express(parts, faults)
  const nameFault = s3NameFault(parts.name)
  if (nameFault !== undefined) faults.push(nameFault)
  const values = parametersOf(parts, ["region", "endpoint", "path-style", "dual-stack"], faults)
  const place = s3Place(values, faults)
  const pathStyle = booleanOf(values, "path-style", faults) ?? place.endpoint !== undefined
  return { kind: "s3", bucket: parts.name, prefix: prefixOf(parts.path, faults), ...place, pathStyle }
}

const s3Place = (
  values: ReadonlyMap<string, string>,
  faults: Faults
): Pick<S3Location, "region" | "endpoint" | "dualStack"> => {
  const place = placeParameters(values, faults)
  if (booleanOf(values, "dual-stack", faults) !== true) return place
  if (values.has("endpoint")) {
    faults.push("has both endpoint and dual-stack=true, which chooses an endpoint of AWS: leave one out")
  }
  return { ...place, dualStack: true }
}

const booleanOf = (values: ReadonlyMap<string, string>, key: string, faults: Faults): boolean | undefined => {
  const value = values.get(key)
  if (value === undefined) return undefined
  if (value !== "true" && value !== "false") faults.push(`has ${key}=${value}: write ${key}=true or ${key}=false`)
  return value === "true"
}

const DIRECTORY_SUFFIX = "--x-s3"
const DIRECTORY_NAME = /^[a-z0-9][a-z0-9-]*--([a-z0-9]+(?:-[a-z0-9]+)*-az[0-9]+)--x-s3$/

/**
 * The regions that have directory buckets, by the first part of their zone ids (AWS "Endpoints for directory buckets").
 */
const ZONE_REGIONS: Readonly<Record<string, string>> = {
  use1: "us-east-1",
  use2: "us-east-2",
  usw2: "us-west-2",
  aps1: "ap-south-1",
  apne1: "ap-northeast-1",
  euw1: "eu-west-1",
  eun1: "eu-north-1"
}

const s3Express = (parts: UrlParts, faults: Faults): S3ExpressLocation => {
  const bucket = parts.name
  const zoneId = bucket.length > S3_NAME_MAX ? undefined : DIRECTORY_NAME.exec(bucket)?.[1]
  if (zoneId === undefined) {
    faults.push(
      `has the directory bucket ${showValue(bucket)}, which is not a valid name: write name--zone-id--x-s3 ` +
        `(such as logs--use1-az4--x-s3) of at most ${S3_NAME_MAX} lower-case letters, digits and dashes`
    )
  }
  const styled = parts.parameters.some(([key]) => key === "path-style")
  if (styled) faults.push("has path-style, which a directory bucket does not support: leave it out")
  const plain = { ...parts, parameters: parts.parameters.filter(([key]) => key !== "path-style") }
  const place = s3Place(parametersOf(plain, ["region", "endpoint", "dual-stack"], faults), faults)
  const known = ZONE_REGIONS[zoneId?.slice(0, zoneId.indexOf("-")) ?? ""]
  if (known !== undefined && place.region !== undefined && place.region !== known) {
    faults.push(
      `has region=${place.region}, but ${zoneId} is a zone of ${known}: write region=${known} or leave it out`
    )
  }
  const prefix = prefixOf(parts.path, faults)
  return { kind: "s3-express", bucket, zoneId: zoneId ?? "", prefix, ...definedFields({ region: known }), ...place }
}

const gcs = (parts: UrlParts, faults: Faults): GcsLocation => {
  const { name } = parts
  const isName =
    /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/.test(name) &&
    name.split(".").every((label) => label.length >= 1 && label.length <= 63) &&
    !IP_ADDRESS.test(name)
  if (!isName) {
    faults.push(
      `has the bucket ${showValue(name)}, which is not a valid name: write ${EXAMPLES.gs} with 3 to 63 lower-case letters, digits, dashes, underscores or dots that begin and end with a letter or digit`
    )
  } else if (name.startsWith("goog")) {
    faults.push(`has the bucket ${showValue(name)}: Google reserves names that begin with goog`)
  }
  const place = placeParameters(parametersOf(parts, ["endpoint"], faults), faults)
  return { kind: "gcs", bucket: name, prefix: prefixOf(parts.path, faults), ...place }
}

const azure = (parts: UrlParts, faults: Faults): AzureLocation => {
  const account = parts.name
  const isAccount = /^[a-z0-9]{3,24}$/.test(account)
  if (!isAccount) {
    faults.push(
      `has the account ${showValue(account)}, which is not a valid name: write ${EXAMPLES.az} with an account of 3 to 24 lower-case letters and digits`
    )
  }
  const [container = "", ...below] = parts.path.split("/")
  if (container === "") {
    faults.push(`names no container: write az://${isAccount ? account : "account"}/container/prefix`)
  } else if (!/^[a-z0-9](-?[a-z0-9])*$/.test(container) || container.length < 3 || container.length > 63) {
    faults.push(
      `has the container ${showValue(container)}, which is not a valid name: write 3 to 63 lower-case letters, digits and single dashes that begin and end with a letter or digit`
    )
  }
  const place = placeParameters(parametersOf(parts, ["endpoint"], faults), faults, "path")
  const prefix = prefixOf(below.join("/"), faults)
  return { kind: "azure", account, container, prefix, ...place }
}

const S3_NAME_MAX = 63
const S3_NAME = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/
const IP_ADDRESS = /^\d+\.\d+\.\d+\.\d+$/
/**
 * The names that AWS reserves for things other than buckets. An access point's alias (`…-s3alias`) is allowed, because
 * it works like a bucket. Object Lambda, multi-region access points and tables are rejected, because they do not accept
 * conditional PUTs, or accept no PUTs at all.
 */
const S3_NAME_KEPT = /^(xn--|sthree-|amzn-s3-demo-)|(--ol-s3|\.mrap|--table-s3)$/

const s3NameFault = (name: string): string | undefined => {
  if (name === "") return `names no bucket: write for example ${EXAMPLES.s3}`
  if (!S3_NAME.test(name) || name.includes("..") || IP_ADDRESS.test(name)) {
    return (
      `has the bucket ${showValue(name)}, which is not a valid name: write 3 to ${S3_NAME_MAX} lower-case letters, digits, ` +
      "dashes or single dots that begin and end with a letter or digit and are not an IP address"
    )
  }
  const kept = S3_NAME_KEPT.exec(name)
  return kept === null ? undefined : `has the bucket ${showValue(name)}: no bucket can have ${showValue(kept[0])} there`
}

const PREFIX_PART = /^[A-Za-z0-9._=-]{1,255}$/

/** Returns "" or a prefix that ends in "/". Its length is limited, because stores limit the length of keys. */
const prefixOf = (path: string, faults: Faults): string => {
  const written = path.endsWith("/") ? path.slice(0, -1) : path
  if (path === "") return ""
  const part = written.split("/").find((each) => !PREFIX_PART.test(each) || each === "." || each === "..")
  if (part !== undefined) {
    faults.push(
      `has ${showValue(part)} as a part of its prefix: write parts of 1 to 255 letters, digits, and . _ = - (not . or .. alone), with one slash between two`
    )
  }
  if (written.length >= regionLimits.bucketPrefixBytesMax) {
    faults.push(`has a prefix of ${written.length} bytes: write less than ${regionLimits.bucketPrefixBytesMax}`)
  }
  return `${written}/`
}

const parametersOf = (parts: UrlParts, known: ReadonlyArray<string>, faults: Faults): ReadonlyMap<string, string> => {
  const values = new Map<string, string>()
  for (const [key, value] of parts.parameters) {
    if (!known.includes(key)) {
      faults.push(
        `has an unknown parameter ${showValue(key)}${didYouMean(key, known)}: the valid names are ${known.join(", ")}`
      )
    } else if (values.has(key)) faults.push(`has ${key} twice: write it once`)
    else if (value === "") faults.push(`has ${key} without a value: write one, or leave it out`)
    else values.set(key, value)
  }
  return values
}

const placeParameters = (
  values: ReadonlyMap<string, string>,
  faults: Faults,
  endpointPath: "path" | "no-path" = "no-path"
): { readonly region?: string; readonly endpoint?: string } => {
  const region = values.get("region")
  if (region !== undefined && !/^[a-z0-9]+(-[a-z0-9]+)*$/.test(region)) {
    faults.push(`has region=${region}: write a region's name such as us-east-1`)
  }
  const written = values.get("endpoint")
  const endpoint = written === undefined ? undefined : endpointOf(written, endpointPath, faults)
  return definedFields({ region, endpoint })
}

/** Returns the endpoint without a trailing slash, so that endpoints can be compared. */
const endpointOf = (written: string, path: "path" | "no-path", faults: Faults): string | undefined => {
  const example = path === "path" ? "http://host:10000/account" : "https://host:9000"
  const url = URL.parse(written)
  if (url === null) {
    faults.push(`has the endpoint ${showValue(written)}: write one such as ${example}`)
    return undefined
  }
  const isHttp = url.protocol === "http:" || url.protocol === "https:"
  const hasPath = url.pathname !== "/" && path === "no-path"
  if (!isHttp || url.hostname === "" || hasPath || url.search !== "" || url.hash !== "") {
    faults.push(`has the endpoint ${showValue(written)}: write http or https, host and port only, as ${example}`)
    return undefined
  }
  return `${url.origin}${url.pathname}`.replace(/\/+$/, "")
}

/** Whether the bucket is hosted by Google: the location has no endpoint, or its endpoint is under `googleapis.com`. */
export const isOfGoogle = ({ endpoint }: GcsLocation): boolean =>
  endpoint === undefined || `.${new URL(endpoint).hostname}`.endsWith(".googleapis.com")

/**
 * Returns the AWS partition of a bucket that is hosted by AWS, with or without an explicit endpoint. Returns undefined
 * for other stores.
 */
const awsPartitionOf = ({ endpoint, region }: S3Location | S3ExpressLocation): string | undefined =>
  endpoint === undefined ? partitionOfRegion(region).name : partitionOfHost(new URL(endpoint).hostname, region)?.name

export const isOfAws = (location: S3Location | S3ExpressLocation): boolean => awsPartitionOf(location) !== undefined

/** Identifies the Azure cloud of an endpoint. An account name is unique within a cloud, but has several addresses. */
const azureCloudOf = (endpoint: string | undefined): string => {
  if (endpoint === undefined) return ""
  const url = new URL(endpoint)
  if (isAzureEmulator(url)) return endpoint
  return /\.(usgovcloudapi\.net|chinacloudapi\.cn)$/.exec(url.hostname)?.[1] ?? ""
}
