/**
 * Compares the two logs of a partition when each has everything from the other, and reads Meridian's log through an
 * agent.
 */
import { Effect } from "effect"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { backOff } from "../transactions/requests.ts"
import { type Actor } from "../workload/actor.ts"
import { call } from "./call.ts"
import { type Entry, type Ledger, MARKER, nameAt, OMITTED } from "./ledger.ts"
import { type MovedTopic } from "./moved-topic.ts"
import { type PartitionPair } from "./partition-pair.ts"
import { type Receipts } from "./receipts.ts"

export const compareLogs = (topic: MovedTopic, pair: PartitionPair, receipts: Receipts): void => {
  const { source, meridian } = pair
  const isDisplaced = (entry: Entry): boolean => entry.isStale || (entry.origin === "direct" && pair.isLate(entry))
  const displaced = new Set(source.entries.filter(isDisplaced).map(({ name }) => name))
  const isOrdered = (name: string): boolean => pair.acknowledged.has(name) && !displaced.has(name)
  const [atSource, inMeridian] = [source, meridian].map((ledger) => {
    checkAcknowledged(pair, ledger)
    const regular = ledger.visible().filter((entry) => !pair.isLeftover(entry) && isOrdered(entry.name))
    receipts.checkOrder(ledger, regular)
    return ledger.visible().filter((entry) => !pair.isLeftover(entry))
  }) as [ReadonlyArray<Entry>, ReadonlyArray<Entry>]
  const offsets = new Map(inMeridian.map(({ name, offset }) => [name, offset]))
  const single = atSource.find(({ name }, index) => !offsets.has(name) || index >= offsets.size)
  if (single !== undefined || atSource.length !== inMeridian.length) {
    const facts = { partition: meridian.name, single, atSource: atSource.length, inMeridian: inMeridian.length }
    throw new CheckFailed("both-logs", "the two clusters have different records", facts)
  }
  const shifted = atSource.find(({ name, offset }) => offsets.get(name) !== offset)
  const hasOwnMarkers = meridian.entries.some(({ origin, name }) => origin === "own" && name === MARKER)
  if (shifted !== undefined && !hasOwnMarkers && !pair.hasLateRecords) {
    throw new CheckFailed("both-logs", "offsets differ without a reason", { partition: meridian.name, shifted })
  }
  topic.count(`partitions that end with ${shifted === undefined ? "identical" : "different"} offsets`)
  for (const entry of source.entries) if (pair.isLate(entry)) topic.count(`late ${entry.origin} records`)
}

const checkAcknowledged = ({ acknowledged }: PartitionPair, ledger: Ledger): void => {
  const names = new Set(ledger.visible().map(({ name }) => name))
  const [lost] = acknowledged.difference(names)
  if (lost === undefined) return
  throw new CheckFailed("both-logs", "an acknowledged record is missing", { partition: ledger.name, lost })
}

/** Checks that consumers get each record at the offset at which the checker has it. */
export const readPartition = Effect.fnUntraced(function* (actor: Actor, topic: string, pair: PartitionPair) {
  const { partition, meridian } = pair
  const [endOffset, cursor] = [meridian.endOffset, new RecordCursor()]
  for (let offset = 0; offset < endOffset;) {
    offset = Math.max(offset, actor.truth.partition(topic, partition)!.logStartOffset)
    const partitions = [{ partition, fetchOffset: offset, partitionMaxBytes: 10_000_000 }]
    const { errorCode, response } = yield* call(actor, {
      api: Fetch,
      version: 12,
      body: { maxWaitMs: 500, minBytes: 1, topics: [{ topic, partitions }], forgottenTopicsData: [] },
      errorOf: ({ responses }) => responses[0]!.partitions[0]!.errorCode
    })
    if (errorCode !== errorCodes.NONE) yield* backOff(actor)
    const records = response.responses[0]!.partitions[0]!.records ?? Buffer.alloc(0)
    batchHeader.walkBatches(records, (at) => {
      while (meridian.entries[offset]?.name === OMITTED) offset++
      for (cursor.open(records, at); cursor.next();) {
        const name = batchHeader.isControl(records, at) ? MARKER : nameAt(cursor)
        if (cursor.offset < offset) continue
        if (cursor.offset === offset && meridian.entries[offset++]?.name === name) continue
        const facts = { partition: meridian.name, name, offset: cursor.offset }
        throw new CheckFailed("content", "a consumer gets another record than the log has at the offset", facts)
      }
    })
  }
})
