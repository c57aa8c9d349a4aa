/**
 * Loads, verifies and caches the index pages that are needed to read old offsets. Abort pages
 * (abort-page.ts) share the cache and its limits.
 *
 * Invariants:
 * - A returned page has been verified (index-page.ts), belongs to the requested partition, and contains the requested
 *   offset. A damaged or missing page is logged with its partition and offset, and no part of it is used.
 * - Each partition has at most one read in flight, which is shared by all callers that need the same page. Interrupting
 *   a caller does not interrupt the read.
 * - The reads of different partitions share calls to the database (shared-page-reads.ts). Searches by timestamp have
 *   calls of their own, because only they need the primary's lease. At most limits.indexPageReadsInFlight searches run at a time.
 * - While the database does not respond, the pages come from the archive (core/ports/archived-pages.ts).
 * - The LRU cache holds at most `IndexPageCacheBytes`. At most fetchLimits.pagedPlansInFlight callers hold
 *   pages outside the cache (`withPlanPermit`).
 *
 * Pages are immutable and are cached by generation, so the cache needs no invalidation. Superseded pages and pages of
 * deleted topics age out.
 */
import { Context, Deferred, Effect, type Exit, Layer, Result, Schema, type Scope, Semaphore } from "effect"
import { BASE_MEMORY_BYTES, indexPageCacheBytesOf } from "#core/config/memory-budgets.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type DecodedPage, decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { type AbortPage, decodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { abortsStartOf } from "#core/log/state/transaction-log.ts"
import { abortPageKeyOf, generationAt, pageKeyOf } from "#core/log/state/generations.ts"
import { currentPart, searchPages } from "#core/log/tail/current-pages.ts"
import { SharedPageReads } from "#core/log/tail/shared-page-reads.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"
import { limits } from "#core/model/limits.ts"
import { ArchivedPages, type PageRequest } from "#core/ports/archived-pages.ts"
import {
  type IndexPage,
  type IndexPageQuery,
  type IndexPageSearch,
  type MetadataError,
  MetadataStore
} from "#core/ports/metadata-store.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { fetchLimits } from "./limits.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"

export class IndexPageUnreadable extends Schema.TaggedError<IndexPageUnreadable>()("IndexPageUnreadable", {
  reason: Schema.Literals([
    /** The database did not respond. */
    "Unavailable",
    "Damaged",
    /** No page contains the offset, or the topic has been deleted. */
    "Missing"
  ]),
  topicId: Schema.String,
  partition: Schema.Number,
  /** The requested offset, or -1 for a search by timestamp. */
  offset: Schema.Number,
  cause: Schema.Defect()
}) {
  override get message(): string {
    const where = `partition ${this.partition} of topic ${this.topicId} at offset ${this.offset}`
    return `index page of ${where}: ${this.reason}: ${String(this.cause)}`
  }
}

/** The size of the cache. An agent derives it from its memory. */
export const IndexPageCacheBytes = Context.Reference<number>("meridian/core/fetch/IndexPageCacheBytes", {
  defaultValue: () => indexPageCacheBytesOf(BASE_MEMORY_BYTES)
})

interface IndexPageCounters {
  hits: number
  reads: number
  readsFailed: number
}

