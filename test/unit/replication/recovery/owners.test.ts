/**
 * Goal: after a recovery, a topic of a mirror accepts writes only if its source cannot be the owner, and the log knows
 * the sequences of forwarded producers. Method: the real command on a database and buckets in memory.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { fedBackTopicsOf, unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import * as config from "#core/model/mirror-config.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { promotionCommandOf } from "../../log/features/feeds/feed-builders.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"

const ACCEPT = { accept: true }
const MIRRORED = { [config.MIRROR_CONFIG]: "old" }
const ROLLED_BACK = { ...MIRRORED, [config.MIRROR_TERM_CONFIG]: "1" }
const SEALED = { ...MIRRORED, [config.MIRROR_SEALED_CONFIG]: config.SEALED_DRAINED }
const FED_BACK = { isFedBack: true }

const worldWith = Effect.fnUntraced(function* ({ configs = {}, promotion }) {
  const world = yield* makeRecoveryWorld()
  const { backup } = world
  if (promotion !== undefined) yield* backup.settle([promotionCommandOf(backup.state, promotion)])
  const resource = { type: "topic", name: TOPIC } as const
  yield* backup.append([
    { kind: "configured", resource, configs: sortedConfigs(new Map(Object.entries<string>(configs))) }
  ])
  return world
})

const ownerIn = (state): string => {
  const topic = state.topicById(TOPIC)
  if (topic.configs.has(config.MIRROR_CONFIG)) return "source"
  return unconfirmedMirrorOf(topic) === "old" ? "unconfirmed" : "meridian"
}

const OTHER = [produced("other", { topicId: idOf("topic", 7) })]
const OWN = [produced("own")]

describe("the owner of a topic after a recovery", () => {
  for (const [history, backup, segments, owner] of [
    ["was fed back, and has no later records", { promotion: FED_BACK }, [OTHER], "unconfirmed"],
    ["was fed back, and was then copied again", { promotion: FED_BACK }, [OWN, [copied(1, 2)]], "unconfirmed"],
    [
      "was held for a rollback",
      { promotion: FED_BACK, configs: { [config.MIRROR_HOLD_CONFIG]: "1 hold" } },
      [OTHER],
      "unconfirmed"
    ],
    ["was sealed", { configs: SEALED }, [OTHER], "unconfirmed"],
    ["was sealed, with its promotion recorded", { configs: SEALED, promotion: FED_BACK }, [OTHER], "unconfirmed"],
    ["was mirrored, and was then written to", { configs: MIRRORED }, [OWN], "unconfirmed"],
    ["was rolled back, and was then written to", { configs: ROLLED_BACK, promotion: FED_BACK }, [OWN], "unconfirmed"],
    ["was mirrored, and was only copied", { configs: MIRRORED }, [[copied(0, 1)]], "source"],
    ["was rolled back, and was only copied", { configs: ROLLED_BACK, promotion: FED_BACK }, [[copied(0, 1)]], "source"],
    ["was promoted without a way back", { promotion: { isFedBack: false } }, [OWN], "meridian"]
  ] as const) {
    it.live(`is ${owner} if the topic ${history}`, () =>
      Effect.gen(function* () {
        const world = yield* worldWith(backup)
        for (const [index, batches] of segments.entries()) yield* world.put(1 + index, batches)
        const command = "meridian mirror confirm-owner old --topic orders"
        for (const flags of [{}, ACCEPT]) {
          assert.strictEqual((yield* world.recover(flags)).includes(command), owner === "unconfirmed")
        }
        const state = yield* world.state
        assert.strictEqual(ownerIn(state), owner)
        assert.isEmpty(fedBackTopicsOf(state, "old"))
      })
    )
  }

  for (const [stage, backup] of [
    ["fed back", { promotion: FED_BACK }],
    ["mirrored", { configs: MIRRORED }]
  ] as const) {
    it.live(`stays unconfirmed wherever the recovery of a ${stage} topic is interrupted`, () =>
      Effect.gen(function* () {
        // The first 10 entries only start epochs.
        for (let appendsMax = 10, isDone = false; !isDone; appendsMax++) {
          const world = yield* worldWith(backup)
          yield* world.put(1, OWN)
          isDone = !(yield* world.recover({ ...ACCEPT, appendsMax })).includes("FAILED")
          if (!isDone) assert.include(yield* world.recover(ACCEPT), "confirm-owner")
          assert.strictEqual(ownerIn(yield* world.state), "unconfirmed")
        }
      })
    )
  }
})

it.live("the report names each ended feed and the next step", () =>
  Effect.gen(function* () {
    const world = yield* worldWith({ promotion: FED_BACK })
    yield* world.put(1, OWN)
    const line = /the reverse feed of topic orders to the source of mirror old will be ended.*move its consumers/
    assert.match(yield* world.recover({}), line)
    assert.lengthOf(fedBackTopicsOf(yield* world.state, "old"), 1)
  })
)

it.live("the report warns that the source may own a mirror topic that was created after the backup", () =>
  Effect.gen(function* () {
    const world = yield* worldWith({})
    const topicId = idOf("topic", 7)
    yield* world.put(1, [copied(0, 1, { topicId })])
    const printed = yield* world.recover({ ...ACCEPT, topicName: [`${topicId}=clicks`] })
    assert.match(printed, /^topic clicks was a mirror topic, .* If its source still owns it, delete it/m)
  })
)

it.live("a mirror topic that was created after the backup is held if its name matches a mirror", () =>
  Effect.gen(function* () {
    const world = yield* worldWith({})
    const document = { name: "old", source: { bootstrap: "kafka:9092" }, topics: { include: ["clicks"] } }
    const resource = { type: "broker", name: "mirror/old" } as const
    yield* world.backup.append([{ kind: "configured", resource, configs: [["document", JSON.stringify(document)]] }])
    const topicId = idOf("topic", 7)
    yield* world.put(1, [copied(0, 1, { topicId })])
    assert.include(
      yield* world.recover({ ...ACCEPT, topicName: [`${topicId}=clicks`] }),
      "confirm-owner old --topic clicks"
    )
    const topic = (yield* world.state).topicById(topicId)
    assert.deepEqual([unconfirmedMirrorOf(topic), topic.partitions[0].highWatermark], ["old", 2])
  })
)

describe("the retry of a forwarded batch after a promotion", () => {
  for (const [when, term, offset] of [
    ["in the backup's term", 0, 2],
    ["after later rollbacks", 2, 2],
    ["as the first batch of its partition", 0, 0]
  ] as const) {
    it.live(`is a duplicate if the batch was forwarded ${when}`, () =>
      Effect.gen(function* () {
        const world = yield* worldWith({ configs: MIRRORED })
        const producerId = forwardedIdOf({ clusterId: world.backup.clusterId, term }, 1)
        if (offset > 0) yield* world.put(1, [copied(0, offset - 1)])
        yield* world.put(2, [copied(offset, offset, { producerId, producerEpoch: 0, baseSequence: 7 })])
        yield* world.put(3, [sequenced(`source ${offset}`, 7), sequenced("next", 8)])
        assert.include(yield* world.recover(ACCEPT), "1 batches are duplicates")
        assert.deepStrictEqual((yield* world.read()).slice(offset), [
          `${offset} source ${offset}`,
          `${offset + 1} next`
        ])
      })
    )
  }
})
