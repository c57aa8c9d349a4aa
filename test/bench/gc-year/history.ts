/**
 * A year of merged records: a log state, and a database with its index pages and segment lists.
 *
 * The history is a model at a scale of 1:64. It has 16 partitions in place of 1,024, and one segment and one list in
 * place of 64. Each partition gets 1,024 runs a day, and a segment has one run of each of a topic's four partitions.
 * With runs of 4 MiB, the full-size cluster has received 50 MB/s and stores 1.6 PB.
 */
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { type RunRef, type SegmentRef } from "#core/log/format/run-ref.ts"
import { encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { UnpackedEntries } from "#core/log/features/inline/inline-runs.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { NO_REWRITES } from "#core/log/features/rewrites/rewrites.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  type SegmentList,
  type SegmentListQuery,
  type ShrunkList
} from "#core/ports/metadata-store.ts"
import { EPOCH_MS } from "../../simulation/engine/world.ts"

export const SCALE = 64
export const TOPICS = 4
export const RUNS_PER_DAY = 1_024
export const BUCKET_SET = "quorum"
const PARTITIONS_PER_TOPIC = 4
const RUN_MS = (24 * 3_600_000) / RUNS_PER_DAY
/** A list of the model has 32 segments. At full size, each period of 10 s has such a list. */
const RUNS_PER_LIST = 8
const RUN_BYTES = 4 * 2 ** 20

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0")

/** A segment's id shows its topic and the offset of its runs, each of which has one record. */
export const placeOfSegment = (segmentId: Uuid) => ({
  topic: Number.parseInt(segmentId.slice(0, 2), 16),
  offset: Number.parseInt(segmentId.slice(2), 16)
})

export interface History {
  readonly days: number
  readonly pages: ReadonlyMap<string, ReadonlyArray<IndexPage>>
  readonly lists: ReadonlyArray<SegmentList>
}

export const writeHistory = (days: number, pageRuns: number): History => {
  const runCount = days * RUNS_PER_DAY
  const segmentOf = (topic: number, offset: number): SegmentRef => {
    const createdAtMs = Math.floor(EPOCH_MS - (runCount - offset + (offset % RUNS_PER_LIST)) * RUN_MS)
    const place = {
      segmentId: hex(topic, 2) + hex(offset, 30),
      seq: 1 + offset,
      createdAtMs,
      appendTimeMs: createdAtMs
    }
    const blockOffsets = [8, RUN_BYTES, 2 * RUN_BYTES, 3 * RUN_BYTES]
    return { ...place, bucketSet: BUCKET_SET, ackedBuckets: ["a", "b", "c"], segmentBytes: 4 * RUN_BYTES, blockOffsets }
  }
  const segments = Array.from({ length: TOPICS }, (_, topic) =>
    Array.from({ length: runCount }, (_none, offset) => segmentOf(topic, offset))
  )
  const pages = new Map<string, ReadonlyArray<IndexPage>>()
  for (const [topic, ofTopic] of segments.entries()) {
    const run = (offset: number): RunRef => {
      const segment = ofTopic[offset]!
      return {
        segment,
        byteOffset: 8,
        byteLength: RUN_BYTES,
        crc: 0,
        baseOffset: offset,
        nextOffset: offset + 1,
        maxTimestampMs: segment.createdAtMs,
        timestampType: "create",
        excluded: []
      }
    }
    for (let partition = 0; partition < PARTITIONS_PER_TOPIC; partition += 1) {
      const runs = { topicId: hex(topic + 1, 32), partition, position: 0, runCount, run }
      const pageOf = (_: unknown, page: number) => encodeIndexPage(runs, page * pageRuns, pageRuns).page
      pages.set(`${runs.topicId}/${partition}`, Array.from({ length: Math.ceil(runCount / pageRuns) }, pageOf))
    }
  }
  const lists = Array.from({ length: runCount / RUNS_PER_LIST }, (_, list) => {
    const listed = segments.flatMap((ofTopic) => ofTopic.slice(list * RUNS_PER_LIST, (list + 1) * RUNS_PER_LIST))
    return encodeSegmentList(
      { shard: 0, bucketSet: BUCKET_SET, periodMs: periodOf(listed[0]!.createdAtMs), throughSeq: 1 },
      listed
    )
  })
  return { days, pages, lists }
}

/** The parts of a log state that garbage collection reads. The benchmark deletes records and topics directly. */
export class HistoryState {
  readonly topics
  seq = 1_000_000
  readonly indexedSeq = 1
  readonly timeMs = EPOCH_MS
  readonly rewrites = NO_REWRITES
  readonly unpacked = new UnpackedEntries()
  readonly segments = { size: 0, forgottenMs: EPOCH_MS }

