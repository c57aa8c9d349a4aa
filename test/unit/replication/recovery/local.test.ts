/** Goal: a recovery restores the records of local topics without storing any of them in another region. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { DEFAULT_PLACEMENT_CONFIG } from "#core/config/placement-config.ts"
import { outputIdOf } from "#core/log/features/rewrites/format.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { withBucketMembers } from "#regions/bucket-members.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { mirrorConfigs, mirrorResource, mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const IN_B2 = { bucketSet: "local=b2", holders: ["b2"] }

const worldWithPlacement = (placement: string, names?: ReadonlyArray<string>) =>
  Effect.tap(makeRecoveryWorld(undefined, names), ({ backup }) =>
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
    assert.strictEqual(state.formatLevel, 6)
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

it.live("unavailable zones that joined after the backup are reported, and their pinned records follow later", () =>
  Effect.gen(function* () {
    const regions = ["b1", "b2", "b3"]
    const zones = ["b2-a", "b2-b", "b2-c"]
    const world = yield* worldWithPlacement("local:b2", [...regions, ...zones])
    const member = { state: "counts", sinceMs: 0, sets: ["quorum"] } as const
    const members = new Map(regions.map((region) => [region, { ...member, region, zone: region }]))
    const configs = [...withBucketMembers(new Map(), members)]
    yield* world.backup.append([{ kind: "configured", resource: REGIONS_RESOURCE, configs }])
    yield* world.put(1, [produced("pinned")], { ...IN_B2, holders: zones })
    const otherSets = [{ name: "express", buckets: zones, writes: 2, failureDomain: "zone" as const }]
    const without = { accept: true, otherSets, unavailable: zones }
    assert.match(yield* world.recover(without), /may be missing: 0 of 3 buckets of set local=b2[^]*FAILED/)
    assert.include(yield* world.recover({ ...without, acceptGaps: true }), "agents can start now")
    yield* world.recover({ accept: true, otherSets })
    assert.deepStrictEqual(yield* world.read(), ["0 pinned"])
  })
)

it.live("a recovery skips producer ids even if only an unavailable bucket has segments from after the backup", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    yield* world.put(1, [sequenced("pinned", 0)], IN_B2)
    const flags = { accept: true, unavailable: ["b2"] }
    assert.match(yield* world.recover(flags), /pinned topics may be missing[^]*FAILED/)
    yield* world.recover({ ...flags, acceptGaps: true })
    assert.isAbove((yield* world.state).nextProducerId, world.backup.state.nextProducerId + 1)
    assert.notInclude(yield* world.recover(flags), "FAILED")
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

const placementIn = (world: Effect.Success<typeof worldWithPinnedTopic>) =>
  Effect.map(world.state, (state) => state.topicById(TOPIC).configs.get(PLACEMENT_CONFIG))

for (const before of ["quorum", "local:b1"]) {
  it.live(`a ${before} topic is pinned even if its local segments need no other special treatment`, () =>
    Effect.gen(function* () {
      const world = yield* worldWithPlacement(before)
      yield* world.put(1, [produced("pinned")], IN_B2)
      yield* world.recover({ accept: true })
      assert.strictEqual(yield* placementIn(world), "local:b2")
    })
  )
}

it.live("a segment from before a topic left its region does not pin the topic there again", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPinnedTopic
    yield* world.backup.lay({ bucketSet: "local=b2", missing: ["b1", "b3"] })
    const resource = { type: "topic", name: TOPIC } as const
    yield* world.backup.append([{ kind: "configured", resource, configs: [[PLACEMENT_CONFIG, "local:b1"]] }])
    yield* world.put(-1, [produced("failed write")], IN_B2)
    assert.include(yield* world.recover({ accept: true }), "1 records are back")
    assert.strictEqual(yield* placementIn(world), "local:b1")
  })
)

for (const [placement, isPaused] of [
  ["quorum", true],
  ["local:b2", false],
  [undefined, false]
] as const) {
  it.live(
    `a mirror that sets the placement ${placement} ${isPaused ? "is" : "is not"} paused when its topic is pinned`,
    () =>
      Effect.gen(function* () {
        const world = yield* worldWithPlacement("quorum")
        const settings = placement === undefined ? {} : { [PLACEMENT_CONFIG]: placement }
        const document = { name: "old", source: { bootstrap: "old:9092" }, topics: { include: ["*"] }, settings }
        yield* world.backup.append([
          { kind: "configured", resource: mirrorResource("old"), configs: [...mirrorConfigs(document, undefined)] },
          { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[MIRROR_CONFIG, "old"]] }
        ])
        yield* world.put(1, [copied(0, 1)], IN_B2)
        assert.strictEqual((yield* world.recover({ accept: true })).includes("Mirror old is paused"), isPaused)
        assert.strictEqual(mirrorsOf(yield* world.state)[0].isPaused, isPaused)
        assert.strictEqual(yield* placementIn(world), "local:b2")
      })
  )
}

for (const [change, place] of [
  ["became async", { holders: ["b2"] }],
  ["was pinned", IN_B2]
] as const) {
  it.live(`a recovery warns about an unavailable bucket, and can search it later for a topic that ${change}`, () =>
    Effect.gen(function* () {
      const world = yield* makeRecoveryWorld()
      yield* world.put(1, [produced("only in b2")], place)
      yield* world.put(2, [sequenced("seen", 0)])
      yield* world.put(3, [sequenced("seen", 0)])
      yield* world.put(5_000, [produced("much later")])
      assert.match(
        yield* world.recover({ accept: true, unavailable: ["b2"] }),
        /^warning: if a topic became async or pinned .* b2 is not available.* --search-again[^]*agents can start now/m
      )
      yield* world.recover({ accept: true })
      assert.deepStrictEqual(yield* world.read(), ["0 seen", "1 much later"])
      assert.match(
        yield* world.recover({ searchAgain: true }),
        /1 to restore, 0 with duplicates[^]*--search-again --accept/
      )
      assert.notInclude(yield* world.recover({ accept: true, searchAgain: true }), "warning")
      assert.deepStrictEqual(yield* world.read(), ["0 seen", "1 much later", "2 only in b2"])
    })
  )
}

it.live("a recovery asks for consent if new topics are async by default and a bucket is unavailable", () =>
  Effect.gen(function* () {
    const world = yield* worldWithPlacement("quorum")
    yield* world.backup.append([
      { kind: "configured", resource: ALL_BROKERS, configs: [[DEFAULT_PLACEMENT_CONFIG, "async"]] }
    ])
    yield* world.put(1, [produced("other")])
    assert.match(yield* world.recover({ accept: true, unavailable: ["b2"] }), /async topics may be missing[^]*FAILED/)
  })
)

for (const [placement, expected] of [
  ["async", /^segments from before .* may be missing in set quorum: b1 was recreated empty[^]*FAILED/m],
  ["quorum", /^warning: if a topic became async or pinned .*: b1 was recreated empty$[^]*agents can start now/m]
] as const) {
  it.live(`a recovery reports a bucket that was recreated after a backup with a ${placement} topic`, () =>
    Effect.gen(function* () {
      const world = yield* worldWithPlacement(placement)
      const identity = { clusterId: world.backup.clusterId, id: "0c".repeat(16), emptySinceMs: world.backupMs + 5_000 }
      yield* world.storeOf("b1").put(CLUSTER_KEY, [encodeIdentity(identity)])
      yield* world.put(1, [produced("other")], { holders: ["b2", "b3"] })
      assert.match(yield* world.recover({ accept: true }), expected)
    })
  )
}

for (const [second, unavailable, expected] of [
  [1, [], "local:b1"],
  [1, ["b1"], "local:b1"],
  [3, [], "local:b2"]
] as const) {
  it.live(
    `a second recovery without ${unavailable.length} buckets leaves a topic with its last placement ${expected}`,
    () =>
      Effect.gen(function* () {
        const world = yield* worldWithPinnedTopic
        yield* world.put(second, [produced("in b2")], IN_B2)
        yield* world.put(2, [produced("in b1")], { bucketSet: "local=b1", holders: ["b1"] })
        yield* world.recover({ accept: true, acceptGaps: true, unavailable: ["b2"] })
        const dryRun = yield* world.recover({ unavailable })
        assert.strictEqual(/stays pinned to b1, .* will leave b2[^]*FAILED/.test(dryRun), expected === "local:b1")
        assert.include(yield* world.recover({ accept: true, acceptGaps: true, unavailable }), "1 records are back")
        assert.strictEqual(yield* placementIn(world), expected)
      })
  )
}

for (const [cluster, level, options] of [
  ["is at format level 6", 6, {}],
  ["is recovered with --without-archive", 5, { withoutArchive: true }]
] as const) {
  for (const absence of ["unavailable", "removed"]) {
    it.live(`a region that is ${absence} needs consent if the cluster ${cluster}, because it may have had a pin`, () =>
      Effect.gen(function* () {
        const world = yield* makeRecoveryWorld()
        const member = { state: "counts", sinceMs: 0, sets: ["quorum"] } as const
        const members = new Map(["b1", "b2", "b3"].map((region) => [region, { ...member, region, zone: region }]))
        const configs = [...withBucketMembers(new Map(), members)]
        yield* world.backup.settle([{ kind: "raise-format", level }])
        yield* world.backup.append([{ kind: "configured", resource: REGIONS_RESOURCE, configs }])
        yield* world.put(1, [produced("pinned")], IN_B2)
        assert.notInclude(yield* world.recover(options), "FAILED")
        const flags = { ...options, accept: true, [absence]: ["b2"] }
        assert.match(
          yield* world.recover(flags),
          /pinned to b2 after the backup may lack records[^]*FAILED.*--accept-gaps/
        )
        assert.include(yield* world.recover({ ...flags, acceptGaps: true }), "agents can start now")
        assert.include(
          yield* world.recover({ accept: true, searchAgain: true }),
          "stored only in b2, and is pinned to it"
        )
      })
    )
  }
}

it.live("a recovery that was interrupted after it migrated the backup needs no further consent", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    yield* world.put(1, [produced("kept")])
    const flags = { accept: true, unavailable: ["b2"] }
    assert.include(yield* world.recover({ ...flags, appendsMax: 10 }), "another process is also appending")
    assert.strictEqual((yield* world.state).formatLevel, 6)
    assert.include(yield* world.recover(flags), "agents can start now")
    assert.deepStrictEqual(yield* world.read(), ["0 kept"])
  })
)