export class IndexPages extends Context.Service<
  IndexPages,
  {
    /**
     * Returns the page that contains the offset, if it is cached. The offset must be below the partition's
     * residentOffset.
     */
    readonly cached: (state: PartitionState, offset: number) => DecodedPage | undefined
    readonly load: (state: PartitionState, offset: number) => Effect.Effect<DecodedPage, IndexPageUnreadable>
    /** Returns the abort page that contains the offset. The offset must be below the partition's `pagedOffset`. */
    readonly loadAborts: (state: PartitionState, offset: number) => Effect.Effect<AbortPage, IndexPageUnreadable>
    /** Starts loading the page in the background, unless another page of the partition is already loading. */
    readonly expect: (state: PartitionState, offset: number) => Effect.Effect<void>
    /**
     * Returns the first page that starts at or after `fromOffset` and contains a timestamp at or after `timestampMs`.
     * The page may lie above the partition's `residentOffset`, or cover records that this agent has not applied yet.
     */
    readonly firstSince: (
      state: PartitionState,
      since: { readonly timestampMs: number; readonly fromOffset: number }
    ) => Effect.Effect<DecodedPage | undefined, IndexPageUnreadable>
    /**
     * Returns the page with the largest timestamp among those that start at or after the offset. Ties go to the
     * earliest page. As with `firstSince`, the page may be ahead of this agent's log state.
     */
    readonly largest: (
      state: PartitionState,
      fromOffset: number
    ) => Effect.Effect<DecodedPage | undefined, IndexPageUnreadable>
    /** Limits the number of callers that hold several pages at once. */
    readonly withPlanPermit: <A, E>(effect: Effect.Effect<A, E>) => Effect.Effect<A, E>
    readonly counters: IndexPageCounters
    readonly cacheBytes: () => number
  }
>()("meridian/core/fetch/IndexPages") {
  static readonly layer = Layer.effect(
    IndexPages,
    Effect.suspend(() => make)
  )
}

interface Cached {
  readonly page: StoredPage
  readonly partitionKey: string
}

interface Load {
  readonly offset: number
  readonly done: Deferred.Deferred<StoredPage, IndexPageUnreadable>
}

interface State {
  readonly archived: ArchivedPages
  readonly state: LogState
  readonly barrier: CommitLog["Service"]["ownBarrier"]
  readonly scope: Scope.Scope
  readonly reads: SharedPageReads
  readonly searches: SharedPageReads
  readonly searchPermits: Semaphore.Semaphore
  /** The cached pages by partition and base offset, least recently used first. */
  readonly pages: Map<string, Cached>
  /** The base offsets of each partition's cached pages, in ascending order. */
  readonly bases: Map<string, Array<number>>
  bytes: number
  readonly bytesMax: number
  /** The load that is in flight for each partition. */
  readonly loads: Map<string, Load>
  /**
   * The last failure of the database. For a short time after it, reads fail immediately instead of each waiting
   * for a timeout.
   */
  unavailable: { readonly atMs: number; readonly error: MetadataError } | undefined
  readonly failureLog: LogLimiter
  readonly counters: IndexPageCounters
}

const make = Effect.gen(function* () {
  const log = yield* CommitLog
  const database = yield* MetadataStore
  const calls = yield* Semaphore.make(fetchLimits.indexPageCallsInFlight)
  const store: Pick<typeof database, "readIndexPages"> = {
    readIndexPages: (ranges, purpose) => calls.withPermit(database.readIndexPages(ranges, purpose))
  }
  const scope = yield* Effect.scope
  const state: State = {
    archived: yield* ArchivedPages,
    state: log.state,
    barrier: log.ownBarrier,
    scope,
    reads: new SharedPageReads({ store, scope, purpose: "request", callsMax: fetchLimits.indexPageCallsInFlight }),
    searches: new SharedPageReads({ store, scope, purpose: "request", callsMax: fetchLimits.searchCallsInFlight }),
    searchPermits: yield* Semaphore.make(limits.indexPageReadsInFlight),
    pages: new Map(),
    bases: new Map(),
    bytes: 0,
    bytesMax: yield* IndexPageCacheBytes,
    loads: new Map(),
    unavailable: undefined,
    failureLog: new LogLimiter({ pauseMs: limits.segmentFailureLogMs, keysMax: 1 }),
    counters: { hits: 0, reads: 0, readsFailed: 0 }
  }
  const plans = yield* Semaphore.make(fetchLimits.pagedPlansInFlight)
  const { observe } = yield* Metrics
  yield* observe("meridian_index_page_hits", () => [{ value: state.counters.hits }])
  yield* observe("meridian_index_page_reads", () => [{ value: state.counters.reads }])
  yield* observe("meridian_index_page_reads_failed", () => [{ value: state.counters.readsFailed }])
  yield* observe("meridian_index_page_cache_bytes", () => [{ value: state.bytes }])
  return IndexPages.of({
    cached: (partition, offset) => {
      const span = generationAt(partition, offset)
      const page = cachedPage(state, runPagesOf(partition, span.generation), offset)
      return page && currentPart(page, span)
    },
    load: (partition, offset) =>
      retryAfterSwap(partition, () => {
        const span = generationAt(partition, offset)
        const pages = runPagesOf(partition, span.generation)
        return Effect.map(load(state, pages, offset), (page) => currentPart(page, span))
      }),
    loadAborts: (partition, offset) => load(state, abortPagesOf(partition), offset),
    expect: (partition, offset) =>
      Effect.suspend(() => {
        const pages = runPagesOf(partition, generationAt(partition, offset).generation)
        if (state.loads.has(partitionKeyOf(pages))) return Effect.void
        return Effect.asVoid(
          Effect.forkIn(Effect.ignore(load(state, pages, offset)), state.scope, { startImmediately: true })
        )
      }),
    firstSince: (partition, since) => search(state, partition, { kind: "since", ...since }),
    largest: (partition, fromOffset) => search(state, partition, { kind: "largest-timestamp", fromOffset }),
    withPlanPermit: (effect) => plans.withPermits(1)(effect),
    counters: state.counters,
    cacheBytes: () => state.bytes
  })
})

