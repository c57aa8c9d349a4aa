/** Goal: a recovery restores the records of local topics without storing any of them in another region. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { outputIdOf } from "#core/log/format/rewrite.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { idOf, TOPIC } from "../log/log-builders.ts"
import { makeRecoveryWorld, produced } from "./recovery-world.ts"

const IN_B2 = { bucketSet: "local=b2", holders: ["b2"] }

const worldWithPlacement = (placement: string) =>
  Effect.tap(makeRecoveryWorld(), ({ backup }) =>
    Effect.andThen(
      backup.settle([{ kind: "raise-format", level: 5 }]),
      backup.append([
        { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[PLACEMENT_CONFIG, placement]] }
      ])
    )
  )

const worldWithPinnedTopic = worldWithPlacement("local:b2")

const bucketsWithSegments = ({ buckets }) =>
  Effect.map(
    Effect.filter(buckets, ({ store }) =>
      Effect.map(store.list({ prefix: "segments/", limit: 1 }), ({ length }) => length > 0)
    ),
    (found) => found.map(({ name }) => name)
  )

it.live("topics that were pinned or created after the backup are restored as pinned topics", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    const topicId = idOf("topic", 7)
    yield* world.put(1, [produced("old topic"), produced("new topic", { topicId })], IN_B2)
    const printed = yield* world.recover({ accept: true })
    assert.include(printed, "topic orders has records that are stored only in b2, and is pinned to it")
    assert.deepStrictEqual(yield* world.read(), ["0 old topic"])
    const state = yield* world.state
    assert.deepStrictEqual(
      state.topics().map(({ configs }) => configs.get(PLACEMENT_CONFIG)),
      ["local:b2", "local:b2"]
    )
    assert.strictEqual(state.formatLevel, 5)
    assert.deepStrictEqual(yield* bucketsWithSegments(world), ["b2"])
  })
)

it.live("the other topics are recovered while the region of a pinned topic is down, and its records follow later", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    yield* world.put(1, [produced("pinned")], IN_B2)
    yield* world.put(2, [produced("other", { topicId: idOf("topic", 7) })])
    const refusal = yield* world.recover({ accept: true, unavailable: ["b2"] })
    assert.match(refusal, /segments of pinned topics may be missing: 0 of 1 buckets of set local=b2[^]*--accept-gaps/)
    assert.include(
      yield* world.recover({ accept: true, acceptGaps: true, unavailable: ["b2"] }),
      "agents can start now"
    )
    assert.isEmpty(yield* world.read())
    yield* world.recover({ accept: true })
    assert.deepStrictEqual(yield* world.read(), ["0 pinned"])
  })
)

it.live("a recovery skips an uncommitted local segment that an abandonment in the backup covers", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    const times = { abandonedAtMs: world.backupMs, localThroughMs: world.backupMs + 1_000 }
    const abandonment = { region: "b2", ...times, segmentIds: [], topics: [], isJoined: false }
    yield* world.backup.append([{ kind: "region-abandoned", abandonment }])
    yield* world.put(1, [produced("given up")], IN_B2)
    yield* world.put(2, [produced("later")], IN_B2)
    assert.match(yield* world.recover({ accept: true }), /1 were given up with their region[^]*agents can start now/)
    assert.deepStrictEqual(yield* world.read(), ["0 later"])
  })
)

it.live("a recovery asks for consent if an unavailable bucket may have the only copy of an async segment", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPlacement("async")
    yield* world.put(1, [produced("at risk")], { holders: ["b2"] })
    yield* world.put(2, [produced("other", { topicId: idOf("topic", 7) })])
    const refusal = yield* world.recover({ accept: true, unavailable: ["b2"] })
    assert.match(refusal, /segments of async topics may be missing: 2 of 3 buckets of set quorum[^]*--accept-gaps/)
    yield* world.recover({ accept: true, acceptGaps: true, unavailable: ["b2"] })
    assert.isEmpty(yield* world.read())
    yield* world.recover({ accept: true })
    assert.deepStrictEqual(yield* world.read(), ["0 at risk"])
  })
)

it.live("an old backup's rewrite of a pinned topic is stored only in the topic's region", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    const { key } = yield* world.backup.lay({ bucketSet: "local=b2", missing: ["b1", "b3"] })
    yield* world.storeOf("b2").deleteMany([key])
    assert.include(yield* world.recover({ accept: true, acceptGaps: true, freeDelayMs: 1 }), "agents can start now")
    assert.deepStrictEqual(yield* bucketsWithSegments(world), ["b2"])
  })
)

it.live("a topic is pinned again if its records come back from a rewrite in a local set", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    const { key } = yield* world.backup.lay()
    for (const { store } of world.buckets) yield* store.deleteMany([key])
    yield* world.put(1, [produced("moved")], { ...IN_B2, segmentId: outputIdOf(idOf("segment", 5)) })
    const printed = yield* world.recover({ accept: true, acceptGaps: true, freeDelayMs: 1 })
    assert.match(printed, /topic orders has records that are stored only in b2, and is pinned[^]*agents can start now/)
    assert.deepStrictEqual(yield* world.read(), ["0 moved"])
    assert.deepStrictEqual(yield* bucketsWithSegments(world), ["b2"])
  })
)

it.live("a recovery does not report the records that were given up before the backup as a new loss", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    const { address } = yield* world.backup.lay({ bucketSet: "local=b2", missing: ["b1", "b2", "b3"] })
    yield* world.backup.abandonLocal("b2", address.createdAtMs)
    yield* world.put(1, [produced("other", { topicId: idOf("topic", 7) })])
    assert.include(yield* world.recover({ accept: true, freeDelayMs: 1 }), "agents can start now")
  })
)
