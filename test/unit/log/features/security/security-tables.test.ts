/**
 * Goal: credentials and ACLs change by compare-and-set, within their bounds, only from their format level on, and alike everywhere.
 * Method: commands decided and applied one after the other, sent as bytes, and restored from a checkpoint.
 */
import { Clock, Effect } from "effect"
import { assert, describe, it } from "vitest"
import { changeSecurityRows } from "#core/security/authorization/table-changes.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { logLimits } from "#core/log/limits.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { digest } from "../../../../support/log-digest.ts"
import { settle, stateWithTopic } from "../../log-builders.ts"

const change = (...changes) => ({
  kind: "change-security",
  table: "credentials",
  changes: changes.map(([key, before, after]) => ({ key, before, after }))
})

const resultsOf = (state, ...commands) => settle(state, commands).map(({ result }) => result)

const store = (state, rows) => {
  const submit = (command) => Effect.sync(() => settle(state, [command])[0])
  const withoutWaiting = Effect.provideService(Clock.Clock, { sleep: () => Effect.void })
  return Effect.runSync(withoutWaiting(changeSecurityRows({ state, submit }, "acls", rows)))
}

describe("credentials and ACLs in the log", () => {
  it("a command that is delivered again does not bring back an old password", () => {
    const state = stateWithTopic()
    const first = change(["a", undefined, "1"])
    const results = resultsOf(state, first, first, change(["a", "1", "2"]), first)
    assert.deepEqual(results, ["changed", "changed", "changed", "conflict"])
    assert.deepEqual(resultsOf(state, change(["b", undefined, "1"], ["a", "1", undefined])), ["conflict"])
    assert.deepEqual([...state.security.credentials.rows], [["a", "2"]])
    assert.strictEqual(state.security.acls.version, 0)
  })

  it("a table is filled in few entries, and takes no more until a row is deleted", () => {
    const state = stateWithTopic()
    const { seq } = state
    const all = Array.from({ length: logLimits.securityRowsMax.acls }, (_, index) => [String(index), ""])
    assert.strictEqual(store(state, all).errorCode, errorCodes.NONE)
    assert.strictEqual(state.seq - seq, 100)
    assert.strictEqual(store(state, [["more", ""]]).errorCode, errorCodes.POLICY_VIOLATION)
    assert.strictEqual(store(state, [["more", ""], ["0"]]).errorCode, errorCodes.NONE)
    assert.strictEqual(store(state, [["é".repeat(2_049), ""]]).errorCode, errorCodes.INVALID_REQUEST)
  })

  it("a checkpoint restores the rows, and tells listeners which have changed", () => {
    const [state, behind] = [stateWithTopic(), createLogState(0)]
    settle(state, [change(["a", undefined, "1"], ["b", undefined, ""], ["c", undefined, "ü"])])
    restoreLogState(behind, encodeCheckpoint(state))
    const { version } = behind.security.credentials
    settle(state, [change(["a", "1", undefined], ["b", "", "2"])])
    const { effects } = restoreLogState(behind, encodeCheckpoint(state))
    assert.deepEqual(Object.fromEntries(effects[0].rows), { a: undefined, b: "2" })
    assert.isAbove(behind.security.credentials.version, version)
    assert.strictEqual(digest(behind), digest(state))
  })

  it("the bytes are as documented", () => {
    const command = change(["a", undefined, ""], ["b", "1", undefined])
    assert.deepEqual(decodeCommand(encodeCommand(command)), command)
    const entry = encodeEntry([{ kind: "security-changed", table: "acls", rows: [["a", "1"], ["b"]] }])
    assert.strictEqual(entry.subarray(0, -4).toString("hex"), "010000010f01020161010131016200")
  })
})
