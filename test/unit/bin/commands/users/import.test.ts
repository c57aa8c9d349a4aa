/**
 * Goal: an import gives the users that Kafka has now, or says why it cannot; never old or partial ones.
 * Method: files that are put together here. test/system/security/users.ts imports what real Kafkas wrote.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { deflateSync } from "node:zlib"
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { encodeBody } from "#core/protocol/message-codec.ts"
import { AT_ATTRIBUTES, CONTROL_BIT, writeCrc, writeInt64 } from "#core/records/batch-header.ts"
import { credentialProblem } from "#core/security/authentication/credentials.ts"
import { Credential, Removal } from "../../../../../bin/commands/users/import/kraft-files.ts"
import { readCredentials } from "../../../../../bin/commands/users/import/read-credentials.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { describedInZooKeeper, userCredentialOf } from "../../../../samples/scram-users.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const MODEL = userCredentialOf({ user: "a", password: "any" })

/** The names, or the refusal. `given`: a file, else their directory. */
const imported = (files, given = "") => {
  const directory = temporaryDirectory()
  for (const [name, bytes] of Object.entries(files)) writeFileSync(join(directory, name), bytes)
  const onSuccess = (all) => all.map((each) => credentialProblem(each) ?? each.user).join()
  return Effect.runSync(
    Effect.match(readCredentials(join(directory, given)), { onSuccess, onFailure: ({ message }) => message })
  )
}
const fromLines = (...lines) => imported({ text: lines.join("\r\n") }, "text")

const flipped = (bytes, at) => Buffer.from(bytes).fill(bytes.at(at) ^ 1, bytes.length + at, bytes.length + at + 1)

describe("Kafka's metadata log", () => {
  const recordOf = (type, message) => (name) =>
    Buffer.concat([Buffer.of(1, type, 0), ...encodeBody(message, 0, { ...MODEL, name, mechanism: 1 }).chunks])
  const [set, remove] = [recordOf(11, Credential), recordOf(22, Removal)]
  const [BEGIN, END, ABORT] = [23, 24, 25].map((type) => Buffer.of(1, type, 0, 0))
  const batchAt = (offset, ...values) => {
    const batch = buildBatch({ records: values.map((value) => ({ key: null, value })), timestampMs: 1 })
    writeInt64(batch, offset, 0)
    return batch
  }
  const footer = buildBatch({ records: [{ key: Buffer.of(0, 0, 0, 4), value: null }], timestampMs: 1 })
  footer.writeInt16BE(CONTROL_BIT, AT_ATTRIBUTES)
  writeCrc(footer, 0)
  const SNAPSHOT = "00000000000000000010-0000000001.checkpoint"
  const snapshot = { [SNAPSHOT]: Buffer.concat([batchAt(0, set("a"), set("b")), footer]) }
  const segmentAt = (offset, ...values) => ({ [`${String(offset).padStart(20, "0")}.log`]: batchAt(offset, ...values) })

  it("is its snapshot, the records behind it, and the transactions that have ended", () => {
    const transactions = segmentAt(11, BEGIN, set("aborted"), ABORT, BEGIN, set("c"), END, BEGIN, set("open"))
    assert.strictEqual(imported({ ...snapshot, ...segmentAt(9, set("old"), remove("a")), ...transactions }), "b,c")
  })

  it("is refused with a gap, a cut or a changed bit", () => {
    assert.include(imported({ ...snapshot, ...segmentAt(12, set("c")) }), "records 10 to 11")
    assert.include(imported({ [SNAPSHOT]: batchAt(0, set("a")) }), "truncated")
    assert.include(imported({ copy: batchAt(0, set("a")).subarray(0, -1) }, "copy"), "truncated")
    assert.include(imported({ copy: flipped(batchAt(0, set("a")), -20) }, "copy"), "damaged")
    assert.include(imported({}), "contains no SCRAM credentials")
  })

  it("is read from a dump that is in order and whole", () => {
    const key = MODEL.storedKey.toString("base64")
    const line = (offset, name, prefix = "") => {
      const data = { name, mechanism: 1, salt: key, storedKey: key, serverKey: key, iterations: 4_096 }
      return `| offset: ${offset} payload: ${JSON.stringify({ type: `${prefix}USER_SCRAM_CREDENTIAL_RECORD`, version: 0, data })}`
    }
    const first = ["Snapshot end offset: 10, epoch: 1", line(1, "a"), line(2, "b")]
    assert.strictEqual(fromLines(...first, "Log starting offset: 0", line(9, "old"), line(10, "a", "REMOVE_")), "b")
    assert.include(fromLines(...first, "Log starting offset: 11"), "are missing")
    assert.include(fromLines(line(5, "a", "REMOVE_"), line(4, "a")), "line 2 goes back")
    assert.include(fromLines(line(1, "m?ller")), "LC_ALL")
    const refusal = fromLines(line(1, "a").slice(0, -5))
    assert.include(refusal, "line 1 is truncated")
    assert.notInclude(refusal, key)
  })
})

describe("ZooKeeper", () => {
  const LINE = describedInZooKeeper(MODEL)
  const int = (value) => Buffer.from(Int32Array.of(value).buffer).reverse()
  const sized = (text) => Buffer.concat([int(text.length), Buffer.from(text)])
  /** zlib ends with the Adler-32 of its input. */
  const checksumOf = (bytes) => Buffer.concat([int(0), deflateSync(bytes).subarray(-4)])
  const node = (name, chroot = "") => Buffer.concat([sized(`${chroot}/config/users/${name}`), sized(LINE)])
  const body = Buffer.concat([Buffer.from("ZKSN"), Buffer.alloc(20), node("a"), Buffer.alloc(68), sized("/")])
  const snapshot = Buffer.concat([body, checksumOf(body)])
  const logOf = (...transactions) => {
    const records = transactions.flatMap(([type, fields], index) => {
      const bytes = Buffer.concat([Buffer.alloc(16), int(index + 1), Buffer.alloc(8), int(type), fields])
      return [checksumOf(bytes), sized(bytes), Buffer.from("B")]
    })
    return Buffer.concat([Buffer.from("ZKLG"), Buffer.alloc(12), ...records])
  }
  const multi = (...parts) => [
    14,
    Buffer.concat([int(parts.length), ...parts.flatMap(([type, fields]) => [int(type), sized(fields)])])
  ]

  it("is its snapshot and the transactions behind it that succeeded", () => {
    const log = logOf(
      [1, node("old")],
      multi([2, node("a")], [1, node("b%20c")]),
      multi([1, node("failed")], [-1, int(0)])
    )
    assert.strictEqual(imported({ "snapshot.1": snapshot, "log.1": log }), "b c")
    assert.include(imported({ "snapshot.1": snapshot, "log.1": flipped(log, -30) }), "damaged")
    assert.include(imported({ "snapshot.1": flipped(snapshot, -120), "log.1": log }), "damaged")
    assert.include(imported({ "snapshot.1": snapshot }), "dataLogDir")
    assert.include(
      imported({ "snapshot.0": snapshot, "log.1": logOf([1, node("a", "/test")]) }),
      "several clusters (/, /test)"
    )
  })

  it("is read from what kafka-configs prints, if that has the keys", () => {
    assert.strictEqual(
      fromLines(`\uFEFF${LINE},producer_byte_rate=1`, "Configs for user-principal 'b' are producer_byte_rate=1"),
      "a"
    )
    assert.include(
      fromLines("SCRAM credential configs for user-principal 'a' are SCRAM-SHA-256=iterations=4096"),
      "only with --zookeeper"
    )
    assert.include(fromLines(LINE.slice(0, -1)), "409 iterations")
  })
})
