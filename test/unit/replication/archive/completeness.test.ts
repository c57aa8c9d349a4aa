/**
 * Goal: an archive is called complete when the last sequencer has outlived the database, and never while a commit may be
 * missing.
 * Method: agents with real sequencers run in the world of archive-world.ts. The tests then read the buckets.
 */
import { readFileSync } from "node:fs"
import { Context, Effect, Exit, Layer, Scope } from "effect"
import { assert, describe, it } from "vitest"
import { CommitLog } from "#core/log/commit-log.ts"
import { type Command } from "#core/log/format/command.ts"
import { LogPeers } from "#core/log/log-peers.ts"
import * as SequencedLog from "#core/log/sequenced-log.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { declaredMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { Membership } from "#regions/membership.ts"
import * as Archiver from "#replication/archive/archiver.ts"
import { markClosed } from "#replication/archive/close-marks.ts"
import { findCompleteness } from "#replication/archive/completeness.ts"
import * as EpochMarkers from "#replication/archive/epoch-markers.ts"
import * as FinalStatement from "#replication/archive/final-statement.ts"
import { prefixOf } from "#replication/archive/layout.ts"
import { openArchive } from "#replication/archive/open-archive.ts"
import { openView } from "#replication/archive/view.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { type Fault, make as makeFaulty } from "../../../fakes/faulty-metadata-store.ts"
import { FaultPlan, make as makeFaultyBucket } from "../../../fakes/faulty-object-store.ts"
import { unpublishedMetrics } from "../../../fakes/stand-in-layers.ts"
import { createTopicOf } from "../../log/log-builders.ts"
import { MemoryPeers } from "../../log/memory-peers.ts"
import { ArchiveWorld, BASE_MS, GRACE_MS, PAGE_RUNS } from "./archive-world.ts"

const ALL = ["b1", "b2", "b3"]
const COMMAND: Command = { kind: "allocate-producer-ids" }
const DOWN: Fault = { kind: "fail-before", reason: "Unavailable", outcome: "indefinite" }
const NOT_STOPPED = "the last sequencer is still running, or did not stop in order"
const LATER = "a later sequencer has run, whose rows are not archived"

class Cluster extends ArchiveWorld {
  readonly peers = new MemoryPeers("b1")
  #count = 0

  constructor(options?: ConstructorParameters<typeof ArchiveWorld>[0]) {
    super(options)
    for (const bucket of ALL) this.identify(bucket, 0)
  }

  identify(bucket: string, emptySinceMs: number): void {
    this.set(CLUSTER_KEY, encodeIdentity({ clusterId: this.state.clusterId!, id: "", emptySinceMs }), [bucket])
  }