  constructor({ days }: History) {
    this.topics = new Map(
      Array.from({ length: TOPICS }, (_, index) => {
        const topic = {
          topicId: hex(index + 1, 32),
          name: `topic-${index}`,
          partitions: new Array<{ logStartOffset: number }>()
        }
        for (let partition = 0; partition < PARTITIONS_PER_TOPIC; partition += 1) {
          const idle = { topic, partition, runCount: 0, rewrittenRanges: [], residentOffset: days * RUNS_PER_DAY }
          topic.partitions.push({ ...idle, logStartOffset: 0 })
        }
        return [index, topic]
      })
    )
  }

  readonly storedTopics = () => [...this.topics.values()]
  readonly storedTopicById = (topicId: Uuid) => this.topics.get(Number.parseInt(topicId, 16) - 1)
  readonly configsOf = () => new Map<string, string>()
  readonly asLogState = () => this as unknown as LogState
}

/** Returns the index of the first item that is not before the searched one. */
const search = <Item>(items: ReadonlyArray<Item>, isBefore: (item: Item) => boolean): number => {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(items[middle]!)) low = middle + 1
    else high = middle
  }
  return low
}

type ListKey = Pick<SegmentList, "periodMs" | "throughSeq">

const compare = (left: ListKey, right: ListKey): number =>
  left.periodMs - right.periodMs || left.throughSeq - right.throughSeq

/** The tables of the database. The memory adapter would be too slow, because it searches its lists linearly. */
export class HistoryTables {
  private readonly pages: History["pages"]
  private readonly lists: Map<string, Array<SegmentList>>
  private readonly notes = new Map<string, number>()

  constructor(history: History) {
    this.pages = history.pages
    this.lists = new Map([[BUCKET_SET, [...history.lists]]])
  }

  listsOf(bucketSet: string): Array<SegmentList> {
    if (!this.lists.has(bucketSet)) this.lists.set(bucketSet, [])
    return this.lists.get(bucketSet)!
  }

  readonly calls = {
    readIndexPages: (ranges: ReadonlyArray<IndexPageRange>) => {
      const found: Array<Array<IndexPage>> = []
      let [count, bytes] = [0, 0]
      const hasRoom = () => count < portLimits.indexPagesPerRead && bytes < portLimits.indexPageBytesPerRead
      for (const { topicId, partition, fromOffset, toOffset, pagesMax } of ranges) {
        if (!hasRoom()) break
        const all = this.pages.get(`${topicId}/${partition}`)!
        const first = search(all, ({ nextOffset }) => nextOffset <= fromOffset)
        found.push([])
        for (const page of all.slice(first, first + pagesMax)) {
          if (!hasRoom() || page.baseOffset >= toOffset) break
          found.at(-1)!.push(page)
          count += 1
          bytes += page.page.length
        }
      }
      return found
    },
    segmentLists: ({ bucketSet, fromMs, beforeMs, after, limit }: SegmentListQuery) => {
      const all = this.listsOf(bucketSet)
      const first = search(all, (list) => list.periodMs < fromMs || (after !== undefined && compare(list, after) <= 0))
      return all.slice(first, first + limit).filter(({ periodMs }) => periodMs < beforeMs)
    },
    writeSegmentLists: (lists: ReadonlyArray<SegmentList>) => {
      for (const list of lists) {
        const { all, at, stored } = this.find(list)
        if (stored === undefined) all.splice(at, 0, list)
      }
    },
    shrinkSegmentLists: (changes: ReadonlyArray<ShrunkList>) => {
      for (const change of changes) {
        const { all, at, stored } = this.find(change)
        if (stored?.segmentCount === change.countBefore) all.splice(at, 1, ...(change.segmentCount > 0 ? [change] : []))
      }
    },
    progress: (name: string) => this.notes.get(name) ?? 0,
    noteProgress: ({ name, value }: { name: string; value: number }) => void this.notes.set(name, value),
    missingCopies: () => [],
    tail: () => undefined,
    // Each variant of the benchmark uses the same pages, so they are never really deleted.
    deleteIndexPagesBefore: (below: ReadonlyArray<unknown>) => ({ pages: 0, completed: below.length })
  }

  private find(list: SegmentList) {
    const all = this.listsOf(list.bucketSet)
    const at = search(all, (other) => compare(other, list) < 0)
    return { all, at, stored: all[at] !== undefined && compare(all[at], list) === 0 ? all[at] : undefined }
  }
}
