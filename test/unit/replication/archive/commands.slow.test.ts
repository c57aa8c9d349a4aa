/**
 * Goal: `metadata rebuild` and `recover` bring any database to the end of the archive or refuse it, and leave one
 * history. `check --archive` finds differences. Method: the real commands and archiver (archive-world.ts).
 */
import { Effect } from "effect"
import { afterEach, assert, beforeEach, describe, it } from "vitest"
import { decorated } from "#backends/metadata/store-calls.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { openLoss } from "#core/log/tail/log-history.ts"
import { withBucketMembers } from "#regions/bucket-members.ts"
import { claimKeyOf, prefixOf } from "#replication/archive/layout.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { proveArchive } from "../../../../bin/commands/metadata/archive-proof.ts"
import { agentOf } from "../../../contract/metadata-store/rows.ts"
import { changeLimits } from "../../../support/limits.ts"
import { commitOf, createTopicOf, genesisAt, idOf, NOW_MS, TOPIC } from "../../log/log-builders.ts"
import { appendEffects } from "../../log/upkeep/index-flusher-harness.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, BASE_MS, GRACE_MS, JUNK, SMALL_PARTS, STARTS } from "./archive-world.ts"

let restoreLimits: () => void
beforeEach(() => void (restoreLimits = changeLimits(SMALL_PARTS)))
afterEach(() => restoreLimits())

/** The base has the records a to c in index pages. The rows after it have d, e and the topic "later". */
const start = () => {
  const w = new ArchiveWorld()
  w.write("a", "b", "c")
  w.flushIndex()
  w.run(w.log.store.register(agentOf("east-1", 1), 0))
  const agent = w.start()
  const restoreBackup = w.log.snapshot()
  w.write("d", "e")
  w.flushIndex()
  w.submit(createTopicOf("later", 2))
  w.pass(2_000)
  return { w, agent, restoreBackup }
}

const ALL = { values: "a b c d e", topics: ["later", "orders"], agents: ["east-1"], isBlocked: false }

const outcomeOf = (w: ArchiveWorld) => ({
  values: w.values(),
  topics: [...w.stateOf().topics()].map(({ name }) => name).sort(),
  agents: w.run(w.log.store.knownAgents()).map(({ name }) => name),
  isBlocked: w.run(w.log.areAgentsBlocked)
})

const membersOf = (states: Record<string, string>) => {
  const members = Object.entries(states).map(([name, state]) => [
    name,
    { state, sinceMs: 0, sets: ["quorum"], region: name, zone: name }
  ])
  const after = [...withBucketMembers(new Map(), new Map(members))]
  return { kind: "configure", resource: REGIONS_RESOURCE, before: [], after }
}

const REBUILD = { command: "rebuild" } as const

