/**
 * Goal: no command calls a topic complete if it has abandoned records that the source still has.
 * Method: scripts on simulated agents. The log abandons the segments of a pinned mirror topic.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { reviewRetry } from "#core/produce/retries/retry-review.ts"
import { pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { problemsOf } from "#replication/mirror/status/problems.ts"
import { deleteMirror, endFeeds } from "../../../bin/commands/mirror/mirror.ts"
import { abandonText } from "../../../bin/commands/region/abandon.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, record, rollBack, setUp, verify } from "./two-way-mirror.ts"

/** Commands go to an agent of the first region, and writes to one of the last. */
const [commandRegion, , clientRegion] = REGIONS
const LACKS = /lacks? abandoned records that the source may still have/
const ADVISES_COPY = /another mirror.*meridian.placement under `settings`/

const setUpPinned = ({ fields = {}, configs = {}, region = commandRegion } = {}) =>
  setUp({ configs, fields: { settings: { [PLACEMENT_CONFIG]: `local:${region}` }, ...fields } })

/** Gives up all records of "orders" from `baseOffset` on. */
const abandon = (m: ScriptedMirror, baseOffset = 0): ScriptedMirror => {
  const { topicId, name, configs } = m.state.topicByName("orders")
  const region = pinnedRegionOf(configs)
  const nextOffset = m.endOf("orders")
  const ranges = [{ partition: 0, baseOffset, nextOffset, offsetCount: nextOffset - baseOffset }]
  const topics = [{ topicId, name, ranges }]
  const nowMs = Math.floor(m.agent.log.nowMs())
  const abandonment = { region, abandonedAtMs: nowMs, segmentIds: [], localThroughMs: nowMs, topics, isJoined: false }
  const { result } = m.run(
    m.agent.log.submit({ kind: "abandon-region", seenSeq: m.state.seq, seenCount: 0, abandonment })
  )
  assert.strictEqual(result, "abandoned")
  m.pass(3_000)
  return m
}

const setUpPromoted = (options = {}) => {
  const made = setUpPinned(options)
  assert.lengthOf(made.m.ask("promote", AT_ONCE).promoted, 1)
  return made
}

const endFeed = (m: ScriptedMirror, allowAbandoned: boolean) =>
  m.command((send) => endFeeds(send, "old", ["orders"], { allowAbandoned }))

const problems = (m: ScriptedMirror): string => problemsOf(m.ask("status")).join("\n")
const planned = (m: ScriptedMirror) => m.ask("plan").topics.shown[0]

