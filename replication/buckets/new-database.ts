/**
 * Decides whether an agent may create a new metadata database, so that it never starts a new log in place of a lost
 * one.
 *
 * The first start of a cluster creates the database or its tables. If a bucket contains segments or an archive, a
 * database existed before, and an empty database would hide every record. Only an operator may accept that. The agent also creates
 * nothing while most buckets do not respond, because those may be a quorum with all records. They and the database may
 * be on a volume that is not mounted yet.
 *
 * Invariant: if several agents start together on empty buckets, none of them is refused. An agent writes such objects
 * only after it has opened the database. So if this check finds one, and the database exists afterwards, another
 * agent has just created the database.
 */
import { Effect } from "effect"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { SEGMENTS_PREFIX } from "#core/segment/segment-key.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { ARCHIVE_PREFIX, timelineOf } from "../archive/layout.ts"

const LIST_TIMEOUT_MS = 2_000

export type Buckets = ReadonlyArray<{ readonly bucket: Bucket }>

type Verdict =
  | { readonly kind: "allowed" | "no-response" }
  | { readonly kind: "existing-cluster"; readonly problem: string }

const FIXES = {
  "the archive":
    "run `meridian metadata rebuild --config FILE` if its database is lost, correct metadata.url, or use empty buckets to start a new cluster",
  segments: "restore the database, correct metadata.url, or use empty buckets to start a new cluster"
}

/** Must be called immediately before the database is created. `isStillNew` checks that no other agent has created it. */
export const checkNewDatabase = Effect.fnUntraced(function* <E>(
  database: string,
  buckets: Buckets,
  isStillNew: Effect.Effect<boolean, E>
): Effect.fn.Return<Verdict, E> {
  const contents = yield* Effect.forEach(buckets, ({ bucket }) => readContents(bucket), { concurrency: "unbounded" })
  if (!(yield* isStillNew)) return { kind: "allowed" }
  const namesOf = (wanted: Contents): ReadonlyArray<string> =>
    buckets.filter((_, index) => contents[index] === wanted).map(({ bucket }) => bucket.name)
  for (const found of ["the archive", "segments"] as const) {
    const names = namesOf(found).join(", ")
    const problem = `these buckets hold ${found} of an existing cluster: ${names}; ${FIXES[found]}`
    if (names !== "") return { kind: "existing-cluster", problem }
  }
  const unknown = namesOf("unknown")
  if (2 * unknown.length > buckets.length) return { kind: "no-response" }
  if (unknown.length > 0) yield* logEvent("database.created_unchecked", { database, unknown: unknown.join(", ") })
  return { kind: "allowed" }
})

/** Fails unless the tables may be created on a database server. It must be called before the first table is created. */
export const refuseNewDatabase = Effect.fnUntraced(function* (
  buckets: Buckets,
  isStillNew: Effect.Effect<boolean, MetadataError>
): Effect.fn.Return<void, MetadataError> {
  const verdict = yield* checkNewDatabase("metadata.url", buckets, isStillNew)
  if (verdict.kind === "allowed") return
  return yield* new MetadataError({
    reason: verdict.kind === "existing-cluster" ? "Misconfigured" : "Unavailable",
    outcome: "definite",
    operation: "prepare",
    cause: new Error(
      verdict.kind === "existing-cluster"
        ? `the database has no Meridian tables, but ${verdict.problem}`
        : "it has no Meridian tables, and too few buckets can be checked for segments of an existing cluster"
    )
  })
})

type Contents = "the archive" | "segments" | "none" | "unknown"

/** The objects of a timeline sort before the claims, which stay after an archive is turned off. */
const readContents = ({ store }: Bucket): Effect.Effect<Contents> => {
  const lists = [ARCHIVE_PREFIX, SEGMENTS_PREFIX].map((prefix) => store.list({ prefix, limit: 1 }))
  return Effect.match(Effect.timeout(Effect.all(lists, { concurrency: "unbounded" }), LIST_TIMEOUT_MS), {
    onSuccess: ([archived, segments]) => {
      if (archived!.some(({ key }) => timelineOf(key) !== undefined)) return "the archive"
      return segments!.length > 0 ? "segments" : "none"
    },
    onFailure: () => "unknown"
  })
}
