/**
 * Goal: access to one bucket is not enough to read the archive, to forge it or to disable it, and any two buckets can
 * rebuild the cluster. Method: the pure functions, and the real archiver and command (archive-world.ts).
 */
import { createHash } from "node:crypto"
import { assert, describe, it } from "vitest"
import { deriveAllSets } from "#regions/active-bucket-sets.ts"
import { declaredMembers } from "#regions/bucket-members.ts"
import { candidateKeysOf, custodyIn, keyObjectsOf } from "#replication/archive/key-shares.ts"
import { baseNameOf, claimKeyOf, linkKeyOf, logObjectNameOf, prefixOf } from "#replication/archive/layout.ts"
import { seal, unseal } from "#replication/archive/sealing.ts"
import { claimOf } from "#replication/archive/timelines.ts"
import { proveArchive } from "../../../../bin/commands/metadata/archive-proof.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { idOf } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, BASE_MS, GRACE_MS, JUNK, STARTS } from "./archive-world.ts"

const usersOf = (w: ArchiveWorld) => [...w.stateOf().security.credentials.rows.keys()]

it("a sealed object is valid only with its secret, under its key, and with every byte intact", () => {
  const [secret, content] = [Buffer.alloc(32, 7), Buffer.from("content")]
  const object = seal(secret, "key", content, idOf("nonce", 1))
  assert.deepEqual(unseal(secret, "key", object), content)
  assert.isUndefined(unseal(Buffer.alloc(32, 8), "key", object))
  assert.isUndefined(unseal(secret, "another key", object))
  for (let at = 0; at < object.length; at++) {
    assert.isUndefined(unseal(secret, "key", Buffer.from(object).fill(object[at]! ^ 1, at, at + 1)))
    assert.isUndefined(unseal(secret, "key", object.subarray(0, at)))
  }
  // The cipher's nonce is constant, so only the salt keeps two objects from having the same key stream.
  assert.notDeepEqual(seal(secret, "key", content, idOf("nonce", 2)).subarray(17), object.subarray(17))
})

it("two shares yield the key, also one with leading zeros, and one share does not", () => {
  const [custody, key] = [{ isShared: () => true, peerSecrets: () => [] }, Buffer.alloc(32, 9).fill(0, 0, 2)]
  const [a, b] = ["a", "b"].map((bucket) => ({ bucket, ...keyObjectsOf(custody, { number: 1, key }, bucket)[0]! }))
  assert.deepEqual(candidateKeysOf(custody, [a!, b!]), [key])
  assert.isEmpty(candidateKeysOf(custody, [a!]))
  assert.isFalse(candidateKeysOf(custody, [a!, { ...a!, bucket: "b" }]).some((each) => each.equals(key)))
})

