/**
 * Checks the arguments of calls to a metadata store. Every adapter is wrapped in this decorator. The database's
 * constraints enforce the same invariants. But with the decorator, an invalid call fails as a programming error instead
 * of a database error, with a message that names the field.
 */
import { Effect } from "effect"
import { assert, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { PORT_MAX } from "#core/model/host.ts"
import { portLimits } from "#core/ports/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import {
  type MetadataCalls,
  type NewRow,
  type RowSpan,
  type ProgressNote,
  type SegmentList,
  type MetadataError
} from "#core/ports/metadata-store.ts"
import { anchorOf } from "./row-anchor.ts"
import { type Arguments, type Operation } from "./store-calls.ts"

export const checkingArguments = (store: MetadataCalls): MetadataCalls => {
  const checked = Object.entries(CHECKS).map(([name, check]) => {
    const call = store[name as Operation] as (...args: Array<never>) => Effect.Effect<unknown, MetadataError>
    const checkedCall = (...args: Array<never>) =>
      Effect.suspend(() => {
        check(args[0]!)
        return call(...args)
      })
    return [name, checkedCall]
  })
  return { ...store, ...Object.fromEntries(checked) }
}

const assertRow = (row: NewRow): void => {
  assertCount(row.shard, "shard")
  assertCount(row.epoch, "epoch")
  assert(Number.isSafeInteger(row.seq) && row.seq >= 1, `seq starts at 1, got ${row.seq}`)
  assert(isUuid(row.nonce) && isUuid(row.prevNonce), "nonce and prevNonce must be UUIDs")
  const { length } = row.entry
  assert(
    length > 0 && length <= portLimits.entryBytesMax,
    `an entry has 1 to ${portLimits.entryBytesMax} bytes, got ${length}`
  )
  const anchor = anchorOf(row)
  const ahead = row.seq - anchor.lastSeq
  assert(ahead >= 1 && ahead <= portLimits.logRowsAhead, `a row must not be ${ahead} slots ahead of its anchor`)
  if (row.seq > 1) assertSpan(anchor)
}

const assertSpan = ({ lastSeq, nonces }: RowSpan): void => {
  assertListLimit(nonces.length, Math.min(lastSeq, portLimits.logRowsAhead))
  assert(nonces.every(isUuid), "nonces must be UUIDs")
}

const assertListLimit = (limit: number, max: number): void =>
  assert(Number.isSafeInteger(limit) && limit >= 1 && limit <= max, `limit must be 1 to ${max}, got ${limit}`)

const assertLists = (lists: ReadonlyArray<SegmentList>): void => {
  assert(lists.length <= portLimits.segmentListsPerWrite, `${lists.length} segment lists in one call`)
  for (const { shard, periodMs, throughSeq, segmentCount, list } of lists) {
    assertCount(shard, "shard")
    assertCount(periodMs, "periodMs")
    assert(periodMs % limits.segmentListPeriodMs === 0, `periodMs ${periodMs} is not the start of a period`)
    assert(Number.isSafeInteger(throughSeq) && throughSeq >= 1, `throughSeq starts at 1, got ${throughSeq}`)
    assertCount(segmentCount, "segmentCount")
    const { length } = list
    assert(length >= 1 && length <= portLimits.segmentListBytesMax, `a segment list has ${length} bytes`)
  }
}

const assertProgress = ({ name, value }: ProgressNote): void => {
  assert(name.length >= 1 && name.length <= portLimits.progressNameLengthMax, "a progress record needs a name")
  assertCount(value, "value")
}

