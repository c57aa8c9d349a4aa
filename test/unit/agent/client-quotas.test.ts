/**
 * Goal: a client gets its rate and no more, in the long run exactly, and memory does not grow with client ids. Method: the
 * state alone, with a time that the test sets.
 */
import { assert, describe, it } from "vitest"
import { ClientQuotas, type QuotaConfigs, type QuotaKind } from "#core/agent/quotas/request-quotas.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { limits } from "#core/model/limits.ts"

const CLIENT = { user: "ANONYMOUS", clientId: "c" }
const RATE = 1_000

const quota = (
  entity: Readonly<Record<string, string | null>>,
  configs: Readonly<Record<string, string>>
): QuotaConfigs => ({
  name: JSON.stringify(Object.entries(entity)),
  configs: new Map(Object.entries(configs))
})

const setUp = (...quotas: ReadonlyArray<QuotaConfigs>) => {
  const clients = new ClientQuotas()
  clients.replace(quotas)
  return clients
}

describe("use of quotas", () => {
  it("is free and forgotten where nobody has any", () => {
    const clients = setUp()
    assert.isTrue(clients.isEmpty)
    assert.strictEqual(clients.use("produce", CLIENT, 1e12, 0), 0)
    assert.strictEqual(clients.fetchBytesMax(CLIENT), Number.POSITIVE_INFINITY)
    assert.strictEqual(clients.size, 0)
  })

  it("throttles until the client is within its rate again: a client that obeys gets exactly the rate", () => {
    const clients = setUp(quota({ "client-id": "c" }, { producer_byte_rate: String(RATE) }))
    let nowMs = 0
    let bytes = 0
    const untilMs = 600_000
    while (nowMs < untilMs) {
      bytes += 700
      nowMs += clients.use("produce", CLIENT, 700, nowMs)
    }
    const allowed = (RATE * (untilMs + agentLimits.quotaWindowMs)) / 1_000
    assert.closeTo(bytes, allowed, 1_400)
  })

  it("counts together for ids that begin with the same thousand characters: whole ones are not kept", () => {
    const name = "c".repeat(limits.quotaNameLengthMax)
    const clients = setUp(quota({ "client-id": null }, { producer_byte_rate: String(RATE) }))
    const window = (RATE * agentLimits.quotaWindowMs) / 1_000
    const idle = ["", "x", "xy"].map((end) =>
      clients.use("produce", { ...CLIENT, clientId: `${name}${end}` }, window, 0)
    )
    assert.deepStrictEqual(idle, [0, 0, agentLimits.quotaWindowMs])
  })

  it("may be in one go what the window gives, and fills up again", () => {
    const clients = setUp(quota({ "client-id": null }, { consumer_byte_rate: String(RATE) }))
    const window = (RATE * agentLimits.quotaWindowMs) / 1_000
    assert.strictEqual(clients.fetchBytesMax(CLIENT), window)
    assert.strictEqual(clients.use("fetch", CLIENT, window, 0), 0)
    assert.strictEqual(clients.use("fetch", CLIENT, 500, 0), 500)
    assert.strictEqual(clients.use("fetch", CLIENT, 0, 500), 0)
    assert.strictEqual(clients.use("fetch", CLIENT, window, 1e9), 0, "never more than full")
    assert.strictEqual(clients.use("fetch", CLIENT, 1, 1e9), 1)
  })

  it("is counted for each client id, or for all of a user together, and for each kind by itself", () => {
    const all = 2 * agentLimits.quotaWindowMs
    const perClient = setUp(quota({ "client-id": null }, { producer_byte_rate: String(RATE) }))
    assert.isAbove(perClient.use("produce", CLIENT, all, 0), 0)
    assert.strictEqual(perClient.use("produce", { ...CLIENT, clientId: "d" }, 1, 0), 0)
    assert.strictEqual(perClient.use("fetch", CLIENT, all, 0), 0)
    const perUser = setUp(quota({ user: null }, { producer_byte_rate: String(RATE) }))
    assert.isAbove(perUser.use("produce", CLIENT, all, 0), 0)
    assert.isAbove(perUser.use("produce", { ...CLIENT, clientId: "d" }, 1, 0), 0)
    assert.strictEqual(perUser.use("produce", { user: "other", clientId: "c" }, 1, 0), 0)
  })

  it("of the agent's time is in percent of one core, and waits a second at most", () => {
    const clients = setUp(quota({ user: "ANONYMOUS" }, { request_percentage: "10" }))
    const worked = (0.1 * agentLimits.quotaWindowMs) as number
    assert.strictEqual(clients.use("request", CLIENT, worked, 0), 0)
    assert.strictEqual(clients.use("request", CLIENT, 5, 0), 50)
    assert.strictEqual(clients.use("request", CLIENT, 1e6, 0), agentLimits.requestThrottleMsMax)
  })

  it("is a whole number of milliseconds, however large or small a quota is", () => {
    for (const rate of ["1.7e308", "5e-324", "0.001", "9223372036854775807"]) {
      const clients = setUp(quota({ "client-id": null }, { request_percentage: rate, producer_byte_rate: rate }))
      for (const nowMs of [0, 0, 0.5, 1e12]) {
        for (const kind of ["request", "produce"] as const) {
          const waitMs = clients.use(kind, CLIENT, 1e9, nowMs)
          assert.isTrue(
            Number.isSafeInteger(waitMs) && waitMs >= 0 && waitMs <= agentLimits.throttleMsMax,
            `${rate}: ${waitMs}`
          )
        }
      }
      assert.isAtLeast(clients.fetchBytesMax(CLIENT), 1)
    }
  })

  it("goes on where other quotas change, and begins anew where its own does", () => {
    const own = (rate: number) => quota({ "client-id": "c" }, { producer_byte_rate: String(rate) })
    const clients = setUp(own(RATE))
    const all = (RATE * agentLimits.quotaWindowMs) / 1_000
    assert.strictEqual(clients.use("produce", CLIENT, all, 0), 0)
    clients.replace([own(RATE), quota({ "client-id": "d" }, { producer_byte_rate: "5" })])
    assert.strictEqual(clients.use("produce", CLIENT, 10, 0), 10)
    clients.replace([own(2 * RATE)])
    assert.strictEqual(clients.use("produce", CLIENT, all, 0), 0)
  })

  it("is remembered of a bounded number of clients, those that were heard of last", () => {
    const clients = setUp(quota({ "client-id": null }, { producer_byte_rate: String(RATE), consumer_byte_rate: "5" }))
    const debt = 3 * RATE * (agentLimits.quotaWindowMs / 1_000)
    const use = (kind: QuotaKind, clientId: string, bytes: number) =>
      clients.use(kind, { user: "u", clientId }, bytes, 0)
    use("produce", "first", debt)
    for (let index = 0; index < 3 * agentLimits.quotaClientsMax; index++) {
      use("produce", `client-${index}`, 1)
      if (index % 1_000 === 0) assert.isAbove(use("produce", "first", 0), 0, "still heard of")
    }
    assert.strictEqual(clients.size, agentLimits.quotaClientsMax)
  })
})
