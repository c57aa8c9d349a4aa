/**
 * Reads the output of `kafka-dump-log --cluster-metadata-decoder` [pure], whole or filtered to some lines.
 *
 *   Snapshot end offset: 40, epoch: 1                     or: Log starting offset: 0
 *   | offset: 23 CreateTime: … payload: {"type":"USER_SCRAM_CREDENTIAL_RECORD","version":0,"data":{…}}
 */
import { Option, Schema } from "effect"
import { type MetadataRecord, recordsMissing, TRANSACTION_TYPES } from "./kraft-records.ts"

const NAMED = { name: Schema.String, mechanism: Schema.Int }
const KEYS = { salt: Schema.String, storedKey: Schema.String, serverKey: Schema.String, iterations: Schema.Int }

const Payload = Schema.Union([
  Schema.Struct({ type: Schema.Literal("USER_SCRAM_CREDENTIAL_RECORD"), data: Schema.Struct({ ...NAMED, ...KEYS }) }),
  Schema.Struct({ type: Schema.Literal("REMOVE_USER_SCRAM_CREDENTIAL_RECORD"), data: Schema.Struct(NAMED) }),
  Schema.Struct({ type: Schema.Literals(TRANSACTION_TYPES) })
])
const decodePayload = Schema.decodeUnknownOption(Schema.fromJsonString(Payload))

export const isDump = (text: string): boolean => /^\s*Dumping |"type":\s*"\w+_RECORD"/m.test(text)

export const recordsInDump = function* (lines: ReadonlyArray<string>): Generator<MetadataRecord> {
  let isSnapshot = false
  let snapshotEnd = 0
  let offsetNext = 0
  for (const [index, line] of lines.entries()) {
    const [, label, digits] = /^(Snapshot end|Log starting|\|)\soffset:\s(\d+)/.exec(line) ?? []
    const offset = Number(digits)
    if (label === "Snapshot end") {
      if (offsetNext > 0) throw outOfOrder(index)
      isSnapshot = true
      snapshotEnd = offsetNext = offset
    } else if (label === "Log starting") {
      if (offset > offsetNext) throw recordsMissing(offsetNext, offset)
      isSnapshot = false
    } else if (label === "|" && !isSnapshot) {
      if (offset < snapshotEnd) continue
      if (offset < offsetNext) throw outOfOrder(index)
      offsetNext = offset + 1
    }
    const at = line.search(/\{\s*"type":\s*"\w+_(SCRAM_CREDENTIAL|TRANSACTION)_RECORD"/)
    if (at >= 0) yield recordOf(line.slice(at), index)
  }
}

/** Records must be in order. Otherwise an old password could replace a newer one. */
const outOfOrder = (index: number): Error =>
  new Error(`line ${index + 1} goes back in the log: dump the newest snapshot first, then the segments in order`)

const recordOf = (payload: string, index: number): MetadataRecord => {
  const record = Option.getOrUndefined(decodePayload(payload))
  if (record === undefined)
    throw new Error(`line ${index + 1} is truncated or changed: give the directory __cluster_metadata-0`)
  if (record.type !== "USER_SCRAM_CREDENTIAL_RECORD") return record
  const bytesOf = (field: "salt" | "storedKey" | "serverKey"): Buffer => Buffer.from(record.data[field], "base64")
  const keys = { salt: bytesOf("salt"), storedKey: bytesOf("storedKey"), serverKey: bytesOf("serverKey") }
  return { ...record, data: { ...record.data, ...keys } }
}