describe("rebuild", () => {
  it("changes nothing in a dry run, and then adds the segments after the end of the archive", () => {
    const { w } = start()
    w.run(w.log.write([produced("f")]))
    w.crash()
    w.assertChangesNothing({ ...REBUILD, accept: false }, /^restored: 1 record\b/m)
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(outcomeOf(w), { ...ALL, values: "a b c d e f" })
  })

  it.each(["/parts/", "/log/", "/bases/"])(
    "names each object in %s without a valid copy, and changes nothing",
    (folder) => {
      const { w } = start()
      w.crash()
      const objects = [...w.objects("b1")].filter(([key]) => key.includes(folder))
      assert.isNotEmpty(objects)
      for (const [key, bytes] of objects) {
        w.set(key, JUNK)
        w.assertChangesNothing({ ...REBUILD, acceptGaps: false }, new RegExp(`gap: .*${key}[^]*exit code 1`))
        w.set(key, bytes, ["b3"])
      }
      assert.include(w.rebuild(), STARTS)
      assert.deepEqual(outcomeOf(w), ALL)
    }
  )

  it("does not mistake an archive whose bases are deleted for none", () => {
    const { w } = start()
    w.crash()
    for (const key of w.keys("/bases/")) w.set(key, undefined)
    w.assertChangesNothing(REBUILD, /FAILED: .*a base in .*--without-archive/)
  })

  it("gives up the changes after missing rows only with --accept-gaps, and finds their records", () => {
    const { w } = start()
    w.crash()
    w.set(w.keys("/log/")[1], undefined)
    w.assertChangesNothing({ ...REBUILD, acceptGaps: false }, /^incomplete .*archived rows (\d+) to \1\b[^]*FAILED/m)
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(outcomeOf(w), { ...ALL, topics: ["orders"] })
  })

  it("names the newest log object if its only copy is damaged", () => {
    const { w } = start()
    w.crash()
    const key = w.keys("/log/").at(-1)!
    w.set(key, undefined)
    w.set(key, JUNK, ["b1"])
    assert.match(w.rebuild(), new RegExp(`can be missing: the rows in ${key}[^]*${STARTS}`))
  })

  it("refuses a database that has a log or running agents", () => {
    const { w, agent, restoreBackup } = start()
    w.assertChangesNothing(REBUILD, /FAILED: .*not empty/)
    agent.process.kill()
    restoreBackup()
    w.run(w.log.store.register(agentOf("east-1", 2), 60_000))
    w.assertChangesNothing({}, /FAILED: stop these agents.*exit code 2/)
  })

  it("refuses the database of another cluster, unless that has no topic", () => {
    const { w } = start()
    w.crash()
    const state = createLogState(0)
    const genesis = genesisAt().map((effect) =>
      "clusterId" in effect ? { ...effect, clusterId: idOf("cluster", 2) } : effect
    )
    w.run(appendEffects(w.log.store, state, genesis))
    const restoreEarlyStart = w.log.snapshot()
    w.run(appendEffects(w.log.store, state, decide(state, [createTopicOf("foreign")], { nowMs: NOW_MS }).effects))
    for (const command of ["rebuild", "recover"] as const)
      w.assertChangesNothing({ command }, /FAILED: the database belongs to cluster .*exit code 2/)
    restoreEarlyStart()
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(outcomeOf(w), ALL)
  })

  it.each(["clear", "load", "append"])("is what agents advise if it was interrupted at a call of %s", (last) => {
    const { w } = start()
    w.crash()
    const process = w.spawn()
    w.watched(REBUILD, (call) => (call === last ? (process.kill(), Effect.never) : Effect.void), process)
    assert.throws(() => w.start(), /has not finished.*meridian metadata rebuild/)
    assert.include(w.rebuild(), STARTS)
    w.run(openLoss(w.log.store, 0))
    assert.throws(() => w.start(), /meridian metadata recover/)
  })

  it("continues an interrupted load, which no recovery mistakes for a backup", () => {
    const { w } = start()
    w.crash()
    const [process, calls] = [w.spawn(), new Array<string>()]
    w.watched(REBUILD, (call) => (call === "load" ? (process.kill(), Effect.never) : Effect.void), process)
    w.assertChangesNothing({ withoutArchive: true }, /FAILED: .*interrupted/)
    w.watched(REBUILD, (call) => Effect.sync(() => calls.push(call)))
    assert.notInclude(calls, "clear")
    assert.deepEqual(outcomeOf(w), ALL)
  })

  it.each([0, 120_000])(
    "aborts a transaction that has committed %d ms after the archive's end, and omits its offsets",
    (lagMs) => {
      const w = new ArchiveWorld()
      const { init, write, batch, stage, end, pack, readCommitted, committedOffset } = w.log
      const transact = (value: string, offset: number) =>
        w.run(Effect.all([write([batch(value, 0, 0), batch(value, 1, 0)]), stage(offset), end("committed"), pack()]))
      const { process } = w.start()
      w.run(init)
      transact("archived", 1)
      w.pass(2_000)
      process.kill()
      w.pass(lagMs)
      transact("recent", 2)
      w.crash()
      assert.include(w.rebuild(), STARTS)
      assert.deepEqual([w.run(readCommitted()), w.run(committedOffset)], [["archived", "archived"], 1])
    }
  )
})

