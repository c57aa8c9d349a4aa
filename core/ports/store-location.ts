/** Where buckets and databases are, as the topology describes them and the adapters open them. */
import { type Redacted } from "effect"

/** `prefix` is empty or ends in "/". */
export type StoreLocation = S3Location | S3ExpressLocation | GcsLocation | AzureLocation

export interface S3Location {
  readonly kind: "s3"
  readonly bucket: string
  readonly prefix: string
  /** If this is undefined, the SDK determines the region. */
  readonly region?: string
  /** The origin of an S3-compatible store, such as `http://host:port`. Undefined for AWS. */
  readonly endpoint?: string
  /**
   * Whether to use `endpoint/bucket/key` instead of `bucket.endpoint/key`. This is the default if an endpoint is given.
   */
  readonly pathStyle: boolean
  /** Selects the AWS endpoint that also supports IPv6. It cannot be combined with `endpoint`. */
  readonly dualStack?: true
}

export interface S3ExpressLocation {
  readonly kind: "s3-express"
  /** The full name, including the zone id and the suffix. */
  readonly bucket: string
  readonly zoneId: string
  readonly prefix: string
  /** The default is the zone's region, if that is known. */
  readonly region?: string
  readonly endpoint?: string
  readonly dualStack?: true
}

export interface GcsLocation {
  readonly kind: "gcs"
  readonly bucket: string
  readonly prefix: string
  /** The URL of an emulator, or of one of Google's own endpoints. Credentials are sent only to Google's endpoints. */
  readonly endpoint?: string
}

export interface AzureLocation {
  readonly kind: "azure"
  readonly account: string
  readonly container: string
  readonly prefix: string
  /** The URL of the account's blob service, on any host. For an emulator, the path is the account name. */
  readonly endpoint?: string
}

export interface PostgresSessionOptions {
  /**
   * The `sslmode`:
   * - `allow` uses TLS only if the server requires it.
   * - `prefer` uses TLS unless the server does not support it or rejects it.
   * - `require` verifies the certificate only if a CA is given.
   * - Only `verify-full` also verifies the host name. It is the default, except on loopback.
   */
  readonly tls: "disable" | "allow" | "prefer" | "require" | "verify-ca" | "verify-full"
  /** The CA certificates. The value `system` selects the operating system's CAs in addition to Node's, which are the default. */
  readonly caFile: PemSource | undefined
  readonly certificateFile: PemSource | undefined
  readonly keyFile: PemSource | undefined
  /** Command-line options for the session. CockroachDB Cloud needs them. */
  readonly options: string | undefined
  readonly applicationName: string
}

/** The path of a PEM file, or its text. */
export type PemSource = string | Redacted.Redacted<string>