/** What the cache needs to know about a decoded page of either kind. */
type StoredPage = Pick<DecodedPage, "baseOffset" | "nextOffset" | "memoryBytes">

/** A sequence of pages in the database: one generation of a partition's runs, or the partition's abort pages. */
interface PageSet<Page extends StoredPage = StoredPage> {
  readonly partition: PartitionState
  readonly key: TopicPartition
  readonly decode: (row: IndexPage) => Page
  /** Returns false if the log state shows that the page of this offset may have been deleted. */
  readonly isNeeded: (offset: number) => boolean
}

const runPagesOf = (partition: PartitionState, generation: number): PageSet<DecodedPage> => ({
  partition,
  key: pageKeyOf(partition.topic.topicId, partition.partition, generation),
  decode: decodeIndexPage,
  isNeeded: (offset) => offset >= partition.logStartOffset && generationAt(partition, offset).generation === generation
})

const abortPagesOf = (partition: PartitionState): PageSet<AbortPage> => ({
  partition,
  key: abortPageKeyOf(partition.topic.topicId, partition.partition),
  decode: decodeAbortPage,
  isNeeded: (offset) => offset >= abortsStartOf(partition)
})

const partitionKeyOf = ({ key }: PageSet): string => `${key.topicId}/${key.partition}`

/**
 * Retries a read once if a rewrite (a merge or a compaction) replaced runs of the partition during the read. If this
 * agent was lagging behind the log, it may have requested pages that the rewrite had already made obsolete.
 */
const retryAfterSwap = <A>(
  partition: PartitionState,
  read: () => Effect.Effect<A, IndexPageUnreadable>
): Effect.Effect<A, IndexPageUnreadable> =>
  Effect.suspend(() => {
    const { rewrittenRanges } = partition
    return Effect.catch(read(), (error) =>
      error.reason === "Missing" && partition.rewrittenRanges !== rewrittenRanges ? read() : Effect.fail(error)
    )
  })

const search = (
  state: State,
  partition: PartitionState,
  wanted: IndexPageSearch
): Effect.Effect<DecodedPage | undefined, IndexPageUnreadable> => {
  const { seq } = state.state
  const reads = {
    find: (generation: number, request: IndexPageQuery) =>
      query(state, runPagesOf(partition, generation), request, seq),
    at: (generation: number, offset: number) => readStoredPage(state, runPagesOf(partition, generation), offset)
  }
  return state.searchPermits.withPermit(retryAfterSwap(partition, () => searchPages(reads, partition, wanted)))
}