describe("without a region", () => {
  const withFourthRegion = (w: ArchiveWorld) => {
    const set = { name: "quorum", buckets: ["b1", "b2", "b3", "b4"], writes: 3, failureDomain: "region" }
    const buckets = [...w.cluster.buckets, { name: "b4", region: "b4", zone: "b4" }]
    return { buckets, bucketSets: new Map([["quorum", set]]) }
  }

  it("a recovery does not count an evacuated bucket that the topology file still lists", () => {
    const w = new ArchiveWorld()
    w.submit(membersOf({ b1: "counts", b2: "counts", b3: "counts", b4: "left" }))
    assert.include(w.recover({ declared: withFourthRegion(w), without: "b3" }), STARTS)
  })

  it("a recovery does not rely on the quorum of its backup if the archive shows a later one", () => {
    const w = new ArchiveWorld()
    const earlier = membersOf({ b1: "counts", b2: "counts", b3: "counts", b4: "left" })
    w.submit(earlier)
    w.start()
    const restoreBackup = w.log.snapshot()
    w.submit({ ...membersOf({ b1: "counts", b2: "counts", b3: "counts", b4: "counts" }), before: earlier.after })
    w.pass(2_000)
    w.crash()
    restoreBackup()
    w.assertChangesNothing({ declared: withFourthRegion(w), without: "b3" }, /the quorum has changed/)
  })
})

describe("after a rebuild", () => {
  it("the agents of the old database have stopped, their last rows are included, and none starts again", () => {
    const { w, agent } = start()
    const existing = w.newDatabase()
    const lastChange = Effect.andThen(w.log.submit(createTopicOf("last", 3)), agent.tail.ownBarrier)
    agent.process.fork(Effect.delay(lastChange, 500))
    assert.include(w.rebuild({ existing }), STARTS)
    assert.equal(agent.tail.ended?.reason, "LogStopped")
    assert.isDefined(w.stateOf(existing).topicByName("last"))
    w.cut("b1", "b2", "b3")
    assert.throws(() => w.start(), /later database/)
  })

  it("no change is lost that the old agents have archived meanwhile, and only in a base", () => {
    const { w } = start()
    const earlier = w.allObjects()
    w.submit(createTopicOf("last", 3))
    w.pass(BASE_MS)
    const added = [...w.objects("b1")].filter(([key]) => !earlier.b1.has(key) && !key.includes("/log/"))
    w.crash()
    w.setAll(earlier)
    const addBase = () =>
      Effect.forEach(added.splice(0), ([key, bytes]) =>
        Effect.forEach(w.log.buckets, ({ store }) => Effect.orDie(store.put(key, [bytes])))
      )
    assert.match(w.watched(REBUILD, addBase), /FAILED: .*archived more rows meanwhile/)
    assert.include(w.rebuild(), STARTS)
    assert.isDefined(w.stateOf().topicByName("last"))
  })

  it("the old agents have stopped even if the command was killed while it waited for them", () => {
    const { w, agent } = start()
    const [existing, killed] = [w.newDatabase(), w.spawn()]
    killed.fork(w.command({ command: "rebuild", existing }))
    w.pass(1_000)
    killed.kill()
    assert.isUndefined(agent.tail.ended)
    assert.include(w.rebuild({ existing }), STARTS)
    assert.equal(agent.tail.ended?.reason, "LogStopped")
  })

  it("no agent starts with a database from before it", () => {
    const { w, agent } = start()
    agent.stop()
    w.rebuild({ existing: w.newDatabase() })
    assert.throws(() => w.start(), /later database/)
    assert.match(w.recover({ accept: false }), /FAILED: .*correct metadata.url/)
  })

  it("a second one uses only the new history, whatever a paused sequencer adds to the old one", () => {
    const { w } = start()
    const [key, bytes] = [...w.objects("b1")].findLast(([each]) => each.includes("/log/"))!
    w.crash()
    w.set(key, undefined)
    w.rebuild()
    w.start()
    w.write("f")
    w.set(key, bytes)
    w.crash()
    assert.include(w.rebuild(), "of timeline 2")
    assert.deepEqual(outcomeOf(w), { ...ALL, values: "a b c d e f", topics: ["orders"] })
  })

  it("a slower one that has started earlier refuses to continue", () => {
    const { w } = start()
    w.crash()
    const create = Effect.delay(Effect.succeed(w.newDatabase()), 60_000)
    w.spawn().fork(Effect.delay(w.command(REBUILD), 1_000))
    assert.match(w.rebuild({ existing: undefined, create }), /FAILED: .*another recovery/)
    assert.isUndefined(w.start().tail.ended)
  })

  it("only one of two that overlap reports success", () => {
    const { w } = start()
    w.crash()
    const outputs: Array<string> = []
    const later = w.command({ ...REBUILD, existing: w.newDatabase() })
    w.spawn().fork(Effect.map(Effect.delay(later, 1_000), (output) => outputs.push(output)))
    outputs.push(w.rebuild())
    w.pass(archiveLimits.claimWaitMs)
    assert.deepEqual(
      outputs.map((output) => output.includes(STARTS)),
      [false, true]
    )
  })

  it("the loser of two simultaneous claims reports its competitor, and no unavailable bucket", () => {
    const { w } = start()
    w.crash()
    const commands = [w.log.store, w.newDatabase()].map((existing) => w.command({ ...REBUILD, existing }))
    for (const faults of Object.values(w.faults))
      faults.add({ operation: "put", keyPrefix: claimKeyOf(2), fault: { kind: "delay", ms: 500 } })
    const outputs = w.run(Effect.all(commands, { concurrency: 2 }))
    assert.match(
      outputs.find((output) => !output.includes(STARTS))!,
      /FAILED: another database has claimed timeline 2 in /
    )
  })

  it("a sequencer that was paused during it does not stop the recovered cluster", () => {
    const { w, agent } = start()
    agent.process.freeze()
    w.recover()
    w.pass(archiveLimits.claimCheckMs)
    agent.process.thaw()
    w.world.runUntil(w.world.nowMs + archiveLimits.claimCheckMs)
    assert.deepEqual(outcomeOf(w), ALL)
  })
})

