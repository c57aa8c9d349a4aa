/** Seeded random commands for the tests of their encoding. */
import { type SentCommand } from "#core/log/format/command.ts"
import { limits } from "#core/model/limits.ts"
import { batchOf, commitOf, createTopicOf, idempotent, idOf, NOW_MS, runOf } from "./log-builders.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

const wholeOf =
  (random: () => number) =>
  (max: number): number =>
    Math.floor(random() * max)

/** Returns a random command whose numbers cover their whole valid range, including the maximum. */
export const randomCommand = (random: () => number): SentCommand => {
  const whole = wholeOf(random)
  const upTo = (max: number): number => (random() < 0.1 ? max : random() < 0.5 ? whole(Math.min(max, 300)) : whole(max))
  const text = (lengthMax: number): string =>
    Array.from({ length: whole(lengthMax) }, () => ["a", "-", "ö", "字", "🙂"][whole(5)]!).join("")
  const topicId = idOf("topic", whole(4))
  const configs = Array.from({ length: whole(4) }, () => [text(20), text(200)] as const)
  const mayBeDone = random() < 0.5
  const partitions = 1 + upTo(limits.partitionsPerTopicMax - 1)
  const identity = { producerId: upTo(Number.MAX_SAFE_INTEGER - 1), producerEpoch: upTo(0x7fff) }
  const seenSeq = upTo(Number.MAX_SAFE_INTEGER)
  const request = { transactionalId: text(40), ...identity, seenSeq }
  const place = { topicId, partition: upTo(0xffffffff) }
  switch (whole(14)) {
    case 0:
      return { kind: "create-topic", topicId, name: `t${text(20)}`, partitions, configs }
    case 1:
      return { kind: "delete-topic", topicId, mayBeDone }
    case 2:
      return { kind: "create-partitions", topicId, partitions, mayBeDone }
    case 3:
      return { kind: "allocate-producer-ids" }
    case 4:
      return { kind: "indexed", throughSeq: upTo(Number.MAX_SAFE_INTEGER) }
    case 5: {
      const [owner, current] = mayBeDone ? [upTo(2 ** 48 - 1), identity] : []
      return { kind: "init-producer", transactionalId: text(40), owner, timeoutMs: upTo(0x7fffffff), current, seenSeq }
    }
    case 6:
      return { kind: "extend-transaction", ...request, partitions: [place], groupIds: configs.map(([name]) => name) }
    case 7:
      return {
        kind: "end-transaction",
        ...request,
        outcome: mayBeDone ? "committed" : "aborted",
        bumpsEpoch: random() < 0.5
      }
    case 8:
      return { kind: "abort-transaction", ...request }
    case 9:
      return { kind: "write-abort-marker", ...identity, ...place, seenSeq }
    case 10:
      return { kind: "expire-transactional-ids", transactionalIds: configs.map(([name]) => name), seenSeq }
    default: {
      const transactional = (): BatchSummary => ({
        ...idempotent(identity.producerId, identity.producerEpoch, upTo(0x7fffffff)),
        transaction: { kind: "records", seenSeq, addsPartition: mayBeDone }
      })
      const timeOf = (): number => (random() < 0.5 ? upTo(limits.timestampMsMax) : 0 - upTo(limits.timestampMsMax))
      const batch = (): BatchSummary => ({
        ...(random() < 0.5 ? batchOf() : idempotent(upTo(Number.MAX_SAFE_INTEGER - 1), upTo(0x7fff), upTo(0x7fffffff))),
        offsetCount: 1 + upTo(0x7ffffffe),
        maxTimestampMs: timeOf()
      })
      const runs = Array.from({ length: whole(6) }, () =>
        runOf(Array.from({ length: 1 + whole(4) }, random() < 0.3 ? transactional : batch), {
          topicId: idOf("topic", whole(3)),
          partition: upTo(0xffffffff),
          byteOffset: upTo(0xffffffff),
          byteLength: upTo(0xffffffff),
          crc: whole(2 ** 32),
          timestampType: random() < 0.5 ? "append" : "create"
        })
      )
      return commitOf(whole(1_000), runs, {
        createdAtMs: upTo(limits.timestampMsMax),
        bucketSet: text(20),
        ackedBuckets: Array.from({ length: whole(4) }, () => text(20)),
        segmentBytes: upTo(Number.MAX_SAFE_INTEGER),
        blockOffsets: Array.from({ length: whole(5) }, () => upTo(0xffffffff)).toSorted((a, b) => a - b)
      })
    }
  }
}

/** Returns a random command on a few topics, partitions and producers, so that commands often conflict. */
export const smallCommand = (random: () => number): SentCommand => {
  const whole = wholeOf(random)
  const topicId = idOf("topic", 1 + whole(3))
  const mayBeDone = random() < 0.3
  const draw = random()
  if (draw < 0.1) return createTopicOf(`topic-${whole(2)}`, 1 + whole(4), 1 + whole(2))
  if (draw < 0.14) return { kind: "delete-topic", topicId, mayBeDone }
  if (draw < 0.2) return { kind: "create-partitions", topicId, partitions: 1 + whole(4), mayBeDone }
  if (draw < 0.25) return { kind: "allocate-producer-ids" }
  if (draw < 0.35) return { kind: "indexed", throughSeq: whole(20) }
  const batch = (): BatchSummary =>
    random() < 0.4 ? batchOf({ offsetCount: 1 + whole(9) }) : idempotent(whole(2), whole(2), whole(3), 1 + whole(2))
  const runs = Array.from({ length: 1 + whole(3) }, () =>
    runOf(Array.from({ length: 1 + whole(3) }, batch), {
      topicId,
      partition: whole(3),
      timestampType: random() < 0.5 ? "append" : "create"
    })
  )
  return commitOf(whole(10_000), runs, { createdAtMs: random() < 0.1 ? NOW_MS - 10 ** 9 : NOW_MS })
}