  /** An agent with `peers` of its own is cut off from the others. */
  join(peers = this.peers) {
    const [process, scope, nodeId] = [this.spawn(), Scope.makeUnsafe(), ++this.#count]
    const self = { name: `agent-${nodeId}`, session: process.entropy.uuid(), nodeId, region: "b1" }
    const entered = peers.enter(self)
    const database: { all?: Fault | undefined; append?: Fault | undefined } = {}
    const store = makeFaulty(
      this.log.store,
      ({ operation }) => (operation === "append" && database.append) || database.all
    )
    const bucketFaults = new FaultPlan()
    const options = {
      ...this.cluster,
      buckets: this.cluster.buckets.map((each) => ({ ...each, store: makeFaultyBucket(each.store, bucketFaults) })),
      zone: "b1",
      readPreference: [],
      incarnationOf: () => undefined,
      bucketSets: new ActiveBucketSets(this.cluster.declared),
      times: { freeDelayMs: 1e9, baseIntervalMs: BASE_MS, graceMs: GRACE_MS }
    }
    const layer = Archiver.layer(options).pipe(
      Layer.provideMerge(SequencedLog.layer({ formatUpgradeDelayMs: 1e9, indexFlusher: { pageRuns: PAGE_RUNS } })),
      Layer.provide([EpochMarkers.layer(options), FinalStatement.layer(options)]),
      Layer.provideMerge(FollowedLog.layer({ shard: 0 })),
      Layer.provide([Layer.succeed(MetadataStore, store), Layer.succeed(Entropy, process.entropy)]),
      Layer.provide([Layer.succeed(Membership, { self, agents: () => [] }), Layer.succeed(LogPeers, entered.peers)]),
      Layer.provide(unpublishedMetrics)
    )
    const context = this.run(Layer.buildWithScope(layer, scope), process)
    entered.open(Context.get(context, SequencedLog.LogServer))
    const { submit, state } = Context.get(context, CommitLog)
    return {
      state,
      tail: Context.get(context, FollowedLog.FollowedLog).tail,
      database,
      bucketFaults,
      view: Context.get(context, SequencedLog.SequencerView),
      status: Context.get(context, Archiver.ArchiveStatus),
      commit: (command = COMMAND): boolean => this.run(Effect.isSuccess(submit(command)), process),
      send: (command = COMMAND): void => void (process.fork(Effect.ignore(submit(command))), this.pass(50)),
      kill: (): void => void (process.kill(), peers.set(self.name, "gone")),
      stop: (): void => void (this.run(Scope.close(scope, Exit.void), process), peers.set(self.name, "gone"))
    }
  }

  /** Starts the first sequencer. Its second commit is too recent to be archived. */
  lead() {
    const agent = this.join()
    this.pass(5_000)
    assert.isTrue(agent.commit() && agent.commit())
    return agent
  }

  /** Returns the last row of a complete rebuild, or why the rebuild would be incomplete. */
  verdict(): number | string {
    const archive = this.run(openArchive(this.access()))!
    const { state } = this.run(openView(archive, { scratch: this.newDatabase(), pageRuns: PAGE_RUNS }))
    const found = this.run(findCompleteness(archive, state))
    if (found.kind === "incomplete") return found.why
    assert.equal(found.rowsInFlight[0]?.prevNonce ?? state.nonce, state.nonce)
    return state.seq + found.rowsInFlight.length
  }
}

describe("a sequencer that stops after the database", () => {
  it.each<[string, Fault | undefined]>([
    ["is down", DOWN],
    ["hangs", { kind: "hang-before" }],
    ["is empty", undefined]
  ])("proves that the archive is complete if the database %s", (_, fault) => {
    const w = new Cluster()
    const agent = w.lead()
    agent.database.all = fault
    w.log.dropDatabase()
    w.pass(3_000)
    assert.equal(w.verdict(), NOT_STOPPED)
    agent.stop()
    assert.isAtLeast(w.verdict() as number, agent.state.seq)
  })

  it("includes a row in flight, which another agent has read from the database", () => {
    const w = new Cluster()
    const agent = w.lead()
    Object.assign(agent.database, { all: DOWN, append: { kind: "hang-after" } })
    agent.send()
    const { seq } = w.stateOf()
    assert.equal(seq, agent.state.seq + 1)
    agent.stop()
    assert.equal(w.verdict(), seq)
  })

  it.each([0, 1, 2])("lets a rebuild commit that row once, also if it is killed before append %i", (appends) => {
    const w = new Cluster()
    const agent = w.lead()
    Object.assign(agent.database, { all: DOWN, append: { kind: "hang-after" } })
    agent.send(createTopicOf("in-flight", 2))
    agent.stop()
    w.crash()
    const [process, options] = [w.spawn(), { command: "rebuild", acceptGaps: false } as const]
    const kill = (call: string) => (call === "append" && appends-- === 0 ? (process.kill(), Effect.never) : Effect.void)
    assert.equal(w.watched(options, kill, process), "KILLED")
    assert.match(w.rebuild(options), /^complete: [^]*^agents can start now/m)
    assert.isDefined(w.stateOf().topicByName("in-flight"))
  })

  it("includes a row in flight after its log has ended", () => {
    const w = new Cluster()
    const agent = w.lead()
    Object.assign(agent.database, { all: DOWN, append: { kind: "hang-after" } })
    agent.send()
    w.log.dropDatabase()
    agent.database.all = undefined
    w.run(Effect.ignore(agent.tail.ownBarrier))
    assert.equal(agent.tail.ended?.reason, "LogStopped")
    agent.stop()
    assert.equal(w.verdict(), agent.state.seq + 1)
  })

  it("leaves out a row whose command was reported as failed", () => {
    const w = new Cluster()
    const agent = w.lead()
    agent.database.append = { kind: "fail-before", reason: "Misconfigured", outcome: "definite" }
    assert.isFalse(agent.commit())
    agent.stop()
    assert.equal(w.verdict(), agent.state.seq)
  })

  it("includes the applied rows that it could not add to the log objects", () => {
    const w = new Cluster()
    const agent = w.lead()
    agent.bucketFaults.add({ fault: { kind: "bucket-vanished" }, operation: "list" })
    agent.bucketFaults.add({ fault: { kind: "bucket-vanished" }, keyPrefix: prefixOf(1, "log") })
    assert.isTrue(agent.commit())
    const logObjects = w.keys("/log/")
    agent.stop()
    assert.deepEqual(w.keys("/log/"), logObjects)
    assert.equal(w.verdict(), agent.state.seq)
  })

  it("is not enough if archived rows are missing", () => {
    const w = new Cluster()
    const agent = w.lead()
    agent.stop()
    w.set(w.keys("/log/").at(-1)!, undefined)
    assert.equal(w.verdict(), `the last sequencer had rows up to ${agent.state.seq}`)
  })

  it("proves nothing at format level 6, and writes no new kind of object", () => {
    const w = new Cluster({ formatLevel: 6 })
    w.lead().stop()
    assert.match(w.verdict() as string, /format level was below 7/)
    assert.isEmpty([...w.keys("/final/"), ...w.keys("/epochs/")])
  })

  it("does not encrypt the rows of a former user with an exposed key", () => {
    const peerSecrets = ["secret"]
    const w = new Cluster({ members: ["b1"], peerSecrets })
    const agent = w.lead()
    agent.bucketFaults.add({ fault: { kind: "bucket-vanished" }, keyPrefix: prefixOf(1, "log") })
    agent.bucketFaults.add({ fault: { kind: "bucket-vanished" }, keyPrefix: prefixOf(2, "bases") })
    const change = (before?: string, after?: string) =>
      agent.commit({ kind: "change-security", table: "credentials", changes: [{ key: "ann", before, after }] })
    assert.isTrue(change(undefined, "verifier") && change("verifier", undefined))
    peerSecrets.pop()
    agent.commit()
    w.pass(1_000)
    assert.isTrue(agent.state.archive.isExposed)
    agent.stop()
    assert.isEmpty(w.keys("/final/"))
  })

  it("proves nothing while the members of the quorum are changing", () => {
    const w = new Cluster()
    const agent = w.lead()
    Object.assign(agent.database, { all: DOWN, append: { kind: "hang-after" } })
    agent.send(listMembers(w))
    agent.stop()
    assert.match(w.verdict() as string, /during a change of the write quorum/)
  })

  it("includes a change of the regions that leaves the members as they are", () => {
    const w = new Cluster()
    const agent = w.lead()
    Object.assign(agent.database, { all: DOWN, append: { kind: "hang-after" } })
    agent.send({ kind: "configure", resource: REGIONS_RESOURCE, before: [], after: [["drained", "b2"]] })
    agent.stop()
    assert.isAbove(w.verdict() as number, agent.state.seq)
  })
})

it("reads a stored statement and marker of format level 7", () => {
  const file = new URL("../../../goldens/format-7/final-statement.json", import.meta.url)
  const { lastSeq, buckets } = JSON.parse(readFileSync(file, "utf8"))
  const w = new Cluster()
  for (const bucket of ALL)
    for (const [key, text] of Object.entries<string>(buckets[bucket])) w.set(key, Buffer.from(text, "base64"), [bucket])
  assert.equal(w.verdict(), lastSeq)
  const [marker] = w.keys("/epochs/")
  w.set(marker!.replace(/-0(\d{14}-)/, "-1$1"), Buffer.of(1), ["b2"])
  assert.equal(w.verdict(), LATER)
})

const listMembers = (w: Cluster): Command => {
  const after = withBucketMembers(new Map(), declaredMembers(w.cluster.declared))
  return { kind: "configure", resource: REGIONS_RESOURCE, before: [], after: [...after] }
}

describe("a successor", () => {
  /** The successor reaches only b3, commits, and dies with the database. The first sequencer never learns of it. */
  const deposed = () => {
    const w = new Cluster()
    const first = w.lead()
    assert.isTrue(first.commit(listMembers(w)))
    first.database.all = DOWN
    const restore = w.cut("b1", "b2")
    const second = w.join(new MemoryPeers("b1"))
    w.pass(5_000)
    assert.isTrue(second.commit(), "one bucket is enough for a takeover")
    second.kill()
    restore()
    first.stop()
    assert.lengthOf(w.keys("/final/"), 1)
    return w
  }

  it("that dies with the database makes the statement of a deposed sequencer void", () => {
    assert.equal(deposed().verdict(), LATER)
  })

  it("that has not noticed a clean stop makes the close mark void", () => {
    const w = deposed()
    const archive = w.run(openArchive(w.access()))!
    const { state } = w.run(openView(archive, { scratch: w.newDatabase(), pageRuns: PAGE_RUNS }))
    w.run(markClosed({ ...archive, store: w.newDatabase() }, { seq: state.seq, closedAtMs: state.timeMs }))
    assert.equal(w.verdict(), LATER)
    w.set(w.keys("/epochs/", "b3").toSorted().at(-1)!, undefined)
    assert.equal(w.verdict(), state.seq)
  })

  it("may be hidden by a bucket that is unavailable, or that the topology file omits", () => {
    const w = deposed()
    w.cut("b3")
    assert.equal(w.verdict(), "bucket b3 is not available, and may show a later sequencer")
    w.cluster = w.clusterOf(["b1", "b2"])
    assert.equal(w.verdict(), "bucket b3 is not available, and may show a later sequencer")
  })

  it("may be hidden by a bucket that was recreated, unless that was long before", () => {
    const w = deposed()
    w.setAll({ b3: new Map() })
    assert.match(w.verdict() as string, /^bucket b3 was emptied or replaced/)
    w.identify("b3", w.log.backup.nowMs)
    assert.match(w.verdict() as string, /^bucket b3 was emptied or replaced/)
    w.identify("b3", 1)
    assert.isNumber(w.verdict())
  })

  it("that stops after a handover completes the proof", () => {
    const w = new Cluster()
    const [first, second] = [w.lead(), w.join()]
    w.pass(1_000)
    first.stop()
    assert.isTrue(second.commit())
    assert.equal(w.verdict(), NOT_STOPPED)
    second.database.all = DOWN
    second.stop()
    assert.isAtLeast(w.verdict() as number, second.state.seq)
  })

  it("that dies before it has marked its epoch has added nothing", () => {
    const w = new Cluster()
    const [first, second] = [w.lead(), w.join()]
    second.bucketFaults.add({ fault: { kind: "hang", when: "before" } })
    w.pass(1_000)
    w.run(first.view.handOver)
    second.send()
    second.kill()
    first.database.all = DOWN
    first.stop()
    assert.equal(first.state.holder?.name, "agent-2")
    assert.equal(w.verdict(), w.stateOf().seq)
  })

  it.each(["bucket-vanished", "hang"] as const)("that reaches no bucket is replaced (%s)", (kind) => {
    const w = new Cluster()
    const [first, second] = [w.lead(), w.join()]
    second.bucketFaults.add({ fault: { kind, when: "before" } })
    first.kill()
    w.pass(12_000)
    assert.equal(second.state.holder?.name, "agent-2")
    assert.isFalse(second.view.isActing())
    assert.match(second.status.markerFailure()!, /could not write .* to any bucket/)
    const third = w.join()
    w.pass(5_000)
    assert.isTrue(third.view.isActing())
    assert.isTrue(second.commit())
    assert.isUndefined(second.status.markerFailure())
  })

  it("deletes the statement, and a marker only in a bucket that has a later one", () => {
    const w = new Cluster()
    w.lead().stop()
    const second = w.join()
    w.pass(5_000)
    second.stop()
    const [marker] = w.keys("/epochs/").slice(-1)
    const restore = w.cut("b3")
    w.join()
    w.pass(15_000)
    restore()
    w.pass(3 * BASE_MS)
    assert.isEmpty(w.keys("/final/"))
    assert.lengthOf(w.keys("/epochs/"), 1)
    assert.notEqual(w.keys("/epochs/")[0], marker)
    assert.deepEqual(w.keys("/epochs/", "b3"), [marker])
  })
})