describe("recover", () => {
  it("keeps a database that has all archived rows, and its later rows", () => {
    const { w, agent } = start()
    agent.process.kill()
    w.submit(createTopicOf("unarchived", 3))
    assert.include(w.recover(), STARTS)
    assert.deepEqual(outcomeOf(w), { ...ALL, topics: [...ALL.topics, "unarchived"] })
  })

  it("of a current copy stops the agents of the original, and loses none of their last rows", () => {
    const w = new ArchiveWorld()
    const [agent, existing] = [w.start(), w.newDatabase()]
    w.run(existing.load({ rows: w.run(w.log.store.read({ shard: 0, after: 0, limit: 100 })) }))
    const lastChange = Effect.andThen(w.log.submit(createTopicOf("last", 3)), agent.tail.ownBarrier)
    agent.process.fork(Effect.delay(lastChange, 500))
    assert.match(w.recover({ existing }), /FAILED: .*run the command again/)
    assert.equal(agent.tail.ended?.reason, "LogStopped")
    assert.include(w.recover({ existing }), STARTS)
    assert.isDefined(w.stateOf(existing).topicByName("last"))
  })

  const backups = {
    behind: () => {},
    outdated: (w: ArchiveWorld) => w.pass(BASE_MS + GRACE_MS),
    superseded: (w: ArchiveWorld) => (w.crash(), w.rebuild())
  }
  it.each(Object.keys(backups))("completes a backup that is %s, with which no agent starts", (standing) => {
    const { w, restoreBackup } = start()
    backups[standing](w)
    w.crash()
    restoreBackup()
    assert.throws(() => w.start(), /metadata recover/)
    restoreBackup()
    w.assertChangesNothing({ accept: false }, /nothing was changed/)
    const calls: Array<string> = []
    assert.include(
      w.watched({}, (call) => Effect.sync(() => calls.push(call))),
      STARTS
    )
    assert.equal(calls.includes("clear"), standing !== "behind")
    assert.deepEqual(outcomeOf(w), ALL)
  })

  it.each([1, 20])("refuses a database with %i other rows, unless the operator gives up the archive", (rows) => {
    const { w, restoreBackup } = start()
    w.crash()
    restoreBackup()
    const [state, holder] = [w.stateOf(), { name: "other", session: idOf("nonce", 1), region: "b1" }]
    for (let row = 0; row < rows; row++) w.run(appendEffects(w.log.store, state, [{ kind: "epoch-begun", holder }]))
    w.assertChangesNothing({}, /FAILED: .*other rows/)
    assert.include(w.recover({ withoutArchive: true }), STARTS)
    assert.deepEqual(outcomeOf(w), { ...ALL, topics: ["orders"] })
    assert.deepInclude(w.check(), { timeline: 2, differences: [] })
  })

  it("stops the running agents even if it does not know their key", () => {
    const w = new ArchiveWorld()
    const other = new ArchiveWorld().log.store
    const { tail } = w.start()
    assert.include(w.recover({ existing: other, withoutArchive: true }), STARTS)
    assert.equal(tail.ended?.reason, "LogStopped")
  })

  it("stops the running agents even if an interrupted recovery has left the next claim in one bucket", () => {
    const w = new ArchiveWorld()
    w.start().process.kill()
    const [{ tail }, existing] = [w.start(), w.newDatabase()]
    w.run(existing.load({ rows: w.run(w.log.store.read({ shard: 0, after: 0, limit: 100 })) }))
    w.set(claimKeyOf(2), JUNK, ["b1"])
    const options = { existing, withoutArchive: true, without: "b3" }
    assert.include(w.recover(options), STARTS)
    assert.equal(tail.ended?.reason, "LogStopped")
  })

  it("does not overlook the archived rows beyond a gap that the database covers", () => {
    const { w } = start()
    const restoreBackup = w.log.snapshot()
    w.grant("credentials", "ann")
    w.crash()
    restoreBackup()
    w.set(w.keys(prefixOf(1, "log"))[0], undefined)
    w.assertChangesNothing({ acceptGaps: false }, /^incomplete .*has a gap[^]*FAILED/m)
    assert.include(w.recover(), STARTS)
    assert.isTrue(w.stateOf().security.credentials.rows.has("ann"))
  })
})

