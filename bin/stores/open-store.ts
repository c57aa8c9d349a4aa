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
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"
import { definiteError, type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { type BucketAccess } from "#regions/topology/bucket-access.ts"
import { threadProgram } from "./thread-program.ts"
import { resolveFields, resolveText } from "./resolve-text.ts"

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

const open = Effect.fnUntraced(function* (
  { name, location }: TopologyBucket,
  opening: BucketOpening,
  access: StoreAccess
): Effect.fn.Return<ObjectStore, ObjectStoreError, Scope.Scope> {
  switch (location.kind) {
    case "memory":
      return MemoryStore.make({ bucket: name })
    case "file": {
      const { directory, fsync } = location
      yield* requireDirectory(name, directory)
      return yield* FileStore.make({ bucket: name, directory, fsync, opening, ...threadProgram("fs-worker") })
    }
    case "s3":
    case "s3-express":
      return yield* (yield* loadS3).make({ name, location, access })
    case "gcs":
      return yield* (yield* loadGcs).make({ bucket: name, location, access })
    case "azure":
      return yield* (yield* loadAzure).make({ bucket: name, location, environment: process.env, access })
  }
})

// The SDKs are large, so an adapter is loaded only if a bucket needs it.
const loadS3 = Effect.promise(() => import("#backends/object/s3/store.ts"))
const loadGcs = Effect.promise(() => import("#backends/object/gcs/store.ts"))
const loadAzure = Effect.promise(() => import("#backends/object/azure/store.ts"))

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
export const resolveStoreAccess = Effect.fnUntraced(function* (
  access: BucketAccess
): Effect.fn.Return<StoreAccess, string> {
  const { directory, encryptionKey, requesterPays } = access
  const credentials = yield* resolveFields(Object.entries(access.credentials), { prefix: "credentials.", directory })
  const proxy = access.proxy === undefined ? undefined : yield* resolveProxy(access.proxy, directory)
  return { credentials, encryptionKey, requesterPays, proxy }
})

const resolveProxy = Effect.fnUntraced(function* (written: string, directory: string) {
  const proxy = yield* resolveText({ field: "proxy", written, directory, form: "url" })
  if (proxy === "environment") return process.env
  if (/^https?:$/.test(URL.parse(proxy)?.protocol ?? "")) return { HTTPS_PROXY: proxy, HTTP_PROXY: proxy }
  return yield* Effect.fail("proxy: its reference does not resolve to a URL such as http://proxy:3128")
})
