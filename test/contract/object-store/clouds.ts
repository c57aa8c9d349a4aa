/** Opens the GCS and Azure adapters against their fakes, for failure tests, and describes how the two clouds differ. */
import { Effect, type Scope } from "effect"
import * as azure from "#backends/object/azure/store.ts"
import * as gcs from "#backends/object/gcs/store.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { startAzureFake } from "../../peers/object-stores/azure-fake.ts"
import { startGcsFake } from "../../peers/object-stores/gcs-fake.ts"
import { type FakeObjects, type HttpFake } from "../../peers/object-stores/http-fake.ts"
import { scopedFake } from "../../peers/object-stores/scoped-fake.ts"
import { untilEffect } from "../../support/until.ts"

export const KEY = Buffer.alloc(64, 5).toString("base64")
export const TOKEN = "s3cret-t0ken"
export const BODY = [Buffer.from("0123456789"), Buffer.alloc(200_000, 1)]
export const BODY_BYTES = 200_010
/** The request timeout of tests that move the clock themselves (`useManualTimers`). */
export const HASTY_MS = 700
export const CONNECT_MS = 300

interface Opened {
  readonly store: ObjectStore
  readonly http: HttpFake
  readonly url: string
  readonly objects: FakeObjects
  readonly setThere: (isThere: boolean) => void
}

interface Cloud {
  readonly name: "gcs" | "azure"
  readonly open: (requestMs?: number) => Effect.Effect<Opened, ObjectStoreError, Scope.Scope>
  /** Opens the adapter at an arbitrary endpoint, without starting a fake. */
  readonly openAt: (endpoint: string, requestMs?: number) => Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope>
  /** The cloud's response to a put of an existing key. */
  readonly taken: { readonly status: number; readonly code: string }
  readonly permission: RegExp
  readonly missing: RegExp
}

const gcsAt = (endpoint: string, requestMs?: number) =>
  gcs.make({
    bucket: "test",
    location: { kind: "gcs", bucket: "segments", prefix: "p/", endpoint },
    authorize: () => Promise.resolve({ authorization: `Bearer ${TOKEN}` }),
    ...(requestMs === undefined ? {} : { requestMs, connectMs: CONNECT_MS }),
    bucketSeenMs: -1
  })

export const azureAt = (
  endpoint: string,
  requestMs?: number,
  environment: azure.AzureStoreOptions["environment"] = { AZURE_STORAGE_KEY: KEY }
) =>
  azure.make({
    bucket: "test",
    location: { kind: "azure", account: "acct", container: "segments", prefix: "p/", endpoint },
    environment,
    ...(requestMs === undefined ? {} : { requestMs, connectMs: CONNECT_MS })
  })

export const gcsFake = scopedFake(() => startGcsFake({ bucket: "segments", token: TOKEN }))

const azureFake = scopedFake(() => startAzureFake({ account: "acct", container: "segments" }))

export const CLOUDS: ReadonlyArray<Cloud> = [
  {
    name: "gcs",
    open: Effect.fnUntraced(function* (requestMs?: number) {
      const fake = yield* gcsFake
      const { http, objects, url } = fake
      return {
        store: yield* gcsAt(url, requestMs),
        http,
        url,
        objects,
        setThere: (isThere) => void (fake.isBucketThere = isThere)
      }
    }),
    openAt: gcsAt,
    taken: { status: 412, code: "conditionNotMet" },
    permission: /storage\.objects\.create on bucket segments/,
    missing: /create the bucket segments/
  },
  {
    name: "azure",
    open: Effect.fnUntraced(function* (requestMs?: number) {
      const fake = yield* azureFake
      const { http, objects, url } = fake
      return {
        store: yield* azureAt(url, requestMs),
        http,
        url,
        objects,
        setThere: (isThere) => void (fake.isContainerThere = isThere)
      }
    }),
    openAt: azureAt,
    taken: { status: 409, code: "BlobAlreadyExists" },
    permission: /role "Storage Blob Data Contributor"/,
    missing: /create the container segments in account acct/
  }
]

export const textOf = (error: unknown): string => (error as { readonly cause: Error }).cause.message

/** Returns the requests of one operation that the fake has received. */
export const asked = (http: HttpFake, operation: string) =>
  http.seen.filter((request) => request.operation === operation)

export const socketsClosed = (http: HttpFake) => untilEffect("all sockets are closed", () => http.openSockets === 0)