describe("check --archive", () => {
  const place = { topicId: TOPIC, partition: 0 }

  it("starts again if the agents trim its base, but reports a part that is missing from a current base", () => {
    const { w } = start()
    const delaysMs = [BASE_MS + 2 * GRACE_MS]
    const store = decorated(w.log.store, (_, call) => Effect.suspend(() => Effect.delay(call, delaysMs.pop() ?? 0)))
    assert.isEmpty(w.run(proveArchive({ ...w.cluster, store })).differences)
    for (const key of w.keys("/parts/")) w.set(key, undefined)
    assert.throws(() => w.check(), /^no available bucket has a valid copy of .*parts/)
  })

  it("compares the pages and lists of the base and of the later rows", () => {
    const { pages, lists, differences } = start().w.check()
    assert.deepEqual({ pages, hasLists: lists > 0, differences }, { pages: 3, hasLists: true, differences: [] })
  })

  it("reports a page that differs", () => {
    const { w } = start()
    const page = w.run(w.log.store.findIndexPage({ ...place, query: { kind: "offset", offset: 4 } }))!
    w.run(w.log.store.cutIndexPages({ ...place, offset: page.baseOffset }))
    w.run(w.log.store.writeIndexPages([{ ...page, page: JUNK }]))
    assert.match(w.check().differences.join(), /^index page \S+ differs$/)
  })

  it("reports a segment that no rebuilt list has", () => {
    const { w } = start()
    const segment = { ...commitOf(99, []), createdAtMs: NOW_MS }
    const list = { shard: 0, bucketSet: segment.bucketSet, periodMs: periodOf(NOW_MS), throughSeq: 2 }
    w.run(w.log.store.writeSegmentLists([encodeSegmentList(list, [segment])]))
    assert.deepEqual(w.check().differences, [`segment ${segment.segmentId} is in no list`])
  })

  it("reports another log state, and an archive that has stopped", () => {
    const { w, agent, restoreBackup } = start()
    agent.process.kill()
    const { seq } = w.state
    w.write("f")
    assert.throws(() => w.check(), /stays at row/)
    restoreBackup()
    for (const state = w.stateOf(); state.seq < seq;) w.run(appendEffects(w.log.store, state, []))
    assert.include(w.check().differences, "the log states differ")
  })
})
