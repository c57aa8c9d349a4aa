/**
 * Goal: `status --check`, `verify`, `apply` and `promote` never report success for something that they do not know.
 * Method: the real commands run against simulated agents and a simulated source, in simulated time.
 */
import { Effect } from "effect"
import { assert, describe, it, onTestFinished } from "vitest"
import { offsetCommitApi } from "#core/agent/handlers/08-offset-commit.ts"
import { mirrorClientIdOf } from "#core/model/copied-offset.ts"
import { MIRROR_CLIENT_HOST } from "#core/model/mirror-config.ts"
import { UUID_ZERO, uuidToBase64 } from "#core/model/uuid.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import type { PromoteFlags } from "../../../bin/commands/mirror/flags.ts"
import { type Send, deleteMirror, showStatus } from "../../../bin/commands/mirror/mirror.ts"
import { promoteTopics } from "../../../bin/commands/mirror/promote.ts"
import { previewText } from "../../../bin/commands/mirror/text.ts"
import { verifyTopics } from "../../../bin/commands/mirror/verify.ts"
import { WantsJson } from "../../../bin/commands/shared/output.ts"
import { changeLimits } from "../../support/limits.ts"
import { type SourceLog, type SourceTransaction } from "../outside/source/source-log.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const NO_FLAGS = {
  withoutSource: false,
  allowTransactional: false,
  allowActiveClients: false,
  allowAbandoned: false,
  dryRun: false,
  verbose: false
}

/** `meanwhile` runs after the first response, which starts the quiet period. */
const promote = (m: ScriptedMirror, flags: Partial<PromoteFlags> = {}, meanwhile = (): unknown => undefined) =>
  m.command((ask) => {
    const watched: Send = (action, args) =>
      Effect.tap(ask(action, args), () => Effect.sync(() => args?.["since"] === "now" && meanwhile()))
    return promoteTopics(watched, { name: "old", topics: [], excludedTopics: [], ...NO_FLAGS, ...flags })
  })
const check = (m: ScriptedMirror, json = false) =>
  m.command((ask) =>
    Effect.provideService(showStatus(ask, "old", { check: true, partitions: false, groups: false }), WantsJson, json)
  )
const verify = (m: ScriptedMirror) => m.command((ask) => verifyTopics(ask, "old", []))

const assertEnds = ({ exitCode, output }: ReturnType<typeof check>, expectedCode: number, expected: RegExp): void => {
  assert.match(output, expected, output)
  assert.strictEqual(exitCode, expectedCode, output)
}

const withOrders = (records: number, configs: Record<string, string> = {}) => {
  const m = new ScriptedMirror()
  const orders = m.topic("orders", 1, configs)[0]!
  m.write(orders, records)
  m.apply()
  m.untilCopied()
  return { m, orders }
}

