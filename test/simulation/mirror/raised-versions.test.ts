/**
 * Goal: a mirror sends no request in a version that its source has dropped.
 * Method: simulated agents, and a simulated source that advertises the ranges of versions that MSK Serverless has.
 */
import { assert, it } from "vitest"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { promote, rollBack } from "./two-way-mirror.ts"

const RANGES = {
  0: [7, 9],
  1: [10, 12],
  2: [5, 6],
  3: [7, 11],
  8: [6, 8],
  9: [5, 7],
  10: [2, 3],
  16: [2, 4],
  18: [2, 3],
  22: [1, 4]
}

it("copies, forwards after a broker's restart, promotes and rolls back", () => {
  const m = new ScriptedMirror()
  m.source.versions = Object.fromEntries(
    Object.entries(RANGES).map(([key, [minVersion, maxVersion]]) => [key, { minVersion, maxVersion }])
  )
  const [orders] = m.topic("orders")
  m.write(orders, 3)
  m.commit("billing", orders, 2)
  m.apply({ forward: true, reverse: true })
  m.untilCopied()
  assert.strictEqual(m.produce("orders").baseOffset, 3)

  const restarts = m.source.brokers.map(({ name }) => m.source.kill(name, "reset"))
  assert.notStrictEqual(m.produce("orders").error, "NONE")
  for (const restart of restarts) restart()
  m.until("a write is forwarded again", () => m.produce("orders").error === "NONE")

  for (const change of [promote, rollBack]) {
    assert.strictEqual(change(m, { allowActiveClients: true }).exitCode, 0)
    assert.strictEqual(m.produce("orders").error, "NONE")
  }
  m.untilCopied()
  assert.strictEqual(orders.nextOffset, m.endOf("orders"))
})
