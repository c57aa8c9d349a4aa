/**
 * Suggests the right URL for one that was copied from elsewhere [pure]: an ARN, a bucket's https address, its page in a
 * vendor's console, or another program's URL. The error message for the invalid URL shows the suggestion.
 *
 * The suggestion is only an example, because the bucket, region and prefix cannot always be derived from an address. It
 * omits anything that could be a credential: the query, and the part before an @.
 */

export const bucketUrlExample = (written: string): string | undefined => {
  const arn = /^arn:([a-z-]+):(s3[a-z0-9-]*):([a-z0-9-]*):\d*:(.+)$/.exec(written)
  if (arn !== null) return ofArn(arn)
  if (/^\/\S/.test(written)) return `file://${written}`
  const url = URL.parse(written)
  if (url === null) return undefined
  const path = url.pathname.replace(/^\/+/, "")
  switch (url.protocol) {
    case "s3a:":
    case "s3n:":
      return `s3://${url.host}/${path}`
    case "gcs:":
      return `gs://${url.host}/${path}`
    case "abfs:":
    case "abfss:":
    case "wasb:":
    case "wasbs:":
      return `az://${url.hostname.split(".")[0]}/${decodeURIComponent(url.username) || "container"}/${path}`
    case "https:":
    case "http:":
      return ofAddress(url, path)
    default:
      return undefined
  }
}

export const metadataUrlExample = (written: string): string | undefined => {
  if (/^\/\S/.test(written)) return `sqlite://${written}`
  const field = (name: string): string | undefined => new RegExp(`(?:^|\\s)${name}\\s*=\\s*(\\S+)`).exec(written)?.[1]
  const host = field("host")
  if (host !== undefined) {
    const ports = (field("port") ?? "5432").split(",")
    const addresses = host.split(",").map((name, index) => `${name}:${ports[index] ?? ports[0]}`)
    return serverUrl(addresses.join(), field("dbname") ?? "DATABASE")
  }
  const server =
    /^(?:jdbc:)?(?:postgres|postgresql|cockroach|cockroachdb|crdb|psql)(?:\+[a-z0-9]+)?:\/\/([^?#]*)/i.exec(written)
  if (server === null)
    return /^jdbc:(?:postgresql|cockroachdb):/i.test(written) ? serverUrl("HOST:5432", "DATABASE") : undefined
  const [address = "", database = ""] = server[1]!.replace(/^.*@/, "").split("/")
  return serverUrl(address || "HOST:5432", database || "DATABASE")
}

const serverUrl = (address: string, database: string): string => `postgres://USER:PASSWORD@${address}/${database}`

const ofArn = ([, partition = "", service, region, resource = ""]: RegExpExecArray): string | undefined => {
  const inRegion = region === "" ? regionOfPartition(partition) : `region=${region}`
  if (service === "s3express") return s3Url(resource.replace(/^bucket\//, ""), inRegion)
  if (service !== "s3") return undefined
  // Only AWS knows the middle part of an access point's alias, so the suggestion shows "…" in its place.
  const accessPoint = /^accesspoint[/:]([^/]+)/.exec(resource)?.[1]
  return s3Url(accessPoint === undefined ? resource : `${accessPoint}-…-s3alias`, inRegion)
}

const regionOfPartition = (partition: string): string =>
  ({ "aws-cn": "region=cn-north-1", "aws-us-gov": "region=us-gov-west-1" })[partition] ?? ""

/** `address` is the bucket and the prefix. */
const s3Url = (address: string, ...parameters: ReadonlyArray<string>): string => {
  const query = parameters.filter((parameter) => parameter !== "").join("&")
  return `s3://${address.replace(/[/*]+$/, "")}${query === "" ? "" : `?${query}`}`
}

const AWS =
  /^(?:(.+)\.)?s3(?:express-[a-z0-9-]+|-accesspoint|-fips)?(?:\.dualstack)?[.-](?:([a-z]{2,4}(?:-[a-z]+)+-\d)\.)?amazonaws\.(?:com|com\.cn|eu)$/
const AWS_CONSOLE = /(?:^|\.)console\.(?:aws\.amazon\.com|amazonaws\.cn|amazonaws-us-gov\.com)$/
const AZURE =
  /^([a-z0-9]+)(?:-internetrouting|-secondary)?\.(?:[a-z0-9]+\.)?(?:blob|dfs)\.(core\.[a-z.]+|storage\.azure\.net)$/

const ofAddress = ({ hostname, host, protocol, searchParams }: URL, path: string): string | undefined => {
  if (AWS_CONSOLE.test(hostname)) return ofAwsConsole(path, searchParams)
  const aws = AWS.exec(hostname)
  if (aws !== null) {
    const [, bucket, region] = aws
    return s3Url(bucket === undefined ? path : `${bucket}/${path}`, region === undefined ? "" : `region=${region}`)
  }
  const azure = AZURE.exec(hostname)
  if (azure !== null) return azureUrl(azure[1]!, azure[2]!, path)
  if (hostname.endsWith(".storage.googleapis.com")) {
    return `gs://${hostname.slice(0, -".storage.googleapis.com".length)}/${path}`
  }
  if (hostname === "storage.googleapis.com" || hostname === "storage.cloud.google.com") return `gs://${path}`
  if (hostname === "console.cloud.google.com") {
    const at = /^storage\/browser\/(?:_details\/)?([^;]+)/.exec(path)?.[1]
    return at === undefined ? undefined : `gs://${at}`
  }
  // Cloudflare R2 has no regions. MinIO, Ceph and other stores can have any address.
  const region = hostname.endsWith(".r2.cloudflarestorage.com") ? "region=auto" : ""
  return s3Url(path === "" ? "bucket" : path, region, `endpoint=${protocol}//${host}`)
}

const ofAwsConsole = (path: string, query: URLSearchParams): string | undefined => {
  const bucket = /^s3\/(?:buckets|object)\/([^/]+)/.exec(path)?.[1]
  if (bucket === undefined) return undefined
  const region = query.get("region")
  return s3Url(`${bucket}/${query.get("prefix") ?? ""}`, region === null ? "" : `region=${region}`)
}

const azureUrl = (account: string, domain: string, path: string): string => {
  const url = `az://${account}/${path === "" ? "container" : path}`
  const isOfOwnCloud = domain === "core.windows.net" || domain === "storage.azure.net"
  return isOfOwnCloud ? url : `${url}?endpoint=https://${account}.blob.${domain}`
}
