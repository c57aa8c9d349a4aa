/**
 * Reads Kafka's metadata log from its files: the newest snapshot, then the records after it. Both contain record
 * batches.
 *
 *     file names    END OFFSET-EPOCH.checkpoint, BASE OFFSET.log
 *     record value  frame version = 1 · type · version (unsigned varints) · a flexible message
 */
import { basename } from "node:path"
import { decodeBody } from "#core/protocol/message-codec.ts"
import { bytes, data, int32, int8, string } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { FileReader } from "./file-reader.ts"
import { type MetadataRecord, recordsMissing } from "./kraft-records.ts"

const NAMED = { name: string(), mechanism: int8() }
const KEYS = { salt: bytes(), storedKey: bytes(), serverKey: bytes(), iterations: int32() }

export const Credential = data({
  name: "UserScramCredentialRecord",
  versions: "0",
  flexible: "0+",
  fields: { ...NAMED, ...KEYS }
})
export const Removal = data({ name: "RemoveUserScramCredentialRecord", versions: "0", flexible: "0+", fields: NAMED })

const FRAME_VERSION = 1
const FRAME_BYTES = 3
/** The type of the control record that ends a snapshot. */
const SNAPSHOT_FOOTER = 4

export const isKraftFile = (path: string): boolean => /^\d{20}(-\d{10}\.checkpoint|\.log)$/.test(basename(path))

/** Returns the end offset of a snapshot, or the base offset of a segment. */
const offsetOf = (path: string): number => Number.parseInt(basename(path)) || 0

export const recordsInFiles = function* (paths: ReadonlyArray<string>): Generator<MetadataRecord> {
  const sorted = paths.toSorted()
  const snapshot = sorted.findLast((path) => path.endsWith(".checkpoint"))
  const segments = sorted.filter((path) => !path.endsWith(".checkpoint"))
  let offsetNext = snapshot === undefined ? 0 : offsetOf(snapshot)
  if (snapshot !== undefined) yield* recordsInSnapshot(snapshot)
  const first = segments.findLastIndex((path) => offsetOf(path) <= offsetNext)
  for (const segment of segments.slice(Math.max(first, 0))) {
    for (const batch of batchesIn(segment)) {
      const baseOffset = batchHeader.baseOffset(batch, 0)
      if (baseOffset > offsetNext) throw recordsMissing(offsetNext, baseOffset)
      yield* recordsIn(batch, offsetNext)
      offsetNext = Math.max(offsetNext, batchHeader.nextOffset(batch, 0))
    }
  }
}

const recordsInSnapshot = function* (path: string): Generator<MetadataRecord> {
  const cursor = new RecordCursor()
  let isWhole = false
  for (const batch of batchesIn(path)) {
    yield* recordsIn(batch, 0)
    cursor.open(batch)
    isWhole = batchHeader.isControl(batch, 0) && cursor.next() && cursor.key()?.readInt16BE(2) === SNAPSHOT_FOOTER
  }
  if (!isWhole) throw new Error(`${path} is truncated: copy it again`)
}

const batchesIn = function* (path: string): Generator<Buffer> {
  using file = new FileReader(path)
  while (file.bytesLeft > 0) {
    const head = file.take(batchHeader.BATCH_HEADER_BYTES)
    const batch = Buffer.concat([head, file.take(batchHeader.batchBytes(head, 0) - head.length)])
    if (batchHeader.crc(batch, 0) !== batchHeader.computeCrc(batch, 0)) throw file.damaged()
    yield batch
  }
}

const recordsIn = function* (batch: Buffer, offsetFirst: number): Generator<MetadataRecord> {
  if (batchHeader.isControl(batch, 0)) return
  const cursor = new RecordCursor()
  cursor.open(batch)
  while (cursor.next()) {
    const record = cursor.offset < offsetFirst ? undefined : decode(cursor.value() ?? Buffer.alloc(0))
    if (record !== undefined) yield record
  }
}

const decode = (value: Buffer): MetadataRecord | undefined => {
  const [frameVersion, type, version = 0] = value
  if (frameVersion !== FRAME_VERSION)
    throw new Error("these records are not from Kafka's metadata log: give the directory __cluster_metadata-0")
  switch (type) {
    case 11:
      return { type: "USER_SCRAM_CREDENTIAL_RECORD", data: decodeBody(Credential, version, value, FRAME_BYTES) }
    case 22:
      return { type: "REMOVE_USER_SCRAM_CREDENTIAL_RECORD", data: decodeBody(Removal, version, value, FRAME_BYTES) }
    case 23:
      return { type: "BEGIN_TRANSACTION_RECORD" }
    case 24:
      return { type: "END_TRANSACTION_RECORD" }
    case 25:
      return { type: "ABORT_TRANSACTION_RECORD" }
    default:
      return undefined
  }
}
