/**
 * Opens one bucket of the topology, with the adapter for its kind and the secrets that it needs.
 *
 * A missing directory is never created, because its volume may be mounted later and hide everything written in the
 * meantime.
 */
import { stat } from "node:fs/promises"
import { Effect, type Scope } from "effect"
import { type BucketOpening } from "#backends/object/directory/bucket.ts"
import * as FileStore from "#backends/object/directory/store.ts"
import * as MemoryStore from "#backends/object/memory.ts"
import { PLAIN_ACCESS, type ProxyVariables, type StoreAccess } from "#backends/object/store-access.ts"
import { definiteError, type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { type BucketAccess } from "#regions/topology/bucket-access.ts"
import { threadProgram } from "./thread-program.ts"
import { resolveText } from "./resolve-text.ts"

export interface OpenedStore {
  readonly store: ObjectStore
  /** The secrets that the store was opened with. */
  readonly access: StoreAccess
}

/** Opens the bucket now, or fails with the reason and any known fix. See BucketOptions for `opening`. */
export const openStore = (
  bucket: TopologyBucket,
  opening: Exclude<BucketOpening, "make"> = "mark"
): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  Effect.map(openWithSecrets(bucket, opening), ({ store }) => store)

export const openWithSecrets = Effect.fnUntraced(function* (
  bucket: TopologyBucket,
  opening: Exclude<BucketOpening, "make"> = "mark"
): Effect.fn.Return<OpenedStore, ObjectStoreError, Scope.Scope> {
  const { name, location } = bucket
  if (bucket.access === undefined) {
    const hinted = (error: ObjectStoreError) => (isRemote(location) ? withProxyHint(error) : error)
    return { store: yield* Effect.mapError(open(bucket, opening, PLAIN_ACCESS), hinted), access: PLAIN_ACCESS }
  }
  const access = yield* Effect.mapError(resolveStoreAccess(bucket.access), (why) =>
    notOpened(name, "InvalidRequest", why)
  )
  return { store: yield* open(bucket, opening, access), access }
})

const open = (
  { name, location }: TopologyBucket,
  opening: BucketOpening,
  access: StoreAccess
): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> => {
  switch (location.kind) {
    case "memory":
      return Effect.succeed(MemoryStore.make({ bucket: name }))
    case "file":
      return Effect.andThen(
        requireDirectory(name, location.directory),
        FileStore.make({
          bucket: name,
          directory: location.directory,
          fsync: location.fsync,
          opening,
          ...threadProgram("fs-worker")
        })
      )
    case "s3":
    case "s3-express":
      // The SDKs are large, so an adapter is loaded only if a bucket needs it.
      return Effect.flatMap(
        Effect.promise(() => import("#backends/object/s3/store.ts")),
        (s3) => s3.make({ name, location, access })
      )
    case "gcs":
      return Effect.flatMap(
        Effect.promise(() => import("#backends/object/gcs/store.ts")),
        (gcs) => gcs.make({ bucket: name, location, access })
      )
    case "azure":
      return Effect.flatMap(
        Effect.promise(() => import("#backends/object/azure/store.ts")),
        (azure) => azure.make({ bucket: name, location, environment: process.env, access })
      )
  }
}

const notOpened = (bucket: string, reason: ObjectStoreError["reason"], why: string): ObjectStoreError =>
  definiteError(reason, { operation: "head", bucket, key: "" }, why)

const isRemote = ({ kind }: TopologyBucket["location"]): boolean => kind !== "file" && kind !== "memory"

/**
 * Adds a hint if `HTTPS_PROXY` is set but not enabled for the bucket. Many programs use that variable automatically, so
 * users expect Meridian to use it too.
 */
const withProxyHint = (error: ObjectStoreError): ObjectStoreError => {
  const name = ["HTTPS_PROXY", "https_proxy"].find((variable) => (process.env[variable] ?? "") !== "")
  const isUnreachable = error.reason === "Unavailable" || error.reason === "TimedOut"
  if (name === undefined || !isUnreachable || !(error.cause instanceof Error)) return error
  const hint = `${error.cause.message} (${name} is set, but applies only if the bucket has \`proxy: environment\`)`
  return notOpened(error.bucket, error.reason, hint)
}

const requireDirectory = (bucket: string, directory: string): Effect.Effect<void, ObjectStoreError> => {
  const place = { operation: "head", bucket, key: "" } as const
  const why = `${directory} is a file, or is below one: give the bucket a directory`
  const noDirectory = notOpened(bucket, "InvalidRequest", why)
  return Effect.flatMap(
    Effect.tryPromise({
      try: () => stat(directory),
      catch: (cause) => {
        const { code } = cause as NodeJS.ErrnoException
        if (code === "ENOTDIR") return noDirectory
        if (code !== "ENOENT") return FileStore.toObjectStoreError({ ...place, changing: false, cause })
        return notOpened(bucket, "Unavailable", `there is no directory ${directory}: mount or create it`)
      }
    }),
    (found) => (found.isDirectory() ? Effect.void : Effect.fail(noDirectory))
  )
}

/**
 * Resolves the secrets in a bucket's access settings, into the form that the store adapters accept.
 *
 * Each call reads the files again, so a caller can detect a changed secret by comparing two results.
 *
 * Fails with a message that starts with the field's name.
 */
export const resolveStoreAccess = (access: BucketAccess): Effect.Effect<StoreAccess, string> =>
  Effect.gen(function* () {
    const { directory } = access
    const credentials: Record<string, string> = {}
    for (const [field, text] of Object.entries(access.credentials)) {
      credentials[field] = yield* resolveText({ field: `credentials.${field}`, written: text, directory })
    }
    const proxy =
      access.proxy === undefined
        ? undefined
        : yield* resolveText({ field: "proxy", written: access.proxy, directory, form: "url" })
    const { encryptionKey, requesterPays } = access
    return { credentials, encryptionKey, requesterPays, proxy: yield* proxyVariables(proxy) }
  })

const proxyVariables = (proxy: string | undefined): Effect.Effect<ProxyVariables | undefined, string> => {
  if (proxy === undefined) return Effect.succeed(undefined)
  if (proxy === "environment") return Effect.succeed(process.env)
  const url = URL.parse(proxy)
  return url !== null && /^https?:$/.test(url.protocol)
    ? Effect.succeed({ HTTPS_PROXY: proxy, HTTP_PROXY: proxy })
    : Effect.fail("proxy: its reference does not resolve to a URL such as http://proxy:3128")
}
