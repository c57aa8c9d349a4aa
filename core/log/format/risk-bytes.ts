/**
 * Encodes and validates the commands and effects of risk.ts [pure]. See entry.ts for the notation.
 *
 *     segment-at-risk   segment id (16 bytes), created at ms, bucket set, segment bytes, [acked bucket], region
 *     copies-confirmed  [segment id (16 bytes)]
 *     region-abandoned  region, abandoned at ms, [segment id (16 bytes)], local through ms + 1, joined u8 (0, 1),
 *                       [topic: id (16 bytes), name, [range: partition, base offset, next offset, offset count]]
 *
 * `confirm-copies` has the fields of its effect. `abandon-region` starts with the seen seq and the seen count.
 */
import { assert, isCount } from "#core/model/assert.ts"
import { isUuid } from "#core/model/uuid.ts"
import { type Field, flag, list, number, numberOrNone, record, text, uuid } from "./field.ts"
import {
  type Abandonment,
  type LostOffsets,
  type LostRange,
  type RiskCommand,
  type SegmentAtRisk
} from "../features/risks/format.ts"

const segmentIds = list("segment ids", 16, uuid("segment id"))

export const segmentAtRiskField: Field<SegmentAtRisk> = record({
  segmentId: uuid("segment id"),
  createdAtMs: number("segment's creation time"),
  bucketSet: text("bucket set"),
  segmentBytes: number("segment bytes"),
  ackedBuckets: list("acked buckets", 1, text("acked bucket")),
  region: text("segment's region")
})

const lostRange: Field<LostRange> = record({
  partition: number("lost partition"),
  baseOffset: number("first lost offset"),
  nextOffset: number("end of the lost offsets"),
  offsetCount: number("number of lost offsets")
})

const lostOffsets: Field<LostOffsets> = record({
  topicId: uuid("topic id"),
  name: text("topic name"),
  ranges: list("lost ranges", 4, lostRange)
})

export const abandonmentField: Field<Abandonment> = record({
  region: text("abandoned region"),
  abandonedAtMs: number("time of an abandonment"),
  segmentIds,
  localThroughMs: numberOrNone("time of the last abandoned segment"),
  isJoined: flag("joined ranges"),
  topics: list("topics with lost offsets", 18, lostOffsets)
})

export const RISK_EFFECT_FIELDS = {
  "segment-at-risk": record({ segment: segmentAtRiskField }),
  "copies-confirmed": record({ segmentIds }),
  "region-abandoned": record({ abandonment: abandonmentField })
}

export const RISK_COMMAND_FIELDS = {
  "confirm-copies": record({ segmentIds }),
  "abandon-region": record({
    seenSeq: number("seen seq"),
    seenCount: number("seen abandonments"),
    abandonment: abandonmentField
  })
}

/** The room for an effect's scalar fields, and for the steps that drop the open rewrite plans. */
const BASE_BYTES_MAX = { "confirm-copies": 16, "abandon-region": 64 * 1024 }
const TOPIC_BYTES_MAX = 24
const RANGE_BYTES_MAX = 28

/** Returns an upper bound for the encoded size of the command's effects. */
export const riskBytesMax = (command: RiskCommand): number => {
  if (command.kind === "confirm-copies") return BASE_BYTES_MAX[command.kind] + 16 * command.segmentIds.length
  const { abandonment } = command
  return abandonment.topics.reduce(
    (bytes, { name, ranges }) => bytes + TOPIC_BYTES_MAX + Buffer.byteLength(name) + RANGE_BYTES_MAX * ranges.length,
    BASE_BYTES_MAX[command.kind] + 16 * abandonment.segmentIds.length
  )
}

export const assertRiskCommand = (command: RiskCommand): void => {
  const ids = command.kind === "confirm-copies" ? command.segmentIds : command.abandonment.segmentIds
  assert(ids.every(isUuid), "segmentIds must be UUIDs")
  if (command.kind === "confirm-copies") return
  const { abandonedAtMs, localThroughMs, topics } = command.abandonment
  assert([command.seenSeq, command.seenCount, abandonedAtMs, localThroughMs + 1].every(isCount), "a number is invalid")
  assert((command.localIdCount ?? 0) <= ids.length, "localIdCount must not exceed the number of segment ids")
  for (const { topicId, ranges } of topics) {
    assert(isUuid(topicId), "topicId must be a UUID")
    assert(ranges.every(isValidRange), "a range of lost offsets is invalid")
  }
}

const isValidRange = ({ partition, baseOffset, nextOffset, offsetCount }: LostRange): boolean =>
  partition >>> 0 === partition &&
  [baseOffset, nextOffset, offsetCount - 1].every(isCount) &&
  offsetCount <= nextOffset - baseOffset