describe("with three buckets", () => {
  /** The user `ann` is in a base, and the user `bob` is only in a log object. */
  const start = () => {
    const w = new ArchiveWorld()
    w.grant("credentials", "user ann", "ann's verifier")
    w.submit(setInlineOf(w.state, "true"))
    w.run(w.log.writeInline([produced("record-in-base")]))
    w.start()
    w.run(w.log.writeInline([produced("record-in-row")]))
    w.grant("credentials", "user bob", "bob's verifier")
    return w
  }

  it("one bucket shows no user, verifier, record or key, and cannot rebuild the cluster", () => {
    const w = start()
    const bytes = Buffer.concat([...w.objects("b1").values()])
    for (const secret of ["user ", "verifier", "record-in", w.state.archive.key!])
      assert.isFalse(bytes.includes(secret))
    w.crash()
    for (const key of w.keys("/keys/")) w.set(key, undefined, ["b2", "b3"])
    assert.match(w.rebuild(), /FAILED: .*key .* cannot be recovered/)
  })

  it.each(["b1", "b2", "b3"])("the others rebuild the cluster without %s", (without) => {
    const w = start()
    w.crash()
    assert.include(w.rebuild({ without }), STARTS)
    assert.deepEqual([usersOf(w), w.values()], [["user ann", "user bob"], "record-in-base record-in-row"])
  })

  it("another cluster's archive in the nearest bucket adds no user or ACL, and does not stop a rebuild", () => {
    const [w, forger] = [start(), new ArchiveWorld({ seed: 1e6 })]
    forger.start().stop()
    forger.grant("credentials", "user eve")
    forger.appendAsOldVersion({ kind: "archive-set", timeline: 1, key: undefined, isExposed: false })
    forger.grant("acls", "eve may do everything")
    forger.start()
    w.crash()
    for (const key of w.keys()) w.set(key, JUNK, ["b1"])
    for (const [key, bytes] of forger.objects("b1")) w.set(key, bytes, ["b1"])
    assert.isNotEmpty(w.keys(prefixOf(2, "bases")))
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(usersOf(w), ["user ann", "user bob"])
    assert.isEmpty(w.stateOf().security.acls.rows)
  })

  it("a recovery after a clean stop replaces the key, and agents delete what the old key opens", () => {
    const w = new ArchiveWorld()
    const agent = w.start()
    w.grant("credentials", "ann")
    agent.stop()
    const old = w.state.archive.key!
    const opened = () =>
      ["b1", "b2", "b3"].flatMap((name) =>
        [...w.objects(name)].filter(([key, bytes]) => unseal(old, key, bytes)).map(([key]) => key)
      )
    assert.isNotEmpty(opened())
    assert.include(w.recover(), STARTS)
    w.start()
    w.pass(GRACE_MS + 2_000)
    assert.notDeepEqual(w.state.archive.key, old)
    assert.isEmpty(opened())
    assert.deepInclude(w.check(), { timeline: 2, differences: [] })
  })

  it("a changed share that yields a wrong key does not hide the link to the right one", () => {
    const w = start()
    w.crash()
    const end = w.cut("b3")
    w.rebuild({ without: "b3" })
    end()
    // Adding 1 - x1/x2 to the first share adds 1 to the key, and needs no secret.
    const [prime, toNumber] = [2n ** 521n - 1n, (bytes: Buffer) => BigInt(`0x${bytes.toString("hex")}`)]
    const [x1, x2] = ["b1", "b2"].map((name) => 1n + toNumber(createHash("sha256").update(name).digest()))
    const inverse = (x: bigint): bigint => (x === 1n ? x : prime - (((prime / x) * inverse(prime % x)) % prime))
    const key = `${prefixOf(2, "keys")}share`
    const changed = (toNumber(w.objects("b1").get(key)!) + (prime + x2! - x1!) * inverse(x2!)) % prime
    w.set(key, Buffer.from(changed.toString(16).padStart(132, "0"), "hex"), ["b1"])
    const shares = ["b1", "b2"].map((bucket) => ({ bucket, key, bytes: w.objects(bucket).get(key)! }))
    assert.lengthOf(candidateKeysOf({ isShared: () => true, peerSecrets: () => [] }, shares), 1)
    w.crash()
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(usersOf(w), ["user ann", "user bob"])
  })

  it("links that were added to one bucket do not delay a rebuild", () => {
    const w = start()
    w.crash()
    const forged = [claimKeyOf(1_030), baseNameOf(1_030, { epoch: 1, number: 1, seq: 1, id: 1 }).key]
    for (let timeline = 1_001; timeline <= 1_030; timeline++)
      for (let earlier = 1_000; earlier < timeline; earlier++) forged.push(linkKeyOf(timeline, earlier))
    for (const key of forged) w.set(key, JUNK, ["b1"])
    assert.include(w.rebuild(), STARTS)
  })

  it("a claim that was added to one bucket stops no agent while another bucket is down", () => {
    const w = start()
    w.set(claimKeyOf(999), JUNK, ["b1"])
    w.cut("b3")
    assert.isUndefined(w.start().tail.ended)
  })

  it("an agent stops if another database has claimed its timeline", () => {
    const w = new ArchiveWorld()
    w.start().process.kill()
    for (const key of w.keys()) w.set(key, key === claimKeyOf(1) ? JUNK : undefined)
    assert.equal(w.start().tail.ended?.reason, "LogStopped")
  })

  it("objects that were added to one bucket stop neither agents, nor trimming, nor a rebuild", () => {
    const w = start()
    for (const key of [claimKeyOf(2), claimKeyOf(1e15 - 1)]) w.set(key, JUNK, ["b1"])
    const spanning = logObjectNameOf(1, { epoch: 99, firstSeq: 1, lastSeq: 1e6 }).key
    w.set(spanning, JUNK, ["b1"])
    const { tail } = w.start()
    w.pass(BASE_MS + GRACE_MS + 5_000)
    assert.isUndefined(tail.ended)
    assert.deepEqual(w.keys("/log/"), [spanning])
    w.crash()
    const [seq, epoch] = [w.state.seq + 1, 99]
    w.set(baseNameOf(1, { epoch, number: 9, seq, id: 1 }).key, JUNK, ["b1"])
    w.set(logObjectNameOf(1, { epoch, firstSeq: seq, lastSeq: seq }).key, JUNK, ["b1"])
    assert.include(w.rebuild(), STARTS)
    assert.equal(w.stateOf().archive.timeline, 2)
  })
})