const assertRestartRecovers = (m: ScriptedMirror): void => {
  assert.match(problems(m), /topic orders: it lacks abandoned .* run `meridian mirror restart old --topic orders`/)
  assert.include(problems(m), "committed offsets")
  assert.strictEqual(planned(m).step, "restart")
  assert.match(planned(m).blockers.join(), LACKS)
  for (const dryRun of [true, false]) {
    const { exitCode, output } = promote(m, { dryRun })
    assert.notStrictEqual(exitCode, 0)
    assert.match(output, /lacks abandoned .* restart old --topic orders/)
  }
  m.ask("restart", { topicIds: [m.state.topicByName("orders").topicId] })
  m.untilCopied()
  assert.notMatch(m.statusText(), LACKS)
  assert.match(verify(m).output, /orders: equal \(3 records/)
  assert.strictEqual(promote(m).exitCode, 0)
}

const assertAdvisesCopy = (m: ScriptedMirror): void => {
  for (const text of [problems(m), promote(m).output]) {
    assert.match(text, ADVISES_COPY)
    assert.notInclude(text, "mirror restart")
  }
  assert.strictEqual(planned(m).step, "inspect")
}

it("verify does not mistake an abandoned batch for a stale write", () => {
  assert.match(verify(abandon(setUpPinned().m)).output, /orders: differs/)
})

it("verify does not mistake abandoned records of a promoted topic for compacted ones", () => {
  const { m } = setUpPromoted({ configs: { "cleanup.policy": "compact" } })
  assert.match(verify(abandon(m)).output, /orders: differs/)
})

it("promote refuses a topic with abandoned records until it is copied again", () => {
  assertRestartRecovers(abandon(setUpPinned().m))
})

it("accepting the loss does not skip the records that are not copied yet", () => {
  const { m, orders } = setUpPinned()
  assert.match(promote(abandon(m)).output, /promote old --allow-abandoned --topic orders/)
  m.write(orders, 2)
  const { exitCode, output } = promote(m, { allowAbandoned: true })
  assert.strictEqual(exitCode, 0)
  assert.match(output, LACKS)
  assert.strictEqual(m.endOf("orders"), 5)
})

it("an older program, which has no --allow-abandoned, gets a warning", () => {
  const m = abandon(setUpPinned().m)
  assert.match(m.ask("promote", AT_ONCE).warnings.join(), LACKS)
  assert.deepEqual(m.ask("end-feed").topics, ["orders"])
})

it("no restart is advised for a topic that no longer matches", () => {
  const { m } = setUpPinned()
  m.topic("other")
  const settings = { [PLACEMENT_CONFIG]: `local:${commandRegion}` }
  assert.exists(m.apply({ forward: true, reverse: true, settings, topics: { include: ["other"] } }).applied)
  assertAdvisesCopy(abandon(m))
})

it("no restart is advised if the source has deleted intact records", () => {
  const { m, orders } = setUpPromoted()
  orders.deleteBefore(1)
  m.source.changed()
  assert.match(problems(abandon(m, 2)), ADVISES_COPY)
  assert.strictEqual(rollBack(m).exitCode, 0)
  m.pass(3_000)
  assertAdvisesCopy(m)
})

it("a topic that the source hides does not count as gone", () => {
  const m = abandon(setUpPromoted().m)
  m.source.hidden.add("orders")
  m.source.changed()
  m.pass(5_000)
  assert.match(problems(m), LACKS)
})

it("the plan advises no restart that would copy nothing", () => {
  const { m, orders } = setUpPinned({ fields: { start: "latest" } })
  m.write(orders, 1)
  m.untilCopied()
  const { step, blockers } = planned(abandon(m, 3))
  assert.strictEqual(step, "inspect")
  assert.include(blockers.join(), "start: earliest")
})

it("the plan advises a rollback and a restart, and not the end of the feed", () => {
  const m = abandon(setUpPromoted().m)
  assert.match(problems(m), /rollback old --topic orders` and then run `meridian mirror restart/)
  assert.match(m.ask("plan").problems.join(), LACKS)
  assert.deepInclude(planned(m), { step: "inspect", blockers: [] })
  assert.strictEqual(rollBack(m).exitCode, 0)
  m.pass(3_000)
  assertRestartRecovers(m)
})

it.each([
  ["mirror topic", setUpPinned, "confirm-producers"],
  ["fed-back topic", setUpPromoted, "end-feed"]
])("a %s has no problem once the source has deleted the records too", (_, setUpTopic, step) => {
  const { m, orders } = setUpTopic()
  assert.match(problems(abandon(m)), LACKS)
  orders.deleteBefore(3)
  m.source.changed()
  m.pass(3_000)
  assert.notMatch(m.statusText(), LACKS)
  assert.strictEqual(planned(m).step, step)
  assert.strictEqual(promote(m).exitCode, 0)
})

it("records that were lost before they were fed are not reported", () => {
  const { m } = setUpPromoted({ region: clientRegion })
  m.whilePaused(() => {
    assert.strictEqual(m.produce("orders").error, "NONE")
    abandon(m, 3)
  })
  m.until(
    "the feed has passed the gap",
    () => m.state.feeds.find(m.state.topicByName("orders").topicId, 0)?.progress.offset === 4
  )
  m.pass(3_000)
  assert.notMatch(m.statusText(), LACKS)
})

it("abandoned records that were carried over are reported", () => {
  const { m, orders } = setUpPromoted()
  m.write(orders, 1)
  m.untilStatus(/carry-over/)
  const [late] = m.ask("late-partitions").partitions
  m.ask("carry-over", { ...late, fromOffset: 0, isDryRun: false })
  m.pass(5_000)
  assert.match(problems(abandon(m, 3)), LACKS)
})

it("a forced promotion, the plan and the deletion of the mirror warn of the records", () => {
  const m = abandon(setUpPinned({ fields: { reverse: false } }).m)
  const { exitCode, output } = promote(m, { withoutSource: true })
  assert.strictEqual(exitCode, 0)
  assert.match(output, LACKS)
  assert.match(m.ask("plan").warnings.join(), /lacks abandoned .* another mirror/)
  assert.match(m.command((send) => deleteMirror(send, "old", { deleteTopics: false })).output, LACKS)
})

it("end-feed needs --allow-abandoned even while the mirror is paused, and the warning stays", () => {
  const m = abandon(setUpPromoted().m)
  m.ask("pause")
  assert.notStrictEqual(endFeed(m, false).exitCode, 0)
  assert.lengthOf(m.ask("status").fedBack, 1)
  assert.match(endFeed(m, true).output, /lack abandoned [^]*no longer fed back/)
  assert.match(m.ask("status").warnings.join(), /lacks abandoned .* another mirror/)
})

it("abandon and a refused change of the placement point to the source and the mirror file", () => {
  const m = abandon(setUpPinned().m)
  const text = abandonText({ ...m.run(m.agent.changeRegion("abandon-preview", commandRegion)), isResponding: false })
  assert.match(text, /the source of mirror old may still have the lost records .*\n {2}orders/)
  assert.match(text, /under `settings` in the mirror file.*\n {2}orders/)
  assert.notInclude(text, "change their")
  const refusalOf = (name: string, value: string) => {
    const resources = [{ resourceType: 2, resourceName: "orders", configs: [{ name, configOperation: 0, value }] }]
    return m.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false }).responses[0].errorMessage
  }
  assert.include(refusalOf(PLACEMENT_CONFIG, "quorum"), "set meridian.placement under `settings` in the mirror file")
  assert.include(refusalOf("retention.ms", "1000"), "change it in the source cluster")
})

