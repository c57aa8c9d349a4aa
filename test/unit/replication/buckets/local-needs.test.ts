/** Goal: a topology cannot take the agents or buckets away from a region that has the only copy of a topic. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { KnownBuckets } from "#replication/buckets/known-buckets.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  NOW_MS,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../../log/log-builders.ts"
import { topologyOf, withChange } from "../../regions/topology-document.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const WEST = "us-west-2"

/** The topology in use has a second bucket in the west, which belongs to no declared set. */
const topologyWith = (change: (document) => unknown) =>
  topologyOf(
    withChange((document) => {
      document.bucketSets = { quorum: { buckets: ["east", "west", "ireland"] } }
      document.buckets.push({ name: "former", region: WEST, url: "file:///srv/former" })
      change(document)
    })
  )

const USED = topologyWith(() => {})
const NO_AGENTS = topologyWith(({ regions }) => (regions[1].agents = false))

const started = Effect.gen(function* () {
  const [state, known] = [stateWithTopic(), new KnownBuckets()]
  yield* Effect.provideService(known.attach(USED, undefined, new ActiveBucketSets(USED)), CommitLog, { state })
  const configure = (resource, name: string, value: string) =>
    applyEffects(state, [{ kind: "configured", resource, configs: [[name, value]] }])
  const place = (placement: string) => configure({ type: "topic", name: TOPIC }, "meridian.placement", placement)
  return { state, known, configure, place }
})

it.effect("a region with a pinned topic keeps its place in the topology, its agents and its buckets", () =>
  Effect.gen(function* () {
    const { known, place } = yield* started
    assert.isUndefined(known.lackedBy(NO_AGENTS))
    place(`local:${WEST}`)
    assert.isUndefined(known.lackedByOwn())
    assert.match(
      known.lackedBy(NO_AGENTS),
      /^regions\[1\]\.agents: .* pinned to us-west-2: orders\. Delete them, or change/
    )
    assert.match(known.lackedBy(topologyWith(({ buckets }) => buckets.pop())), /^buckets: former is missing, but/)
    const unlisted = topologyWith(({ bucketSets }) => bucketSets.quorum.buckets.splice(1, 1))
    assert.match(known.lackedBy(unlisted), /^bucketSets: no set has a bucket of us-west-2/)
    const removed = { ...USED, regions: USED.regions.filter(({ name }) => name !== WEST) }
    assert.match(known.lackedBy(removed), /^regions: us-west-2 is missing, but these topics/)
  })
)

it.effect("a deleted topic that can be restored, and the default placement, need their region too", () =>
  Effect.gen(function* () {
    const { state, known, place, configure } = yield* started
    configure(ALL_BROKERS, "meridian.default.placement", `local:${WEST}`)
    assert.match(known.lackedBy(NO_AGENTS), /change the broker config meridian.default.placement/)
    place(`local:${WEST}`)
    applyEffects(state, [
      { kind: "topic-kept", topicId: TOPIC, deletedAtMs: NOW_MS, untilMs: NOW_MS + 1_000 },
      { kind: "topic-deleted", topicId: TOPIC }
    ])
    assert.match(known.lackedBy(NO_AGENTS), /deleted topics are pinned to us-west-2, and can still be restored: orders/)
  })
)

it.effect("a region is needed until its local set has no readable records", () =>
  Effect.gen(function* () {
    const { state, known, place } = yield* started
    place(`local:${WEST}`)
    settle(state, [commitOf(1, [runOf([batchOf()])], { bucketSet: `local=${WEST}`, ackedBuckets: ["west"] })])
    place("quorum")
    assert.match(known.lackedBy(NO_AGENTS), /has the only copy of some records of these topics: orders/)
    const { highWatermark: offset, sizeBytes: position } = state.topicById(TOPIC).partitions[0]
    settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset, position }] }])
    assert.isUndefined(known.lackedBy(NO_AGENTS))
  })
)