/** Reads a page from the database, bypassing the cache. */
const readStoredPage = Effect.fnUntraced(function* <Page extends StoredPage>(
  state: State,
  pages: PageSet<Page>,
  offset: number
): Effect.fn.Return<Page, IndexPageUnreadable> {
  const page = yield* query(state, pages, { kind: "offset", offset }, state.state.seq)
  if (page !== undefined && offset < page.nextOffset) return page
  const { partition } = pages
  const what = { reason: "Missing", offset, cause: new Error("no page holds the offset") } as const
  // A log entry that this agent has not applied yet may have made the page obsolete, so catch up with the log before
  // reporting the page as missing.
  const caughtUp = yield* Effect.result(state.barrier)
  if (Result.isFailure(caughtUp)) return yield* failUnreadable(state, partition, { ...what, reason: "Unavailable" })
  if (pages.isNeeded(offset)) return yield* failUnreadable(state, partition, what)
  return yield* new IndexPageUnreadable({ topicId: partition.topic.topicId, partition: partition.partition, ...what })
})

const cachedPage = <Page extends StoredPage>(state: State, pages: PageSet<Page>, offset: number): Page | undefined => {
  const partitionKey = partitionKeyOf(pages)
  const bases = state.bases.get(partitionKey) ?? []
  const baseOffset = bases[countWhile(bases, (base) => base <= offset) - 1]
  if (baseOffset === undefined) return undefined
  const key = `${partitionKey}/${baseOffset}`
  const cached = state.pages.get(key)!
  if (offset >= cached.page.nextOffset) return undefined
  state.pages.delete(key)
  state.pages.set(key, cached)
  state.counters.hits++
  return cached.page as Page
}

const keep = (state: State, pages: PageSet, page: StoredPage): void => {
  const partitionKey = partitionKeyOf(pages)
  const key = `${partitionKey}/${page.baseOffset}`
  if (state.pages.has(key) || page.memoryBytes > state.bytesMax) return
  state.pages.set(key, { page, partitionKey })
  const bases = state.bases.getOrInsert(partitionKey, [])
  bases.splice(bases.findLastIndex((base) => base < page.baseOffset) + 1, 0, page.baseOffset)
  state.bytes += page.memoryBytes
  for (const [oldest, cached] of state.pages) {
    if (state.bytes <= state.bytesMax) return
    state.pages.delete(oldest)
    state.bytes -= cached.page.memoryBytes
    const siblings = state.bases.get(cached.partitionKey)!
    siblings.splice(siblings.indexOf(cached.page.baseOffset), 1)
    if (siblings.length === 0) state.bases.delete(cached.partitionKey)
  }
}

/** Waits for the partition's in-flight reads, and starts a new read if the page is still not cached. */
const load = Effect.fnUntraced(function* <Page extends StoredPage>(
  state: State,
  pages: PageSet<Page>,
  offset: number
): Effect.fn.Return<Page, IndexPageUnreadable> {
  const partitionKey = partitionKeyOf(pages)
  for (;;) {
    const cached = cachedPage(state, pages, offset)
    if (cached !== undefined) return cached
    const running = state.loads.get(partitionKey)
    if (running === undefined) return (yield* startLoad(state, pages, offset)) as Page
    const page = yield* Deferred.await(running.done).pipe(
      // If another caller's load of a different offset found a damaged or missing page, ignore that. Fail only if the
      // load was for this offset, or the database is unavailable.
      Effect.catch((error) =>
        running.offset === offset || error.reason === "Unavailable" ? Effect.fail(error) : Effect.succeed(undefined)
      )
    )
    // Use the load's result instead of checking the cache again, because a page that is too large is never cached.
    if (page !== undefined && page.baseOffset <= offset && offset < page.nextOffset) return page as Page
  }
})

