/** The records of `swarm` [pure]. Each has a header with its number, by which the model finds it in any object or message. */
import { type NewRecord } from "#core/records/build-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type Side } from "../migration/partition-pair.ts"
import { contentAt } from "../checkers/timeline.ts"
import { type SourceLog } from "../outside/source/source-log.ts"
import { encodePayload } from "../workload/payload.ts"

export interface Place {
  readonly topic: string
  readonly partition: number
}

/** The promise that a topic's new records stay in a region. */
export interface Pin {
  readonly region: string
  /** The entry that has pinned the topic. */
  readonly seq: number
  /** True if the topic had no records then. The promise otherwise starts when all agents have applied the entry. */
  readonly wasEmpty: boolean
  isLifted: boolean
}

export interface SentTransaction {
  readonly records: Array<SentRecord>
  /** `aborted` until the application requests the commit, and `unknown` until the commit is acknowledged. */
  outcome: "aborted" | "unknown" | "committed"
  /** The entry that has its markers. */
  endSeq?: number | undefined
  /** True if one of its records was given up before the application requested the commit. */
  hasLostPart?: boolean
}

export interface SentRecord extends Place {
  readonly number: number
  readonly key: string
  readonly timestampMs: number
  /** A `switched` producer is idempotent, and uses the id that the source gave it. */
  readonly producer: "plain" | "idempotent" | "switched" | "transactional"
  /** The process that has sent the record. It sends its records in the order of their numbers. */
  readonly sender: string
  /** True if the manual promises no order for the record. */
  isUnordered?: boolean
  readonly transaction: SentTransaction | undefined
  readonly pin: Pin | undefined
  acknowledgedBy?: Side
  /** True if its transaction had committed and the source had the record, when a rebuild without the archive aborted it. */
  isFedBeforeAbort?: boolean
  /** True if the record was written to the source, directly or by forwarding. */
  isFirstAtSource?: boolean
  /** The simulated time at which the acknowledged attempt was sent. */
  attemptAtMs?: number
  /** True if retention had removed the record before its retry was acknowledged, which Kafka does too. */
  hadExpired?: boolean
  /** True if the source acknowledged the record before a promotion, which must therefore have copied it. */
  isPromoted?: boolean
  /** True if the record was in a `quorum` topic, and completely moved there, when a disaster struck. */
  mustSurvive?: boolean
  /** The documented reasons for which Meridian may lack the record. */
  readonly excuses: Set<
    "deleted" | "expired" | "compacted" | "topic deleted" | "abandoned" | "lost with the database" | "reported"
  >
  isDeletedAtSource?: boolean
}

/** The names of the records in one partition, by offset. */
export type Contents = ReadonlyMap<number, string>

const MARKER = /<record (\d+)>/g
const PAYLOAD_BYTES = 16

/** Returns the name that `contentAt` decodes from the record's value. */
export const nameOf = ({ number }: Pick<SentRecord, "number">): string => `0:${number}`

export const encodeRecord = ({ number, key }: Pick<SentRecord, "number" | "key">): NewRecord => ({
  key: Buffer.from(key),
  value: encodePayload({ producer: 0, number, attempt: 0 }, PAYLOAD_BYTES),
  headers: [{ key: `<record ${number}>`, value: null }]
})

export const namesIn = (view: Uint8Array): ReadonlyArray<string> => {
  const text = Buffer.from(view.buffer, view.byteOffset, view.length).toString("latin1")
  return Array.from(text.matchAll(MARKER), ([, number]) => nameOf({ number: Number(number) }))
}

export const decodeBatch = (bytes: Buffer, at: number): ReadonlyArray<readonly [offset: number, name: string]> => {
  const [cursor, found] = [new RecordCursor(), Array<readonly [number, string]>()]
  for (cursor.open(bytes, at); cursor.next();) found.push([cursor.offset, contentAt(cursor, false).value!])
  return found
}

export const contentsAtSource = (log: SourceLog | undefined): Contents =>
  new Map(log?.present.flatMap(({ bytes }) => decodeBatch(bytes, 0)))