/** Each function checks the first argument of its operation. */
const CHECKS: { readonly [O in Operation]?: (first: Arguments<O>[0]) => void } = {
  append: assertRow,
  read: ({ limit }) => assertListLimit(limit, portLimits.logRowsPerRead),
  confirm: assertSpan,
  discard: ({ anchor, rows }) => {
    assertSpan(anchor)
    assertListLimit(rows.length, portLimits.logRowsAhead)
  },
  writeCheckpointChunk: ({ shard, seq, chunk, chunkCount, body }) => {
    assertCount(shard, "shard")
    assert(Number.isSafeInteger(seq) && seq >= 1, `a checkpoint's seq starts at 1, got ${seq}`)
    assertCount(chunk, "chunk")
    assert(chunkCount >= 1 && chunkCount <= portLimits.checkpointChunksMax, `${chunkCount} chunks of a checkpoint`)
    assert(chunk < chunkCount, `chunk ${chunk} of ${chunkCount}`)
    const { length } = body
    assert(length >= 1 && length <= portLimits.checkpointChunkBytesMax, `a chunk of a checkpoint has ${length} bytes`)
  },
  writeIndexPages: (pages) => {
    assert(pages.length <= portLimits.indexPagesPerWrite, `${pages.length} index pages in one call`)
    for (const page of pages) {
      assert(isUuid(page.topicId), "topicId must be a UUID")
      assertCount(page.partition, "partition")
      assertCount(page.baseOffset, "baseOffset")
      assert(page.nextOffset > page.baseOffset, "an index page holds offsets")
      const { length } = page.page
      assert(length >= 1 && length <= limits.indexPageBytesMax, `an index page has ${length} bytes`)
    }
  },
  readIndexPages: (ranges) => {
    assert(ranges.length <= portLimits.indexRangesPerRead, `${ranges.length} ranges of index pages in one call`)
    for (const { topicId, partition, fromOffset, toOffset, pagesMax, search } of ranges) {
      assert((search === undefined) === (ranges[0]!.search === undefined), "a call must not mix searches and ranges")
      assert(isUuid(topicId), "topicId must be a UUID")
      assertCount(partition, "partition")
      assertCount(fromOffset, "fromOffset")
      assertCount(toOffset, "toOffset")
      assertCount(pagesMax, "pagesMax")
      assert(pagesMax >= 1, "pagesMax must be at least 1")
    }
  },
  deleteIndexPagesBefore: (below) => {
    assert(below.length <= portLimits.indexRangesPerDelete, `${below.length} partitions in one deletion of index pages`)
    for (const { topicId, partition, offset } of below) {
      assert(isUuid(topicId), "topicId must be a UUID")
      assertCount(partition, "partition")
      assertCount(offset, "offset")
    }
  },
  writeSegmentLists: assertLists,
  shrinkSegmentLists: assertLists,
  segmentLists: ({ limit }) => assertListLimit(limit, portLimits.segmentListsPerRead),
  noteProgress: assertProgress,
  load: ({ rows = [], notes = [], agents = [] }) => {
    const most = Math.max(rows.length, notes.length, agents.length)
    assert(most <= portLimits.rowsPerLoad, `${most} rows in one load`)
    rows.forEach(assertRow)
    notes.forEach(assertProgress)
  },
  noteShard: (note) => {
    assertCount(note.shard, "shard")
    assertCount(note.epoch, "epoch")
    assertCount(note.trimmedSeq, "trimmedSeq")
  },
  register: (agent) => {
    assert(agent.name.length >= 1 && agent.name.length <= limits.agentNameLengthMax, "an agent needs a name")
    assert(isUuid(agent.session), "session must be a UUID")
    assertCount(agent.port, "port")
    assert(agent.port <= PORT_MAX, `port must be 0 to ${PORT_MAX}, got ${agent.port}`)
    assertCount(agent.peerPort, "peerPort")
    assert(agent.peerPort <= PORT_MAX, `peerPort must be 0 to ${PORT_MAX}, got ${agent.peerPort}`)
  },
  missingCopies: ({ limit }) => assertListLimit(limit, limits.missingCopiesQueue),
  damagedCopies: (segmentIds) => {
    assert(segmentIds.length <= portLimits.deleteKeysMax, `${segmentIds.length} segments requested in one call`)
    assert(segmentIds.every(isUuid), "segmentIds must be UUIDs")
  }
}
