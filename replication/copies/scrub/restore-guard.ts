/**
 * A restore guard is a small object in a bucket that records how far the log had advanced. It reveals that a database,
 * such as a restored backup or a copy, is older than the log that the buckets were last used with.
 *
 * The key is `meridian-witness/<writer id>-<log time>`. The writer id is an agent's session or is derived from it, and
 * has 32 hex digits. The time has 15 digits.
 *
 * Before an agent writes a guard, it writes a note to the database: it raises the progress value `witness/SESSION` to
 * the guard's time. A database that has the note is said to know the guard. A database that lacks the note may also
 * lack segments that were committed before the guard was written, and its log would classify those segments as orphans.
 *
 * Invariants:
 * - A writer deletes a guard only if it saw that guard's note before writing its own note, and has put its own guard
 *   into the same bucket. A database that does not know the old guard therefore does not know the new one either. This
 *   keeps the number of guards small without losing information.
 * - If the database lacks an agent's own last note, because a lagging replica took over, the agent continues under
 *   another writer id. Otherwise its next note would claim that the database knows everything that the agent had seen
 *   before.
 * - Notes for other writers' guards are written only when an operator accepts a recovery.
 * - An agent that finds a guard that its database does not know still writes its own guards. If two clusters run on a
 *   database and its copy, each must detect the other.
 */
import { Array as Arr, Effect, Result } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { copyLimits, scrubLimits } from "../limits.ts"
import { deleteKeys, listAllKeys, listPage } from "../present.ts"

export const RESTORE_GUARD_PREFIX = "meridian-witness/"
const PATTERN = /^meridian-witness\/([0-9a-f]{32})-(\d{15})$/

export const restoreGuardKey = (session: Uuid, atMs: number): string =>
  `${RESTORE_GUARD_PREFIX}${session}-${String(atMs).padStart(15, "0")}`

export interface RestoreGuards {
  /** The keys of the guards that the database knows, by bucket. */
  readonly known: ReadonlyMap<string, ReadonlyArray<string>>
  /** The newest guard that the database does not know. */
  readonly later: { readonly bucket: string; readonly key: string; readonly atMs: number } | undefined
}

/** Fails if any bucket does not respond, because that bucket may be the one with the guard of a later log. */
export const readRestoreGuards = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<RestoreGuards, MetadataError | ObjectStoreError> {
  const listed = yield* Effect.forEach(buckets, listGuardKeys, { concurrency: "unbounded" })
  // The notes are read after the listings, because each note is written before its guard.
  const notedMs = new Map<string, number>()
  const known = new Map<string, ReadonlyArray<string>>()
  let later: RestoreGuards["later"]
  for (const [index, keys] of listed.entries()) {
    const bucket = buckets[index]!.name
    const ours: Array<string> = []
    for (const key of keys) {
      const match = PATTERN.exec(key)
      if (match === null) continue
      const session = match[1]!
      const ms = notedMs.get(session) ?? (yield* store.progress(noteName(session)))
      notedMs.set(session, ms)
      const atMs = Number(match[2])
      if (ms >= atMs) ours.push(key)
      else if (later === undefined || atMs > later.atMs) later = { bucket, key, atMs }
    }
    known.set(bucket, ours)
  }
  return { known, later }
})

/**
 * Returns whether every bucket responds and has no guard of a later log than the database has. An older log would
 * mistake the segments that it lacks for orphans.
 */
export const isNewestLog = (store: MetadataStore["Service"], buckets: ReadonlyArray<Bucket>): Effect.Effect<boolean> =>
  Effect.match(readRestoreGuards(store, buckets), {
    onSuccess: ({ later }) => later === undefined,
    onFailure: () => false
  })

/**
 * Makes this database the authoritative one after a recovery, by writing notes for all existing guards. If the lost
 * database is in fact still in use, its agents write a new guard, which this database detects.
 */
export const adoptRestoreGuards = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<void, MetadataError | ObjectStoreError> {
  const listed = yield* Effect.forEach(buckets, listGuardKeys, { concurrency: "unbounded" })
  for (const key of new Set(listed.flat())) {
    const match = PATTERN.exec(key)
    if (match !== null) yield* store.noteProgress({ name: noteName(match[1]!), value: Number(match[2]) })
  }
})

const noteName = (session: Uuid): string => `witness/${session}`

const listGuardKeys = (bucket: Bucket) => listAllKeys((after) => listPage(bucket, RESTORE_GUARD_PREFIX, after))

export interface GuardWriter {
  /** The id starts out as the agent's session. */
  id: Uuid
  /** The time in the writer's last note, or 0 if it has none. */
  notedMs: number
}

/**
 * Records in the database that the log has reached `atMs`, and writes a guard to every bucket that accepts the write.
 * `known` holds the known guards from an earlier read, or is undefined if a bucket did not respond to that read.
 */
export const writeRestoreGuard = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  buckets: ReadonlyArray<Bucket>,
  guard: { readonly writer: GuardWriter; readonly atMs: number; readonly known: RestoreGuards["known"] | undefined }
): Effect.fn.Return<void, MetadataError> {
  const { writer, atMs, known } = guard
  if ((yield* store.progress(noteName(writer.id))) < writer.notedMs) {
    writer.id = nextWriterId(writer.id)
    writer.notedMs = 0
  }
  // The check above has confirmed that the database knows this writer's previous guard. That guard may therefore be
  // deleted even if `known` is undefined because a bucket is unavailable.
  const last = writer.notedMs > 0 ? [restoreGuardKey(writer.id, writer.notedMs)] : []
  yield* store.noteProgress({ name: noteName(writer.id), value: atMs })
  writer.notedMs = atMs
  const key = restoreGuardKey(writer.id, atMs)
  const write = Effect.fnUntraced(function* (bucket: Bucket) {
    const put = within(bucket, key, "put", copyLimits.bucketCallMs, bucket.store.put(key, [Buffer.from("{}\n")]))
    if (Result.isFailure(yield* Effect.result(put))) return
    const old = new Set([...(known?.get(bucket.name) ?? []), ...last])
    old.delete(key)
    for (const some of Arr.chunksOf([...old], scrubLimits.scrubDeletesPerCall))
      yield* Effect.ignore(deleteKeys(bucket, some))
  })
  yield* Effect.forEach(buckets, write, { concurrency: "unbounded", discard: true })
})

/**
 * Derives a new writer id by changing the first digit. The result does not collide with another agent's id, because in
 * practice two random ids differ in many digits.
 */
const nextWriterId = (id: Uuid): Uuid => `${((Number.parseInt(id[0]!, 16) + 1) % 16).toString(16)}${id.slice(1)}`

export const laterLogText = ({ bucket, key }: NonNullable<RestoreGuards["later"]>): string =>
  `bucket ${bucket} was used with a later log than this database has (${key}): the database comes from a backup, or is a copy of ` +
  "one that is in use. Nothing is deleted from buckets. Use the later database. If it is lost permanently, delete that object " +
  "from all buckets, or stop the agents and run `meridian metadata recover --config FILE`"
