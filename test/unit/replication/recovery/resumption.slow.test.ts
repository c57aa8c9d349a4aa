/**
 * Goal: a rebuild can be killed at any moment. Agents cannot start in between, and the repeated command has the same result.
 * Method: the real command is killed before each of its writes to the database or a bucket in turn.
 */
import { assert, it } from "vitest"
import { fedBackTopicsOf, unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import * as config from "#core/model/mirror-config.ts"
import { promotionCommandOf } from "../../log/features/feeds/feed-builders.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { createTopicOf, idOf } from "../../log/log-builders.ts"
import { type CommandOptions, SMALL_PARTS, STARTS } from "../archive/archive-world.ts"
import { produced, sequenced } from "./recovery-world.ts"
import { IN_B3, lowerLimits, SalvageWorld } from "./salvage-world.ts"

const [SEALED_TOPIC, LOST_TOPIC] = [idOf("topic", 2), idOf("topic", 3)]

/** `orders` is fed back and has an open transaction, and `sealed` is about to be promoted. */
const start = () => {
  lowerLimits({ ...SMALL_PARTS, commandsPerEntry: 2 })
  const w = new SalvageWorld()
  w.submit(createTopicOf("sealed", 2, 1))
  w.configure({ [config.MIRROR_CONFIG]: "old", [config.MIRROR_SEALED_CONFIG]: config.SEALED_DRAINED }, SEALED_TOPIC)
  w.submit(promotionCommandOf(w.state, { isFedBack: true }))
  w.submit(setInlineOf(w.state, "true"))
  w.write("a", "b", "c")
  w.flushIndex()
  const agent = w.start()
  const restoreBackup = w.log.snapshot()
  w.run(w.log.init)
  w.run(w.log.write([w.log.batch("open", 1, 0)]))
  w.write("d")
  return { w, agent, restoreBackup }
}

const outcomeOf = (w: SalvageWorld) => {
  const state = w.stateOf()
  const topics = state.topics()
  return {
    values: Object.fromEntries(topics.map(({ name }) => [name, w.valuesOf(name)])),
    held: topics.filter((topic) => unconfirmedMirrorOf(topic) !== undefined).length,
    fedBack: fedBackTopicsOf(state, "old").length,
    open: state.transactions.openValues().length,
    skipping: topics.flatMap(({ partitions }) => partitions).filter(({ highWatermark }) => highWatermark > 100).length,
    refused: w.refused().sort(),
    differences: w.check().differences
  }
}

/** `reset` puts the database into its state before the command. */
const killAtEveryWrite = (w: SalvageWorld, options: CommandOptions, reset: () => void, expected: object): void => {
  const objects = w.allObjects()
  for (let writes = 0, isKilled = true; isKilled; writes += 1) {
    const where = `killed before write ${writes}`
    reset()
    w.setAll(objects)
    const { seq } = w.run(w.log.store.tail(0))
    isKilled = w.killBeforeWrite(writes, options)
    if (isKilled) {
      if (w.run(w.log.store.tail(0)).seq !== seq) assert.isTrue(w.areAgentsBlocked, where)
      assert.include(w.rebuild(options), STARTS, where)
    } else assert.isAbove(writes, 20)
    assert.deepEqual(outcomeOf(w), expected, where)
  }
}

const COMMANDS = ["rebuild", "recover"] as const

it.each(COMMANDS)("a complete %s stays complete", (command) => {
  const { w, agent, restoreBackup } = start()
  agent.stop()
  const reset = command === "rebuild" ? () => w.crash() : restoreBackup
  const values = { orders: "a b c d", sealed: "" }
  const expected = { values, held: 0, fedBack: 1, open: 1, skipping: 0, refused: [], differences: [] }
  killAtEveryWrite(w, { command, acceptGaps: false }, reset, expected)
})

it.each(COMMANDS)("an incomplete %s restores or keeps each record once", (command) => {
  const { w, agent, restoreBackup } = start()
  agent.process.kill()
  w.lose([sequenced("e", 0), sequenced("ahead", 5), w.log.batch("aborted", 1, 1)], { holders: ["b3"] })
  w.inline("f")
  w.lose("pinned", IN_B3)
  w.lose([sequenced("g", 1), sequenced("retry", 0), produced("new", { topicId: LOST_TOPIC })])
  w.lose([produced("held", { topicId: SEALED_TOPIC })])
  w.inline("h")
  w.run(w.log.pack())
  const reset = command === "rebuild" ? () => w.crash() : restoreBackup
  killAtEveryWrite(w, { command, topicName: [`${LOST_TOPIC}=lost`] }, reset, {
    values: { orders: "a b c d e f g h", sealed: "", lost: "new" },
    held: 2,
    fedBack: 0,
    open: 0,
    skipping: 4,
    refused: [
      "duplicate: retry in b1,b2",
      "mirror: held in b1,b2",
      "placement: pinned in b3",
      "sequence: ahead in b1,b2",
      "transaction: aborted in b1,b2"
    ],
    differences: []
  })
})
