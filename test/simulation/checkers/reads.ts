/**
 * Compares the responses that readers receive with the log and with earlier responses.
 *
 * - A fetched record is the one that the log has at its offset, for every reader and every agent.
 * - An agent's high watermark never decreases, and is never ahead of the log.
 * - A linearizable response includes every acknowledgement and linearizable response that preceded its request.
 * - An agent's log start offset never decreases, and is never ahead of the log's. A fetch below it returns no records.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { checkMarker } from "../transactions/read-committed.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { decodePayload, nameText } from "../workload/payload.ts"
import { type PartitionTruth } from "./truth.ts"

/** The lower bounds for the response to a request, captured when the request is sent. */
export interface ReadTicket {
  readonly agentHighWatermark: number
  readonly agentLogStart: number
  readonly linearizable: number
}

interface Known {
  /** The highest end offset that an acknowledgement or a linearizable response has revealed. */
  linearizable: number
  /** The highest values that each agent has returned. */
  readonly highWatermarks: Map<string, number>
  readonly logStarts: Map<string, number>
}

export class Reads {
  readonly #known = new Map<PartitionTruth, Known>()
  readonly #cursor = new RecordCursor()
  recordsChecked = 0

  /** Call this before the request is sent. */
  ticket(partition: PartitionTruth, agent: string): ReadTicket {
    const known = this.#knownOf(partition)
    const agentLogStart = known.logStarts.get(agent) ?? 0
    return { agentHighWatermark: known.highWatermarks.get(agent) ?? 0, agentLogStart, linearizable: known.linearizable }
  }

  acknowledged(partition: PartitionTruth, nextOffset: number): void {
    const known = this.#knownOf(partition)
    known.linearizable = Math.max(known.linearizable, nextOffset)
  }

  /** Checks the response to a ListOffsets request for the latest offset. */
  latest(partition: PartitionTruth, agent: string, ticket: ReadTicket, offset: number): void {
    const facts = { partition: partition.name, agent, offset, ...ticket, logEnd: partition.records.length }
    if (offset > partition.records.length)
      throw new CheckFailed("high-watermark", "a latest offset is ahead of the log", facts)
    if (offset < ticket.linearizable) {
      throw new CheckFailed("visible-at-once", "a latest offset is behind what was acknowledged or told before", facts)
    }
    this.acknowledged(partition, offset)
    this.highWatermark(partition, agent, ticket, offset)
  }

  highWatermark(partition: PartitionTruth, agent: string, ticket: ReadTicket, highWatermark: number): void {
    const facts = { partition: partition.name, agent, highWatermark, ...ticket, logEnd: partition.records.length }
    if (highWatermark > partition.records.length) {
      throw new CheckFailed("high-watermark", "a high watermark is ahead of the log", facts)
    }
    if (highWatermark < ticket.agentHighWatermark) {
      throw new CheckFailed("high-watermark", "a high watermark has gone back", facts)
    }
    const { highWatermarks } = this.#knownOf(partition)
    highWatermarks.set(agent, Math.max(highWatermarks.get(agent) ?? 0, highWatermark))
  }

  /** Checks the log start offset of a successful fetch response. */
  logStart(
    partition: PartitionTruth,
    agent: string,
    ticket: ReadTicket,
    { fetchOffset, logStartOffset }: { readonly fetchOffset: number; readonly logStartOffset: number }
  ): void {
    const facts = { partition: partition.name, agent, fetchOffset, logStartOffset, logStart: partition.logStartOffset }
    if (logStartOffset > partition.logStartOffset) {
      throw new CheckFailed("log-start", "a log start is ahead of the log's", facts)
    }
    if (logStartOffset < ticket.agentLogStart) throw new CheckFailed("log-start", "a log start has gone back", facts)
    if (fetchOffset < logStartOffset) throw new CheckFailed("log-start", "what was deleted is given", facts)
    const { logStarts } = this.#knownOf(partition)
    logStarts.set(agent, Math.max(logStarts.get(agent) ?? 0, logStartOffset))
  }

