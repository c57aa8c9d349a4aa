/**
 * Goal: every copy has one repairer and known sources, pauses grow and end, and only a sure orphan is called one.
 * Method: plain values; there is no I/O.
 */
import { assert, describe, it } from "vitest"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type CopyPlace, sourcesOf } from "#replication/copies/copy-engine.ts"
import { Backlog } from "#replication/copies/repair/backlog.ts"
import { Pauses } from "#replication/copies/pauses.ts"
import { addressOf, restAfterScan } from "#replication/copies/repair/repairer.ts"
import { isOrphan } from "#replication/copies/repair/orphans.ts"
import { repairersOf, shareOf } from "#replication/copies/owners.ts"
import { ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { agentIn } from "../../quorum/quorum-world.ts"

const agent = (name: string, region: string, nodeId: number): AgentRecord => ({
  ...agentIn(region, nodeId),
  name,
  session: nodeId.toString(16).padStart(32, "a")
})
const bucket = (name: string, region: string, zone = region): Bucket => ({ name, region, zone, store: {} as never })
const set = (name: string, buckets: ReadonlyArray<string>) =>
  [name, { name, buckets, writes: 2, failureDomain: "region" as const }] as const

const PLACE: CopyPlace = {
  region: "r1",
  zone: "r1a",
  readPreference: ["r3", "r2"],
  buckets: [
    bucket("b1", "r1", "r1b"),
    bucket("b1a", "r1", "r1a"),
    bucket("b2", "r2"),
    bucket("b3", "r3"),
    bucket("b4", "r4")
  ],
  bucketSets: new Map([set("quorum", ["b1", "b1a", "b2", "b3"]), set("far", ["b4", "b3"])])
}
const AGENTS = [agent("a", "r1", 1), agent("b", "r1", 2), agent("c", "r2", 3), agent("d", "r3", 4), agent("e", "r3", 5)]
const id = (number: number): string => number.toString(16).padStart(32, "0")
const rowOf = (number: number, target: string, bucketSet = "quorum") => ({
  segmentId: id(number),
  objectKey: segmentKey({ segmentId: id(number), createdAtMs: 1_000 + number, bucketSet }),
  bucket: target
})

describe("the agent that repairs", () => {
  it("is an agent of the bucket's own region, and one only, whatever order the list has", () => {
    const repairers = repairersOf(PLACE.buckets[3]!, PLACE, AGENTS)
    assert.deepStrictEqual(
      repairers.map(({ name }) => name),
      ["d", "e"]
    )
    const shares = new Map<string, number>()
    for (let number = 0; number < 1_000; number++) {
      const owners = repairers.filter((agent) => isOwner(agent, repairers, id(number)))
      assert.strictEqual(owners.length, 1)
      assert.isTrue(isOwner(owners[0]!, repairers.toReversed(), id(number)))
      shares.set(owners[0]!.name, (shares.get(owners[0]!.name) ?? 0) + 1)
    }
    for (const share of shares.values()) assert.isAtLeast(share, 400)
    assert.strictEqual(shares.size, 2)
  })

  it("moves only the share of an agent that leaves", () => {
    for (let number = 0; number < 200; number++) {
      const before = AGENTS.find((agent) => isOwner(agent, AGENTS, id(number)))!
      const left = AGENTS.filter(({ name }) => name !== "c")
      const after = left.find((agent) => isOwner(agent, left, id(number)))!
      if (before.name !== "c") assert.strictEqual(after.name, before.name)
    }
  })

  it("is an agent of the set's other regions where the bucket's has none, and any where those have none either", () => {
    assert.deepStrictEqual(
      repairersOf(PLACE.buckets[4]!, PLACE, AGENTS).map(({ name }) => name),
      ["d", "e"]
    )
    assert.deepStrictEqual(
      repairersOf(PLACE.buckets[4]!, PLACE, AGENTS.slice(0, 3)).map(({ name }) => name),
      ["a", "b", "c"]
    )
  })
})

describe("sources", () => {
  const names = (target: string, bucketSet?: string) =>
    sourcesOf(addressOf(rowOf(1, target, bucketSet))!, target, PLACE).map(({ name }) => name)

  it("are the other buckets of the segment's set, nearest first", () => {
    assert.deepStrictEqual(names("b2"), ["b1a", "b1", "b3"])
    assert.deepStrictEqual(names("b4", "far"), ["b3"])
  })

  it("are all others if the set is unknown", () => {
    assert.deepStrictEqual(names("b3", "gone"), ["b1a", "b1", "b2", "b4"])
  })

  it("are not looked for where the key is another segment's", () => {
    assert.isUndefined(addressOf({ ...rowOf(1, "b1"), segmentId: id(2) }))
    assert.isUndefined(addressOf({ ...rowOf(1, "b1"), objectKey: "x" }))
  })
})

describe("an orphan", () => {
  const sure = { createdAtMs: 5, forgottenMs: 5, isRemembered: false, isReferred: false, isAllResident: true }

  it("is a segment that can no longer be committed and that surely nothing refers to", () => {
    assert.isTrue(isOrphan(sure))
    assert.isFalse(isOrphan({ ...sure, createdAtMs: 6 }))
    assert.isFalse(isOrphan({ ...sure, isRemembered: true }))
    assert.isFalse(isOrphan({ ...sure, isReferred: true }))
    assert.isFalse(isOrphan({ ...sure, isAllResident: false }))
  })
})

describe("pauses", () => {
  it("double up to the longest, and begin anew after a success", () => {
    const pauses = new Pauses({ firstMs: 10, maxMs: 30 }, 2)
    pauses.failed("a", 0)
    pauses.failed("a", 5)
    assert.deepStrictEqual([pauses.isPaused("a", 9), pauses.isPaused("a", 10)], [true, false])
    pauses.failed("a", 10)
    assert.deepStrictEqual([pauses.isPaused("a", 29), pauses.isPaused("a", 30)], [true, false])
    pauses.failed("a", 30)
    assert.deepStrictEqual([pauses.isPaused("a", 59), pauses.isPaused("a", 60)], [true, false])
    pauses.ended("a")
    pauses.failed("a", 60)
    assert.isFalse(pauses.isPaused("a", 70))
  })

  it("are known of so many names, the oldest is forgotten", () => {
    const pauses = new Pauses({ firstMs: 10, maxMs: 30 }, 2)
    for (const name of ["a", "b", "c"]) pauses.failed(name, 0)
    assert.deepStrictEqual(
      ["a", "b", "c"].map((name) => pauses.isPaused(name, 1)),
      [false, true, true]
    )
  })
})

describe("scans of the rows", () => {
  it("take a small part of the time where nothing can be done", () => {
    assert.strictEqual(restAfterScan(0, false), 5_000)
    assert.strictEqual(restAfterScan(2_000, false), 20_000)
    assert.strictEqual(restAfterScan(100_000, false), 60_000)
    assert.strictEqual(restAfterScan(100_000, true), 5_000)
  })
})

describe("a backlog", () => {
  it("is logged once when it begins, and once when no row was seen for a while", () => {
    const backlog = new Backlog()
    backlog.startScan()
    assert.isTrue(backlog.saw([rowOf(1, "b1"), rowOf(2, "b1")], 0))
    backlog.repaired(100)
    backlog.forgotten(1)
    backlog.finishScan()
    assert.deepStrictEqual([backlog.rows, backlog.oldestMs], [1, 1_001])
    assert.isUndefined(backlog.takeDone(100_000))
    backlog.startScan()
    assert.isFalse(backlog.saw([rowOf(2, "b1")], 100_000))
    backlog.repaired(undefined)
    backlog.forgotten(1)
    backlog.finishScan()
    assert.deepStrictEqual([backlog.rows, backlog.oldestMs], [0, undefined])
    assert.isUndefined(backlog.takeDone(129_999))
    assert.deepStrictEqual(backlog.takeDone(130_000), { copied: 1, found: 1, bytes: 100, tookMs: 100_000 })
    assert.isUndefined(backlog.takeDone(200_000))
  })
})

describe("the shares of the repairers", () => {
  const upgraded = AGENTS.map((each) => ({
    ...each,
    session: sessionWith(each.session, { roles: ROLES, memoryBytes: 2 ** 30 })
  }))

  it("are adjacent ranges that cover all segment ids", () => {
    const shares = upgraded.map((self) => shareOf(self, upgraded)!)
    const starts = shares.map(({ firstId }) => BigInt(`0x${firstId}`))
    const ends = shares.map(({ lastId }) => BigInt(`0x${lastId}`) + 1n)
    assert.deepStrictEqual([...starts, 2n ** 128n], [0n, ...ends])
    for (const share of shares) {
      for (const edge of [share.firstId, share.lastId]) {
        assert.deepStrictEqual(
          shares.filter(({ includes }) => includes(edge)),
          [share]
        )
      }
    }
  })
})
