/** Covers ListOffsets and OffsetForLeaderEpoch, with batches of every codec. */
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { oldVersionsOf } from "../../old-versions.ts"
import { type Body, type Steps, ask, each, topic, versionsOf } from "../step.ts"
import { make, produce } from "./set-up.ts"

const codecs = [0, 1, 2, 3, 4]
const special = [-1, -2, -3, -4, -5, -6, -7, -100]

export const offsets = (nowMs: number): Steps => [
  ...filled(nowMs),
  ...versionsOf(ListOffsets).flatMap((version) => listing(nowMs, version)),
  ...versionsOf(OffsetForLeaderEpoch).flatMap(epochs)
]

export const oldOffsets = (nowMs: number): Steps => [
  ...filled(nowMs),
  ...oldVersionsOf(ListOffsets).flatMap((version) => listing(nowMs, version)),
  ...["o-codecs", "o-empty"].flatMap(boundaries),
  ...oldVersionsOf(OffsetForLeaderEpoch).flatMap(epochs)
]

const boundaries = (name: string): Steps =>
  [-1, -2].flatMap((timestamp) =>
    ask(
      ListOffsets,
      0,
      each([0, 2, 100], (maxNumOffsets) => [
        `up to ${maxNumOffsets} offsets of ${name} at ${timestamp}`,
        {
          replicaId: -1,
          topics: [{ name: topic(name), partitions: [{ partitionIndex: 0, timestamp, maxNumOffsets }] }]
        }
      ])
    )
  )

const filled = (nowMs: number): Steps => [
  make("o-codecs"),
  ...codecs.map((codec) => produce("o-codecs", 0, batchOf(nowMs, codec))),
  // Only one batch is written, because two batches might or might not get the same append time.
  make("o-append", 1, { "message.timestamp.type": "LogAppendTime" }),
  produce("o-append", 0, batchOf(nowMs, 1)),
  make("o-empty")
]

/** The record timestamps of a batch, about `10 - batch` hours before the run. They are unordered, and two are equal. */
const timesOf = (nowMs: number, batch: number): ReadonlyArray<number> =>
  [0, 20, 10, 20].map((minutes) => nowMs - (10 - batch) * 3_600_000 + minutes * 60_000)

const batchOf = (nowMs: number, codec: number): Buffer =>
  buildBatch({
    codec,
    records: timesOf(nowMs, codec).map((timestampMs, index) => ({
      key: null,
      value: Buffer.from(`record ${index}`.repeat(10)),
      timestampMs
    }))
  })

const listing = (nowMs: number, version: number): Steps => {
  const ends = [0, 4].flatMap((batch) => timesOf(nowMs, batch)).flatMap((time) => [time - 1, time, time + 1])
  const all = [...special, 0, 1, ...codecs.flatMap((batch) => timesOf(nowMs, batch)), ...ends, nowMs * 2]
  const when = (time: number): string => (time > 1_000 ? `now - ${(nowMs - time) / 1000} s` : String(time))
  const at = (timestamp: number, partitionIndex = 0, more: Body = {}) => ({ partitionIndex, timestamp, ...more })
  const of = (name: unknown, ...partitions: ReadonlyArray<Body>) => ({ replicaId: -1, topics: [{ name, partitions }] })
  const codecsAt = (...partitions: ReadonlyArray<Body>) => of(topic("o-codecs"), ...partitions)
  const byName = (name: string) => each(all, (time) => [`${name} at ${when(time)}`, of(topic(name), at(time))])
  const committed = version < 2 ? [] : [-1, -3, timesOf(nowMs, 3)[1]!]
  return ask(ListOffsets, version, {
    ...byName("o-codecs"),
    ...byName("o-append"),
    ...byName("o-empty"),
    ...each(committed, (time) => [`committed at ${when(time)}`, { ...codecsAt(at(time)), isolationLevel: 1 }]),
    ...each(version < 4 ? [] : [-1, 0, 1, 1_000], (currentLeaderEpoch) => [
      `epoch ${currentLeaderEpoch}`,
      codecsAt(at(-1, 0, { currentLeaderEpoch }))
    ]),
    "of nothing": codecsAt(),
    "partitions that are absent": codecsAt(at(-1), at(-1, 1), at(-2, -1)),
    'of "absent"': of(topic("absent"), at(-1)),
    'of ""': of("", at(-1)),
    'of "a b"': of("a b", at(-1)),
    "a partition twice": codecsAt(at(-1), at(-2), at(-1, 1)),
    "for debugging": { ...codecsAt(at(-1)), replicaId: -2 }
  })
}

const epochs = (version: number): Steps => {
  const at = (leaderEpoch: number, partition = 0, currentLeaderEpoch = -1) => {
    return { partition, currentLeaderEpoch, leaderEpoch }
  }
  const of = (topic: unknown, ...partitions: ReadonlyArray<Body>) => ({
    replicaId: -1,
    topics: [{ topic, partitions }]
  })
  const both = (name: string) => ({
    ...each([0, 1, -1, -2, 2_147_483_647], (epoch) => [`${name}, epoch ${epoch}`, of(topic(name), at(epoch))]),
    ...each([-1, 0, 1], (current) => [`${name}, current ${current}`, of(topic(name), at(0, 0, current))])
  })
  return ask(OffsetForLeaderEpoch, version, {
    ...both("o-codecs"),
    ...both("o-empty"),
    "of partitions that are absent": of(topic("o-codecs"), at(0, 1), at(0, -1), at(0)),
    "of an absent topic": of(topic("absent"), at(0)),
    "of an empty name": of("", at(0)),
    "of a partition twice": of(topic("o-codecs"), at(0), at(5))
  })
}
