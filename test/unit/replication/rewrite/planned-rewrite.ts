/**
 * One open rewrite plan and the real worker that executes it, with a bucket in memory. The input runs have large and
 * tiny batches, rejected batches and append times. Their bytes are the same in every call.
 */
import { createHash } from "node:crypto"
import { Effect } from "effect"
import * as Memory from "#backends/object/memory.ts"
import { NOTHING_ABANDONED } from "#core/log/features/risks/segment-risks.ts"
import { parametersOf, passOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { type RewritePlan, type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { type RunRef, type SegmentRef } from "#core/log/format/run-ref.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { MiB } from "#core/model/byte-units.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { type ObjectBody, type ObjectStore } from "#core/ports/object-store.ts"
import { CODEC_LZ4, CODEC_NONE } from "#core/records/codec-id.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { makeCompaction } from "#replication/rewrite/compaction/compaction.ts"
import { makeTools } from "#replication/rewrite/rewrite-tools.ts"
import { makeWorker } from "#replication/rewrite/rewrite-worker.ts"
import { pieceOf } from "#replication/rewrite/stored-runs.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { DEFAULT_PROFILE, memberOf } from "../../../samples/profiles.ts"
import { idOf, NOW_MS, TOPIC } from "../../log/log-builders.ts"

const SEGMENTS = 4
const KEYS = 50
/** The batches in each run of a partition. The last partition gets an output of a few hundred bytes. */
const SHAPES = [
  { batches: 3, records: 30, valueBytes: 1_000 },
  { batches: 20, records: 1, valueBytes: 10 },
  { batches: 1, records: 1, valueBytes: 10 }
]

const batchesOf = (segment: number, { batches, records, valueBytes }: (typeof SHAPES)[number]): Array<Buffer> =>
  Array.from({ length: batches }, (_batch, batch) =>
    buildBatch({
      timestampMs: NOW_MS + batch,
      codec: segment === 0 && batch === 2 ? CODEC_LZ4 : CODEC_NONE,
      records: Array.from({ length: records }, (_record, record) => {
        const number = (segment * batches + batch) * records + record
        const key = Buffer.from(`key-${number % 3 === 0 ? number : number % KEYS}`)
        return { key, value: number % 17 === 0 ? null : Buffer.alloc(valueBytes, `value ${number} `) }
      })
    })
  )

const buildInputs = () => {
  const objects = new Map<string, Buffer>()
  const runs = SHAPES.map((): Array<RunRef> => [])
  for (let seq = 0; seq < SEGMENTS; seq++) {
    const address = { segmentId: idOf("segment", seq + 1), createdAtMs: NOW_MS, bucketSet: "quorum" }
    const segment = { ...address, seq, appendTimeMs: NOW_MS + 100 + seq } as SegmentRef
    let object = Buffer.alloc(8)
    for (const [partition, shape] of SHAPES.entries()) {
      const bytes = Buffer.concat(batchesOf(seq, shape))
      const excluded = seq === 1 && shape.batches > 1 ? [1] : []
      const baseOffset = runs[partition]!.at(-1)?.nextOffset ?? 0
      runs[partition]!.push({
        segment,
        byteOffset: object.length,
        byteLength: bytes.length,
        crc: crc32c(bytes),
        baseOffset,
        nextOffset: baseOffset + (shape.batches - excluded.length) * shape.records,
        maxTimestampMs: NOW_MS,
        timestampType: seq === 2 ? "append" : "create",
        excluded
      })
      object = Buffer.concat([object, bytes])
    }
    objects.set(segmentKey(address), object)
  }
  return { objects, runs }
}

export class PlannedRewrite {
  readonly inputs = buildInputs()
  readonly bucketSet = { name: "quorum", buckets: ["east"], writes: 1, failureDomain: "region" }
  readonly quorum = { mayPut: () => true, buckets: () => [] }
  readonly topicConfigs = new Map<string, string>()
  readonly bucket = Memory.make({ bucket: "east" })
  /** The steps that the worker has submitted to the log. */
  readonly steps: Array<RewriteStep> = []
  /** The bodies of the PUTs, and the CRCs that came with them. */
  readonly puts: Array<{ readonly bytes: Buffer; readonly crc32c: number | undefined }> = []
  readonly counters = { readBytes: { own: 0, any: 0 }, writtenBytes: { own: 0, other: 0 } }
  /** Executes the plan, unless it has failed recently. */
  readonly work
  readonly compaction

  static readonly start = Effect.fnUntraced(function* (
    kind: RewritePlan["kind"],
    options: { readonly memoryBytes?: number; readonly wrapGet?: (get: ObjectStore["get"]) => ObjectStore["get"] } = {}
  ) {
    const rewrite = new PlannedRewrite(kind, options.memoryBytes ?? 16 * MiB, options.wrapGet ?? ((get) => get))
    for (const [key, bytes] of rewrite.inputs.objects) yield* rewrite.bucket.put(key, [bytes])
    return rewrite
  })

  constructor(
    kind: RewritePlan["kind"],
    memoryBytes: number,
    wrapGet: (get: ObjectStore["get"]) => ObjectStore["get"]
  ) {
    const { runs } = this.inputs
    const topic = { topicId: TOPIC, name: "t", configs: this.topicConfigs, partitions: [] as Array<never> }
    topic.partitions = runs.map(
      (_, partition) => ({ topic, partition, logStartOffset: 0, rewrittenRanges: [] }) as never
    )
    const open = [
      { planId: idOf("segment", 99), plan: planOf(kind, topic.partitions, runs), buckets: [], sealedSeq: 0 }
    ]
    const submit = ({ step }: { step: RewriteStep }) => Effect.sync(() => (this.steps.push(step), { result: "done" }))
    const put = (key: string, body: ObjectBody) =>
      Effect.map(
        this.bucket.put(key, body),
        () => void this.puts.push({ bytes: copyChunks(body), crc32c: body.crc32c })
      )
    const self = memberOf(1, "east", DEFAULT_PROFILE.roles)
    const store = { ...this.bucket, put, get: wrapGet(this.bucket.get) }
    const shared = {
      log: {
        state: {
          atRisk: new Map(),
          abandoned: NOTHING_ABANDONED,
          rewrites: { open },
          topicById: () => topic,
          storedTopicById: () => topic
        },
        submit,
        nowMs: () => NOW_MS
      },
      bucketSets: new Map([["quorum", this.bucketSet]]),
      buckets: new Map([["east", { name: "east", region: "east", zone: "east", store }]]),
      quorum: this.quorum,
      directory: { self, members: () => [self] },
      counters: this.counters,
      memoryBytes
    }
    const reads = { segments: { read: this.#readElsewhere }, rate: new TokenBucket(1e12), getTimeoutMs: 1e9 }
    const within = ({ partition }: { partition: number }, from: number, to: number) =>
      runs[partition]!.filter(({ baseOffset, nextOffset }) => nextOffset > from && baseOffset < to)
    const tools: ReturnType<typeof makeTools> = {
      ...makeTools({ ...shared, ...reads } as never, undefined as never),
      loadRuns: (partition, from, to) => Effect.succeed(within(partition, from, to)),
      loadStoredRuns: (wanted) =>
        Effect.succeed(wanted.map((each) => storedOf(within(each.partition, each.fromOffset, each.toOffset))))
    }
    this.compaction = makeCompaction(tools, { keysMax: 1_000, entropy: { uuid: () => "1".repeat(32) } as never })
    const kinds = { merge: {}, compact: this.compaction }
    this.work = makeWorker({ ...shared, tools, kinds, namePrefixes: [] } as never, kind)
  }

  /** A digest of the outputs, and of what the worker reported about them. */
  get digest(): string {
    const hash = createHash("sha256").update(JSON.stringify(this.steps))
    for (const { bytes } of this.puts) hash.update(bytes)
    return hash.digest("hex").slice(0, 32)
  }

  readonly #readElsewhere = (segment: SegmentRef, { offset, length }: Record<"offset" | "length", number>) =>
    Effect.sync(() => {
      const bytes = this.inputs.objects.get(segmentKey(segment))!.subarray(offset, offset + length)
      return copyChunks([bytes], (size) => bufferPool.allocate(size))
    })
}

const storedOf = (runs: ReadonlyArray<RunRef>) => runs.map((run) => ({ run, endPosition: 0 }))

/** A merge has one output for two partitions, and one for the third. A compaction cleans the first in two outputs. */
const planOf = (
  kind: RewritePlan["kind"],
  partitions: ReadonlyArray<never>,
  runs: ReadonlyArray<ReadonlyArray<RunRef>>
): RewritePlan => {
  const piece = (partition: number, from = 0, to = SEGMENTS) =>
    pieceOf(partitions[partition]!, kind === "merge" ? 1 : 3, storedOf(runs[partition]!.slice(from, to)))
  const pieces = kind === "merge" ? [[piece(0), piece(1)], [piece(2)]] : [[piece(0, 0, 2)], [piece(0, 2)]]
  const endOffset = runs[0]!.at(-1)!.nextOffset
  const pass = { ...passOf([]), endOffset, keyCount: 1_000, deleteHorizonMs: NOW_MS + 1e6, markerHorizonMs: 1 }
  return {
    kind,
    createdAtMs: NOW_MS,
    bucketSet: "quorum",
    parameters: kind === "merge" ? [] : parametersOf(pass, 0),
    outputs: pieces.map((some, index) => ({ segmentId: idOf("segment", 50 + index), pieces: some }))
  }
}

/** The values of `digest` from an agent that rewrites on its main thread, as all released versions do. */
export const RELEASED_DIGESTS = {
  merge: "cdde3bcd4216b46b037d552adab87a1e",
  compact: "5c470d535e5687d8343771174741ff9d"
}