/** Registers and starts a load. This is uninterruptible, so that no caller can join a load that never started. */
const startLoad = (state: State, pages: PageSet, offset: number): Effect.Effect<StoredPage, IndexPageUnreadable> =>
  Effect.uninterruptibleMask((restore) => {
    const started: Load = { offset, done: Deferred.makeUnsafe() }
    const partitionKey = partitionKeyOf(pages)
    state.loads.set(partitionKey, started)
    const reading = readStoredPage(state, pages, offset)
    const end = (exit: Exit.Exit<StoredPage, IndexPageUnreadable>): void => {
      state.loads.delete(partitionKey)
      Deferred.doneUnsafe(started.done, exit)
    }
    return Effect.forkIn(reading, state.scope, { startImmediately: true }).pipe(
      Effect.tap((fiber) => Effect.sync(() => fiber.addObserver(end))),
      Effect.andThen(restore(Deferred.await(started.done)))
    )
  })

const query = Effect.fnUntraced(function* <Page extends StoredPage>(
  state: State,
  pages: PageSet<Page>,
  wanted: IndexPageQuery,
  seq: number
): Effect.fn.Return<Page | undefined, IndexPageUnreadable> {
  const offset = wanted.kind === "offset" ? wanted.offset : -1
  const { partition } = pages
  const request = { ...pages.key, query: wanted }
  const row = yield* Effect.catch(readRow(state, request, seq), (cause) =>
    failUnreadable(state, partition, { reason: "Unavailable", offset, cause })
  )
  if (row === undefined) return undefined
  const decoded = Result.try(() => pages.decode(row))
  const isOfPartition = row.topicId === request.topicId && row.partition === request.partition
  if (Result.isSuccess(decoded) && isOfPartition) {
    keep(state, pages, decoded.success)
    return decoded.success
  }
  const cause = Result.isFailure(decoded) ? decoded.failure : new Error(`the row belongs to partition ${row.partition}`)
  return yield* failUnreadable(state, partition, { reason: "Damaged", offset: row.baseOffset, cause })
})

/** Reads the row from the database. While the database is silent, the archive competes with it. */
const readRow = (state: State, request: PageRequest, seq: number) => {
  const { query: wanted } = request
  const read =
    wanted.kind === "offset" ? state.reads.pageAt(request, wanted.offset) : state.searches.find(request, wanted)
  const stored = failingFast(state, read)
  return state.archived.isNeeded() ? Effect.race(stored, state.archived.find(request, seq)) : stored
}

const failingFast = Effect.fnUntraced(function* <A>(state: State, read: Effect.Effect<A, MetadataError>) {
  const { unavailable } = state
  const nowMs = yield* monotonicMs
  if (unavailable !== undefined && nowMs - unavailable.atMs < fetchLimits.indexPageFailFastMs)
    return yield* unavailable.error
  state.counters.reads++
  return yield* Effect.tapError(read, (error) =>
    Effect.map(monotonicMs, (atMs) => (state.unavailable = { atMs, error }))
  )
})

/**
 * Fails with IndexPageUnreadable and logs it, with one rate limit for all partitions. It logs nothing for a deleted
 * topic, whose pages are expected to be missing.
 */
const failUnreadable = Effect.fnUntraced(function* (
  state: State,
  { topic, partition }: PartitionState,
  what: { readonly reason: IndexPageUnreadable["reason"]; readonly offset: number; readonly cause: unknown }
): Effect.fn.Return<never, IndexPageUnreadable> {
  const error = new IndexPageUnreadable({ topicId: topic.topicId, partition, ...what })
  state.counters.readsFailed++
  if (state.state.topicById(topic.topicId) === undefined) return yield* error
  const others = state.failureLog.admit("", yield* monotonicMs)
  if (others === undefined) return yield* error
  const fields = { topic: topic.name, partition, error: error.message, ...others }
  if (what.reason === "Unavailable") yield* logEvent("index.page_unavailable", fields)
  else yield* logEvent("index.page_damaged", fields)
  return yield* error
})