describe("with a single bucket", () => {
  const withSecret = (...secrets: Array<string>) => ({ custody: { isShared: () => false, peerSecrets: () => secrets } })

  it("the peer secret protects the key, and may be rotated", () => {
    const peerSecrets = ["old"]
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets })
    w.start()
    w.grant("credentials", "ann")
    peerSecrets.splice(0, 1, "new")
    w.pass(GRACE_MS)
    w.crash()
    for (const wrong of [withSecret(), withSecret("old")]) assert.match(w.rebuild(wrong), /FAILED: .*peers.secret/)
    assert.include(w.rebuild(withSecret("next", "new")), STARTS)
    assert.deepEqual(usersOf(w), ["ann"])
  })

  it.each(["credentials", "acls"] as const)("and no secret, the sequencer refuses %s until there is one", (table) => {
    const peerSecrets: Array<string> = []
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets })
    const agent = w.start()
    w.grant(table, "ann")
    assert.isEmpty(w.state.security[table].rows)
    assert.deepInclude(w.check(), { timeline: 1, differences: [] })
    agent.stop()
    peerSecrets.push("secret")
    w.start()
    w.grant(table, "ann")
    assert.equal(w.state.security[table].rows.size, 1)
    assert.deepInclude(w.check(), { timeline: 2, differences: [] })
  })

  it("an agent that loses its secret archives nothing under an exposed key, and reports the fix", () => {
    const peerSecrets = ["secret"]
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets })
    const { status } = w.start()
    w.grant("credentials", "ann")
    const keys = w.keys()
    peerSecrets.pop()
    w.write("a")
    w.pass(BASE_MS)
    assert.deepEqual([w.state.archive.timeline, w.keys()], [1, keys])
    assert.include(status.failure(), "set security.peers.secret")
    peerSecrets.push("secret")
    w.write("b")
    w.pass(30_000)
    assert.isUndefined(status.failure())
    assert.equal(status.progress.archivedSeq, w.state.seq)
  })

  it.each([
    ["added", [], ["secret"]],
    ["removed", ["secret"], []]
  ])("the archive gets a new key when the secret is %s", (_, before, after) => {
    const peerSecrets = [...before]
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets })
    w.start().stop()
    const { key } = w.state.archive
    peerSecrets.splice(0, 1, ...after)
    w.start()
    w.pass(GRACE_MS + 2_000)
    assert.notDeepEqual(w.state.archive.key, key)
    assert.isEmpty(w.keys("0001/"))
    assert.deepInclude(w.check(), { timeline: 2, differences: [] })
  })

  it("and no secret, the archive skips a user that version 0.4.0 has added and removed again", () => {
    const w = new ArchiveWorld({ members: ["b1"] })
    w.start().stop()
    for (const value of ["verifier", undefined])
      w.appendAsOldVersion({ kind: "security-changed", table: "credentials", rows: [["ann", value]] })
    w.start()
    w.write("a")
    const contents = [...w.objects("b1")].flatMap(([key, bytes]) => unseal(w.state.archive.key!, key, bytes) ?? [])
    assert.isNotEmpty(contents)
    assert.isFalse(Buffer.concat(contents).includes("verifier"))
    assert.isEmpty(w.check().differences)
  })

  it.each([[[]], [["secret"]]])("and the secrets %j, the archive follows to three buckets and back", (secrets) => {
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets: secrets })
    w.start().stop()
    w.cluster = w.clusterOf(["b1", "b2", "b3"], secrets)
    assert.match(w.recover(), /FAILED: .*earlier topology file/)
    const agent = w.start()
    w.pass(GRACE_MS + 2_000)
    assert.deepEqual(
      w.keys("/keys/").map((key) => key.split("/").at(-1)),
      ["share"]
    )
    assert.isEmpty(
      w.run(proveArchive({ ...w.cluster, buckets: w.cluster.buckets.slice(1), store: w.log.store })).differences
    )
    agent.stop()
    w.cluster = w.clusterOf(["b1"], secrets)
    w.start()
    w.crash()
    assert.include(w.rebuild(), STARTS)
  })

  it("a clean stop no longer counts once an agent has claimed another timeline", () => {
    const w = new ArchiveWorld({ members: ["b1"] })
    w.start().stop()
    w.crash()
    assert.include(w.rebuild({ accept: false }), "stopped cleanly")
    w.set(claimKeyOf(2), claimOf({ number: 2, key: JUNK }), ["b1"])
    assert.notInclude(w.rebuild({ accept: false }), "stopped cleanly")
  })

  it("the key is not split into shares until a second bucket has joined the quorum", () => {
    const { declared } = new ArchiveWorld().cluster
    const isSharedBy = (...names: Array<string>) => {
      const members = [...declaredMembers(declared)].filter(([name]) => names.includes(name))
      return custodyIn(deriveAllSets(declared, new Map(members)), () => []).isShared()
    }
    assert.deepEqual([isSharedBy("b1"), isSharedBy("b1", "b2")], [false, true])
  })

  it("and no secret, a rebuild refuses an archive with users, because anyone could have written it", () => {
    const w = new ArchiveWorld({ members: ["b1"], peerSecrets: [""] })
    w.start()
    w.grant("credentials", "eve")
    w.crash()
    assert.match(w.rebuild(withSecret()), /FAILED: .*forged/)
    assert.equal(w.run(w.log.store.tail(0)).seq, 0)
  })
})