  /** Checks every byte of the fetched batches. Returns the offset after the last batch. */
  fetched(
    partition: PartitionTruth,
    agent: string,
    answer: { readonly fetchOffset: number; readonly highWatermark: number; readonly records: Buffer }
  ): number {
    const { fetchOffset, highWatermark, records } = answer
    const { keyed, name, logStartOffset } = partition
    if (keyed !== undefined) return keyed.fetched(answer, { partition: name, agent, logStartOffset }).nextOffset
    let nextOffset = fetchOffset
    batchHeader.walkBatches(records, (at) => {
      nextOffset = this.#batch(partition, records, at, { agent, nextOffset, fetchOffset })
    })
    if (nextOffset > highWatermark) {
      throw new CheckFailed("high-watermark", "records behind the high watermark are served", {
        partition: partition.name,
        agent,
        nextOffset,
        highWatermark
      })
    }
    return nextOffset
  }

  #batch(
    partition: PartitionTruth,
    bytes: Buffer,
    at: number,
    where: { readonly agent: string; readonly nextOffset: number; readonly fetchOffset: number }
  ): number {
    const base = batchHeader.baseOffset(bytes, at)
    const facts = { partition: partition.name, base, ...where }
    if (batchHeader.computeCrc(bytes, at) !== batchHeader.crc(bytes, at)) {
      throw new CheckFailed("content", "a fetched batch has a wrong CRC", facts)
    }
    // If a response ends in a gap, a control batch without a producer takes the place of the empty batch.
    const isEndMarker = batchHeader.isControl(bytes, at) && batchHeader.producerId(bytes, at) === -1
    if (isEndMarker || batchHeader.recordCount(bytes, at) === 0) return partition.checkGap(bytes, at, where.nextOffset)
    // The first batch may start before the fetch offset.
    const isFirst = where.nextOffset === where.fetchOffset
    if (isFirst ? base > where.nextOffset : base !== where.nextOffset) {
      throw new CheckFailed("offsets", "fetched batches have a gap or overlap", facts)
    }
    if (batchHeader.isControl(bytes, at)) {
      checkMarker(partition.spans, bytes, at, facts)
      return base + 1
    }
    const appendTimeMs = partition.appendTimes.get(base)
    if (appendTimeMs !== undefined && batchHeader.maxTimestamp(bytes, at) !== appendTimeMs) {
      throw new CheckFailed("content", "a batch has another append time than its entry", { ...facts, appendTimeMs })
    }
    const cursor = this.#cursor
    cursor.open(bytes, at)
    let expected = base
    while (cursor.next()) {
      const found = cursor.valueStart < 0 ? undefined : decodePayload(cursor.bytes, cursor.valueStart, cursor.valueEnd)
      const truth = partition.records[cursor.offset]
      if (cursor.offset !== expected) throw new CheckFailed("offsets", "a fetched batch has a gap", facts)
      if (found === undefined || truth === undefined || nameText(found) !== nameText(truth)) {
        throw new CheckFailed("content", "a fetched record is not what the log has at its offset", {
          ...facts,
          offset: cursor.offset,
          found: found === undefined ? "damaged" : nameText(found),
          log: truth === undefined ? "nothing" : nameText(truth)
        })
      }
      expected++
      this.recordsChecked++
    }
    if (expected <= where.fetchOffset && isFirst) {
      throw new CheckFailed("offsets", "a fetched batch ends before the offset that was asked for", facts)
    }
    return expected
  }

  #knownOf(partition: PartitionTruth): Known {
    const known = this.#known.get(partition)
    if (known !== undefined) return known
    const first: Known = { linearizable: 0, highWatermarks: new Map(), logStarts: new Map() }
    this.#known.set(partition, first)
    return first
  }
}