describe("the lag", () => {
  it("is unknown while the source is unreachable or the mirror is paused, and known while the source is idle", () => {
    const { m, orders } = withOrders(100)
    m.pass(8_000)
    assertEnds(check(m), 0, /orders +1 +0 /)
    const restarts = m.source.brokers.map(({ name }) => m.source.kill(name, "reset"))
    m.write(orders, 50)
    m.pass(8_000)
    assertEnds(check(m), 1, /orders +1 +unknown[^]*1 partition of orders: last contact with the source 8 s ago, at 20/)
    const status = JSON.parse(check(m, true).output.split("\n")[0]!)
    assert.doesNotHaveAnyKeys(status, ["lag", "secondsLeft"])
    assert.closeTo(status.atMs - status.lastContactAtMs, 8_500, 1_000)
    assertEnds(
      promote(m, { dryRun: true, withoutSource: true }),
      0,
      /orders: the lag is unknown \(last contact[^]*are lost/
    )
    for (const restart of restarts) restart()
    m.untilCopied()
    m.ask("pause")
    assertEnds(check(m), 1, /paused, so lag and late writes are unknown/)
    assertEnds(promote(m, { dryRun: true }), 1, /would be refused:\n +mirror old is paused/)
  })

  it("stays known and current for a partition that is not fetched because of the byte limit", () => {
    onTestFinished(changeLimits({ consumerPartitionBytesMax: 1_024 * 1_024 }))
    const m = new ScriptedMirror()
    const orders = m.topic("orders")[0]!
    m.write(orders, 30, { bytes: 65_000 })
    m.apply({ limits: { bytesPerSecond: 65_536 } })
    m.pass(3_000)
    m.write(orders, 100)
    m.pass(7_000)
    assert.isAbove(m.ask("status").lag!.records, 100)
  })
})

describe("a compacted topic", () => {
  const COMPACTED = { "cleanup.policy": "compact", "delete.retention.ms": "2000" }
  const compact = (log: SourceLog, ...offsets: ReadonlyArray<number>): void => {
    for (const offset of offsets) log.compact(log.batches[offset]!, "whole")
  }

  it("fails all checks if a tombstone was dropped before it was copied, until the key is deleted again", () => {
    const { m, orders } = withOrders(0, COMPACTED)
    for (const key of ["ann", "bob", "cy"]) m.put(orders, key, "customer")
    m.untilCopied()
    m.whilePaused(() => {
      m.put(orders, "bob", null)
      // An aborted record does not replace the key's value.
      const aborted: SourceTransaction = { producerId: 7, state: "aborted" }
      m.put(orders, "bob", "never visible", aborted)
      orders.end(aborted, 0)
      m.put(orders, "cy", "moved")
      compact(orders, 1, 2, 3)
      m.pass(2_000)
    })
    m.untilCopied()
    assertEnds(check(m), 1, /orders\/0: the source may have dropped tombstones/)
    assertEnds(promote(m, { allowTransactional: true }), 1, /topic orders: the source may have dropped tombstones/)
    assertEnds(
      verify(m),
      1,
      /orders: differs \(3 records[^]*still exist here: 1 in orders\/0 \(the first at offset 1\)/
    )
    assertEnds(promote(m, { dryRun: true }), 1, /dropped tombstones/)
    m.put(orders, "bob", null)
    m.untilCopied()
    assertEnds(verify(m), 0, /orders: equal/)
    assertEnds(promote(m, { allowTransactional: true }), 0, /orders is writable/)
  })

  it("is verified in bounded steps, also where the newer values are not copied yet", () => {
    onTestFinished(changeLimits({ mirrorKeysPerResponse: 3, mirrorKeysHeldMax: 2 }))
    const { m, orders } = withOrders(0, { "cleanup.policy": "compact" })
    for (const key of "abcdeab") m.put(orders, key, "first")
    m.untilCopied()
    m.whilePaused(() => {
      for (const key of "cde") m.put(orders, key, "second")
      compact(orders, 0, 1, 2, 3, 4)
      assertEnds(verify(m), 0, /equal \(2 records.*5 records that the source has compacted; 3 newer records not copied/)
      m.put(orders, "c", "third")
      compact(orders, 7)
    })
    m.untilCopied()
    assert.notInclude(m.statusText(), "tombstones", "a gap within delete.retention.ms hides none")
    m.put(orders, "f", "first")
    compact(orders, 5, 6, 8)
    assertEnds(verify(m), 1, /still exist here: 3 in orders\/0 \(the first at offset 5\)/)
    m.untilStatus(/dropped tombstones/)
  })
})

describe("a promotion", () => {
  it("is refused while a slow producer or a group uses the source, and names them", () => {
    const { m, orders } = withOrders(10)
    const write = () => m.write(orders, 1, { producerId: 4711 })
    const group = m.commit("billing", orders, 5)
    assertEnds(
      promote(m, {}, write),
      1,
      /orders: 1 record during this command[^]*has received records.*--allow-active-clients/
    )
    assertEnds(
      promote(m, {}, () => m.commit("billing", orders, 6)),
      1,
      /billing: it has committed offsets during this command/
    )
    group.hasMembers = true
    assertEnds(promote(m), 1, /billing: it has members[^]*has groups with members/)
    const listed =
      /orders: 1 record during this command, 12 records in the last 5 min by .*producer id 4711[^]*billing: it has members/
    assertEnds(promote(m, { dryRun: true }, write), 1, listed)
    assertEnds(promote(m, { dryRun: true, allowActiveClients: true }), 0, /billing: it has members/)
    assertEnds(promote(m, { allowActiveClients: true }), 0, /orders is writable here, from offset 12 on/)
  })

  it("keeps the quiet period for a request that sends no baseline", () => {
    const { m, orders } = withOrders(10)
    const writeOn = (): void => {
      m.write(orders, 1)
      m.world.after(900, undefined, writeOn)
    }
    writeOn()
    assert.match(m.ask("promote").refusals.join(), /has received records/)
  })

  it("leaves out excluded topics, and shortens long lists", () => {
    onTestFinished(changeLimits({ mirrorNamesShown: 2 }))
    const m = new ScriptedMirror()
    for (const name of "abcde") m.topic(name)
    assert.match(previewText(m.apply({ topics: { include: ["a|b"] } }).preview), /a, b, and 3 more .*: no pattern/)
    assert.match(
      m.apply({ topics: { include: ["a|b"] } }).preview.problems[0]!.message,
      /cannot contain alternatives.*"a", "b"/
    )
    m.apply()
    m.untilCopied()
    assertEnds(promote(m, { excludedTopics: ["x"] }), 2, /--exclude-topic: "x" matches no topic/)
    assertEnds(promote(m, { topics: ["a"], excludedTopics: ["*"] }), 2, /all selected topics are excluded/)
    assertEnds(promote(m, { excludedTopics: ["a"] }), 0, /b is writable.*\nc is writable.*\nand 2 more/)
    assert.deepEqual(
      m.ask("topics").map(({ name }) => name),
      ["a"]
    )
  })

  it("does not report transaction markers as late records, and `delete` repeats what is missing", () => {
    const { m, orders } = withOrders(0)
    const [aborted, committed] = [7, 8].map((producerId): SourceTransaction => ({ producerId, state: "open" }))
    for (const transaction of [aborted!, committed!]) m.write(orders, 1, { transaction })
    m.untilCopied()
    promote(m, { allowTransactional: true })
    orders.end(Object.assign(aborted!, { state: "aborted" }), 0)
    m.pass(3_000)
    assertEnds(check(m), 0, /1 promoted/)
    orders.end(Object.assign(committed!, { state: "committed" }), 0)
    m.pass(3_000)
    const late =
      /orders\/0: a transaction that the promotion aborted here was later committed at the source by producer id 8:/
    assertEnds(check(m), 1, late)
    assertEnds(
      m.command((ask) => deleteMirror(ask, "old", { deleteTopics: false })),
      0,
      late
    )
  })
})

describe("a mirror with a topic that is in a snapshot", () => {
  it("keeps running with all of its topics when its deletion is refused", () => {
    const m = new ScriptedMirror()
    for (const name of ["orders", "payments"]) m.write(m.topic(name)[0], 1)
    m.apply()
    m.untilCopied()
    const topics = [{ topicId: m.state.topicByName("payments")!.topicId, startOffsets: [] }]
    m.run(m.agent.log.submit({ kind: "request-snapshot", name: "nightly", ttlMs: 3_600_000, waitMs: 5_000, topics }))
    m.pass(1_000)
    const deletion = m.command((ask) => deleteMirror(ask, "old", { deleteTopics: true }))
    assertEnds(deletion, 2, /topic payments is in snapshot nightly/)
    assert.deepEqual(m.ask("list"), [{ name: "old", isPaused: false, topics: 2, promoted: 0 }])
  })
})

describe("a group", () => {
  const commitHere = (
    m: ScriptedMirror,
    groupId: string,
    committedOffset: number,
    client: { clientId: string; clientHost: string },
    committedMetadata = ""
  ) => {
    const partitions = [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata }]
    const nobody = { generationIdOrMemberEpoch: -1, memberId: "", groupInstanceId: null, retentionTimeMs: -1 }
    const request = { groupId, ...nobody, topics: [{ name: "orders", topicId: UUID_ZERO, partitions }] }
    const { coordinator, log } = m.agent.mirrors.services
    const asking = () =>
      coordinator.submit(offsetCommitApi, request, { apiVersion: 9, principal: ANONYMOUS, ...client }, () => {})
    m.run(Effect.andThen(Effect.suspend(asking), log.barrier))
  }

  it("follows a reset at the source, unless it has committed here", () => {
    const { m, orders } = withOrders(100)
    for (const group of ["billing", "moved", "obsolete"]) m.commit(group, orders, 90)
    m.untilStatus(/billing +synced/)
    commitHere(m, "moved", 90, { clientId: mirrorClientIdOf(m.state.seq), clientHost: "/10.0.0.1" })
    const frozen = { clientId: mirrorClientIdOf(m.state.seq), clientHost: MIRROR_CLIENT_HOST }
    for (const group of ["billing", "moved"]) m.commit(group, orders, 10)
    m.source.groups.delete("obsolete")
    m.until("the group follows", () => m.committedOffsetOf("billing", "orders") === 10)
    commitHere(m, "billing", 95, frozen)
    assert.strictEqual(
      m.committedOffsetOf("billing", "orders"),
      10,
      "an offset that was read before the reset is dropped"
    )
    assertEnds(
      promote(m, { dryRun: true }),
      0,
      /moved: it has committed offset 90 here[^]*obsolete is no longer listed/
    )
    m.commit("billing", orders, 5)
    assertEnds(promote(m, { allowActiveClients: true }), 0, /1 synced, 1 moved/)
    assert.deepEqual(
      ["billing", "moved"].map((group) => m.committedOffsetOf(group, "orders")),
      [5, 90]
    )
  })

  it("keeps an offset that it has committed here, although the source has other metadata for it", () => {
    const { m, orders } = withOrders(100)
    m.commit("billing", orders, 90)
    m.untilStatus(/billing +synced/)
    commitHere(m, "billing", 90, { clientId: "app", clientHost: "/10.0.0.1" }, "stream time")
    const { topicId } = m.state.topicByName("orders")!
    m.until(
      "the metadata is copied",
      () => m.state.group("billing")!.offsets.get(topicId, 0)!.metadata !== "stream time"
    )
    m.commit("billing", orders, 10)
    assertEnds(promote(m, { allowActiveClients: true }), 0, /1 moved/)
    assert.strictEqual(m.committedOffsetOf("billing", "orders"), 90)
  })

  it("is not reported as deleted at the source when the document no longer selects any group", () => {
    const { m, orders } = withOrders(10)
    m.commit("billing", orders, 5)
    m.untilStatus(/billing +synced/)
    m.apply({ groups: { include: [] } })
    assert.deepEqual(m.ask("promote", { isDryRun: true, since: "now" }).warnings, [])
  })

  it("does not follow the offsets of a recreated topic, whose lag is unknown", () => {
    const { m, orders } = withOrders(100)
    m.commit("billing", orders, 90)
    m.untilStatus(/billing +synced/)
    m.whilePaused(() => {
      const recreated = m.topic("orders")[0]!
      m.write(recreated, 100)
      m.source.groups.clear()
      m.commit("billing", recreated, 7)
    })
    m.untilStatus(/orders +1 +unknown[^]*billing +waiting .*offset 7 of orders\/0 does not apply here/)
    assert.strictEqual(m.committedOffsetOf("billing", "orders"), 90)
  })

  it("is named in all reports if it is a streams group", () => {
    const { m, orders } = withOrders(10)
    m.commit("counter", orders, 5).type = "streams"
    const difference = /group\/protocol\.streams: .*\n +affects: group counter\n.*group\.protocol=classic/
    const preview = previewText(m.apply({}, { isDryRun: true }).preview)
    assert.match(preview, difference)
    assert.match(preview, /1 of 1 matched; with committed offsets in these topics: counter\n/)
    m.untilStatus(difference)
    assertEnds(promote(m, { dryRun: true }), 1, difference)
  })
})

describe("the topics of a mirror", () => {
  it("are not copied from this cluster itself", () => {
    const { m } = withOrders(1)
    m.source.clusterId = uuidToBase64(m.state.clusterId!)
    m.whilePaused(() => m.topic("orders.old"))
    assert.throws(() => m.apply({}, { replacement: m.source.clusterId }), /^source\.bootstrap: .*cannot mirror itself/)
    m.untilStatus(/but the source of mirror old is cluster old-kafka/)
    assert.isUndefined(m.endOf("orders.old"))
  })

  it("fail a promotion and its dry run if the only one is not copied", () => {
    const { m } = withOrders(0)
    m.apply({ topics: { include: ["*"], rename: { orders: "__consumer_offsets" } } })
    m.whilePaused(() => m.ask("restart", { topicIds: m.ask("topics").map(({ topicId }) => topicId) }))
    for (const dryRun of [true, false]) assertEnds(promote(m, { dryRun }), 1, /refused:\n +topic __consumer_offsets: /)
  })

  it("fail `apply` if none can be copied, and `verify` if one is not copied", () => {
    const m = new ScriptedMirror()
    const orders = m.topic("orders")[0]!
    m.topic("logs")
    const rename = { logs: "__consumer_offsets" }
    const { preview, applied } = m.apply({ topics: { include: ["logs"], rename } })
    assert.match(preview.problems[0]!.message, /none of the matched topics can be copied/)
    assert.isUndefined(applied)
    orders.append({ timestampMs: 0, records: Array.from({ length: 10 }, () => ({ key: null, value: null })) })
    m.apply({ topics: { include: ["*"], rename } })
    assertEnds(check(m), 1, /problems:/)
    m.until("it is copied", () => m.endOf("orders") === 10)
    orders.deleteBefore(4)
    assertEnds(
      verify(m),
      1,
      /__consumer_offsets: not copied \(.*\norders: equal \(6 records.*\n1 matched topic not copied/
    )
  })
})
