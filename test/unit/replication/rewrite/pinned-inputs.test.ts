/** Checks which bytes of a local bucket set the input reader of rewrites requests, inside and outside the set's region. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { readInputs } from "#replication/rewrite/input-reader.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { idOf } from "../../log/log-builders.ts"

const BATCH = buildBatch({ records: [{ key: null, value: Buffer.from("pinned") }] })

/** Reads the first, second and fourth run of a segment in `local=west`. Returns the number of runs in each request. */
const requestsOf = Effect.fnUntraced(function* (region: string, kind: RewritePlan["kind"]) {
  const segment = { segmentId: idOf("segment", 1), bucketSet: "local=west", appendTimeMs: 0 }
  const contents = { byteLength: BATCH.length, crc: crc32c(BATCH), timestampType: "create", excluded: [] }
  const runs = [0, 1, 3].map((at) => ({
    ...contents,
    segment,
    byteOffset: at * BATCH.length,
    baseOffset: at,
    nextOffset: at + 1
  }))
  const requests: Array<number> = []
  const read = (_segment: unknown, { length }: { length: number }) =>
    Effect.sync(() => (requests.push(length / BATCH.length), Buffer.alloc(length, BATCH)))
  const source = {
    log: { state: createLogState(0) },
    directory: { self: { region } },
    bucketSets: new Map(),
    counters: { readBytes: { own: 0, any: 0 } },
    memoryBytes: 1e6,
    rate: new TokenBucket(1e9),
    segments: { read }
  }
  yield* readInputs(source as never, [runs as never], kind)
  return requests
})

it.effect("a rewrite in the set's region reads across a small gap", () =>
  Effect.map(requestsOf("west", "merge"), (requests) => assert.deepEqual(requests, [4]))
)

it.effect("a move in another region reads only its own runs", () =>
  Effect.map(requestsOf("east", "move"), (requests) => assert.deepEqual(requests, [2, 1]))
)

it.effect.each(["merge", "compact"] as const)("a %s plan in another region cannot read the set", (kind) =>
  Effect.map(Effect.flip(requestsOf("east", kind)), ({ reason }) => assert.equal(reason, "unfit"))
)