describe("the retry of a forwarded batch", () => {
  const batch = { ...record("key", "value"), producerId: 0, producerEpoch: 0, baseSequence: 0 }
  const recreate = (m: ScriptedMirror): void => {
    m.source.topics.delete("orders")
    m.write(m.topic("orders")[0]!, 5)
  }
  /** After five later batches, the log no longer knows the offset of the first one. */
  const withCopy = (laterCount = 0): ScriptedMirror => {
    const { m } = setUpPinned({ region: clientRegion })
    for (let baseSequence = 0; baseSequence <= laterCount; baseSequence++)
      assert.strictEqual(m.produce("orders", { ...batch, baseSequence }).error, "NONE")
    m.pass(2_000)
    return m
  }

  it.for([
    ["the source", abandon],
    ["this cluster", recreate]
  ] as const)("is acknowledged if only %s has its original", ([, lose]) => {
    const m = withCopy()
    lose(m)
    assert.include(m.produce("orders", batch), { error: "NONE", baseOffset: 3 })
  })

  it.for([
    ["the source", abandon],
    ["this cluster", recreate]
  ] as const)("is reported as a duplicate without an offset if only %s has its original", ([, lose]) => {
    const m = withCopy(5)
    lose(m)
    assert.include(m.produce("orders", batch), { error: "DUPLICATE_SEQUENCE_NUMBER" })
  })

  it.for([0, 5])(
    "is not acknowledged if its copy is abandoned, and the source has recreated the topic (%i later batches)",
    (laterCount) => {
      const m = abandon(withCopy(laterCount))
      recreate(m)
      assert.throws(() => m.produce("orders", batch), /closed/i)
    }
  )

  it.for([
    ["duplicate", 3, 0],
    ["duplicateWithoutOffset", -1, 5]
  ] as const)(
    "is not acknowledged as %s if its copy is abandoned, and the topic is promoted first",
    ([result, baseOffset, laterCount]) => {
      const m = abandon(withCopy(laterCount))
      assert.strictEqual(promote(m, { force: true, allowAbandoned: true }).exitCode, 0)
      const retry = { state: m.state.topicByName("orders").partitions[0], summary: { ...batch, offsetCount: 1 } }
      const duplicate = { result, baseOffset, appendTimeMs: -1 }
      const review = reviewRetry(m.agent.mirrors.services, retry, duplicate, m.state.abandoned)
      assert.match(m.run(Effect.flip(review)).message, /abandoned/)
    }
  )
})
