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
import { type Uuid, isUuid } from "#core/model/uuid.ts"
import {
  type AgentRegistration,
  type CheckpointChunk,
  type IndexPage,
  type IndexPageRange,
  type LoadedRows,
  type MetadataCalls,
  type PartitionOffset,
  type NewRow,
  type RowSpan,
  type ProgressNote,
  type SegmentList,
  type ShardNote,
  type StrayRows
} from "#core/ports/metadata-store.ts"
import { anchorOf } from "./row-anchor.ts"

export const checkingArguments = (store: MetadataCalls): MetadataCalls => ({
  ...store,
  append: asserting(assertRow, store.append),
  read: asserting(({ limit }) => assertListLimit(limit, portLimits.logRowsPerRead), store.read),
  confirm: asserting(assertSpan, store.confirm),
  discard: asserting(assertStrays, store.discard),
  writeCheckpointChunk: asserting(assertChunk, store.writeCheckpointChunk),
  writeIndexPages: asserting(assertPages, store.writeIndexPages),
  readIndexPages: asserting(assertRanges, store.readIndexPages),
  deleteIndexPagesBefore: asserting(assertDeletions, store.deleteIndexPagesBefore),
  writeSegmentLists: asserting(assertLists, store.writeSegmentLists),
  shrinkSegmentLists: asserting(assertLists, store.shrinkSegmentLists),
  segmentLists: asserting(({ limit }) => assertListLimit(limit, portLimits.segmentListsPerRead), store.segmentLists),
  noteProgress: asserting(assertProgress, store.noteProgress),
  load: asserting(assertLoaded, store.load),
  noteShard: asserting(assertNote, store.noteShard),
  register: asserting(assertAgent, store.register),
  missingCopies: asserting(({ limit }) => assertListLimit(limit, limits.missingCopiesQueue), store.missingCopies),
  damagedCopies: asserting(assertSegments, store.damagedCopies)
})

const asserting =
  <First, Rest extends ReadonlyArray<unknown>, A, E>(
    check: (first: First) => void,
    call: (first: First, ...rest: Rest) => Effect.Effect<A, E>
  ) =>
  (first: First, ...rest: Rest): Effect.Effect<A, E> =>
    Effect.suspend(() => {
      check(first)
      return call(first, ...rest)
    })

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

const assertStrays = ({ anchor, rows }: StrayRows): void => {
  assertSpan(anchor)
  assertListLimit(rows.length, portLimits.logRowsAhead)
}

const assertListLimit = (limit: number, max: number): void =>
  assert(Number.isSafeInteger(limit) && limit >= 1 && limit <= max, `limit must be 1 to ${max}, got ${limit}`)

const assertSegments = (segmentIds: ReadonlyArray<Uuid>): void => {
  assert(segmentIds.length <= portLimits.deleteKeysMax, `${segmentIds.length} segments requested in one call`)
  assert(segmentIds.every(isUuid), "segmentIds must be UUIDs")
}

const assertAgent = (agent: AgentRegistration): void => {
  assert(agent.name.length >= 1 && agent.name.length <= limits.agentNameLengthMax, "an agent needs a name")
  assert(isUuid(agent.session), "session must be a UUID")
  assertCount(agent.port, "port")
  assert(agent.port <= PORT_MAX, `port must be 0 to ${PORT_MAX}, got ${agent.port}`)
  assertCount(agent.peerPort, "peerPort")
  assert(agent.peerPort <= PORT_MAX, `peerPort must be 0 to ${PORT_MAX}, got ${agent.peerPort}`)
}

const assertChunk = ({ shard, seq, chunk, chunkCount, body }: CheckpointChunk): void => {
  assertCount(shard, "shard")
  assert(Number.isSafeInteger(seq) && seq >= 1, `a checkpoint's seq starts at 1, got ${seq}`)
  assertCount(chunk, "chunk")
  assert(chunkCount >= 1 && chunkCount <= portLimits.checkpointChunksMax, `${chunkCount} chunks of a checkpoint`)
  assert(chunk < chunkCount, `chunk ${chunk} of ${chunkCount}`)
  const { length } = body
  assert(length >= 1 && length <= portLimits.checkpointChunkBytesMax, `a chunk of a checkpoint has ${length} bytes`)
}

const assertPages = (pages: ReadonlyArray<IndexPage>): void => {
  assert(pages.length <= portLimits.indexPagesPerWrite, `${pages.length} index pages in one call`)
  for (const page of pages) {
    assert(isUuid(page.topicId), "topicId must be a UUID")
    assertCount(page.partition, "partition")
    assertCount(page.baseOffset, "baseOffset")
    assert(page.nextOffset > page.baseOffset, "an index page holds offsets")
    const { length } = page.page
    assert(length >= 1 && length <= limits.indexPageBytesMax, `an index page has ${length} bytes`)
  }
}

const assertRanges = (ranges: ReadonlyArray<IndexPageRange>): void => {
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
}

const assertDeletions = (below: ReadonlyArray<PartitionOffset>): void => {
  assert(below.length <= portLimits.indexRangesPerDelete, `${below.length} partitions in one deletion of index pages`)
  for (const { topicId, partition, offset } of below) {
    assert(isUuid(topicId), "topicId must be a UUID")
    assertCount(partition, "partition")
    assertCount(offset, "offset")
  }
}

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

const assertLoaded = ({ rows = [], notes = [], agents = [] }: LoadedRows): void => {
  const most = Math.max(rows.length, notes.length, agents.length)
  assert(most <= portLimits.rowsPerLoad, `${most} rows in one load`)
  rows.forEach(assertRow)
  notes.forEach(assertProgress)
}

const assertNote = (note: ShardNote): void => {
  assertCount(note.shard, "shard")
  assertCount(note.epoch, "epoch")
  assertCount(note.trimmedSeq, "trimmedSeq")
}
