/**
 * Counts the copies of every segment that has committed records. Run `node count-copies.ts --config FILE` with the
 * agents' credentials in the environment. It prints one line of JSON (CopyCount).
 *
 * It reads the commit log's rows and each bucket's objects through the adapters, without any agent. Every object is
 * read in full and verified, so only valid copies count. Tests compare the result with that of `meridian scrub`, which
 * shares only the adapters and the segment check with this program.
 */
import { strict as assert } from "node:assert"
import { fileURLToPath } from "node:url"
import { parseArgs } from "node:util"
import { Effect } from "effect"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { findSegmentProblem } from "#core/segment/segment-check.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { openStore } from "../../../bin/stores/open-store.ts"
import { readTopology } from "../../../bin/process/topology-file.ts"
import { run } from "../../peers/child-process.ts"

export interface BucketCount {
  readonly bucket: string
  /** The number of valid copies of segments with committed records. */
  readonly copies: number
  /** The number of such segments that have no valid copy in this bucket. */
  readonly missing: number
  /** The number of other objects: segments that were never committed, or hold only duplicates from producer retries. */
  readonly orphans: number
  readonly damaged: readonly string[]
  readonly bytes: number
}

export interface CopyCount {
  readonly segments: number
  readonly buckets: readonly BucketCount[]
}

const deadlineMs = 120_000
const readsAtOnce = 4

export async function countCopies(cluster: {
  readonly config: string
  readonly env: Readonly<Record<string, string>>
}): Promise<CopyCount> {
  const args = ["--disable-warning=ExperimentalWarning", fileURLToPath(import.meta.url), "--config", cluster.config]
  const { stdout } = await run(process.execPath, args, { env: cluster.env, deadlineMs })
  return JSON.parse(stdout.toString()) as CopyCount
}

const count = Effect.fnUntraced(function* (config: string) {
  const topology = yield* readTopology(config)
  const { metadata } = topology
  assert(metadata.kind === "sqlite", "the metadata are in a file")
  const keys = yield* committedKeys(yield* SqliteMetadata.make({ file: metadata.file, fsync: false }))
  const buckets = yield* Effect.forEach(
    topology.buckets,
    (bucket) => Effect.flatMap(openStore(bucket), (store) => countIn(bucket.name, store, keys)),
    { concurrency: "unbounded" }
  )
  return { segments: keys.size, buckets }
})

/** Returns the keys of all segments ever committed. The test's log is too short to have been trimmed. */
const committedKeys = Effect.fnUntraced(function* (store: MetadataStore["Service"]) {
  const keys = new Set<string>()
  const { seq: last } = yield* store.tail(0)
  for (let after = 0; after < last;) {
    const rows = yield* store.read({ shard: 0, after, limit: portLimits.logRowsPerRead })
    for (const row of rows) {
      assert.equal(row.seq, after + 1, "the log is whole")
      after = row.seq
      for (const effect of decodeEntry(row.entry)) {
        if (effect.kind !== "segment-committed") continue
        if (effect.runs.some(({ baseOffset }) => baseOffset >= 0)) keys.add(segmentKey(effect))
      }
    }
  }
  return keys
})

/** Counts the copies in one bucket, given the keys of all committed segments. */
export const countIn = Effect.fnUntraced(function* (
  bucket: string,
  store: ObjectStore,
  committed: ReadonlySet<string>
) {
  const listed = new Map<string, number>()
  for (let after: string | undefined; ;) {
    const page = yield* store.list({
      prefix: "segments/",
      ...(after === undefined ? {} : { after }),
      limit: portLimits.listKeysMax
    })
    for (const { key, objectBytes } of page) listed.set(key, objectBytes)
    after = page.at(-1)?.key
    if (page.length < portLimits.listKeysMax) break
  }
  const here = [...listed.keys()].filter((key) => committed.has(key))
  const damaged = yield* Effect.forEach(here, (key) => faultOf(store, key), { concurrency: readsAtOnce })
  const faults = damaged.filter((fault) => fault !== undefined)
  return {
    bucket,
    copies: here.length - faults.length,
    missing: committed.size - here.length + faults.length,
    orphans: listed.size - here.length,
    damaged: faults,
    bytes: [...listed.values()].reduce((sum, bytes) => sum + bytes, 0)
  }
})

const faultOf = Effect.fnUntraced(function* (store: ObjectStore, key: string) {
  const address = parseSegmentKey(key)
  assert(address !== undefined, `${key} is the key of a segment`)
  const { bytes } = yield* store.get(key)
  const checking = findSegmentProblem(bytes, address)
  let step = checking.next()
  while (step.done !== true) step = checking.next()
  return step.value === undefined ? undefined : `${key}: ${step.value}`
})

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { values } = parseArgs({ options: { config: { type: "string", default: "" } } })
  const counted: CopyCount = await Effect.runPromise(Effect.scoped(count(values.config)))
  process.stdout.write(`${JSON.stringify(counted)}\n`)
}
