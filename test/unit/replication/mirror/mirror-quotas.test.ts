/** Tests which quotas of a source a mirror copies, and in which order. test/simulation/mirror/quotas.test.ts tests the sync. */
import { assert, describe, it } from "vitest"
import { nameOfQuotaEntity, quotaEntityOf } from "#core/config/client-quota.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { carriedQuotas, quotaEntityText, safeStepsOf } from "#replication/mirror/sync/mirror-quotas.ts"

const entityOf = (entity) => new Map<string, string | null>(Object.entries(entity))
const quotasOf = (entity, values) => ({
  entity: entityOf(entity),
  values: Object.entries<number>(values).map(([key, value]) => ({ key, value }))
})

const outcomeOf = (quotas, all) => {
  const { wanted, notCarried } = carriedQuotas({ name: "old", quotas }, all)
  return {
    copied: Array.from(wanted, ([name, configs]) => [
      quotaEntityText(quotaEntityOf(name)),
      Object.fromEntries(configs)
    ]),
    left: notCarried.map(({ entity, name, isEnforceable }) => [quotaEntityText(entity), name, isEnforceable])
  }
}

describe("the quotas of a source", () => {
  const ALL = [
    quotasOf({ "client-id": null, user: "ann" }, { consumer_byte_rate: 5, controller_mutation_rate: 1, new_rate: 1 }),
    quotasOf({ ip: null }, { connection_creation_rate: 3 }),
    quotasOf({ tenant: "a" }, { producer_byte_rate: 3 })
  ]
  const ANN = "user=ann,client-id=<default>"
  const UNENFORCEABLE = [
    [ANN, "controller_mutation_rate", false],
    [ANN, "new_rate", false],
    ["ip=<default>", "connection_creation_rate", false],
    ["tenant=a", "producer_byte_rate", false]
  ]

  it("are copied if this cluster enforces them, and are reported otherwise", () => {
    assert.deepStrictEqual(outcomeOf({}, ALL), {
      copied: [[ANN, { consumer_byte_rate: "5", mirror: "old" }]],
      left: UNENFORCEABLE
    })
  })

  it.each([undefined, { exclude: ["user=ann*"] }])("are reported if the mirror has quotas: %o", (quotas) => {
    assert.deepStrictEqual(outcomeOf(quotas, ALL), {
      copied: [],
      left: [[ANN, "consumer_byte_rate", true], ...UNENFORCEABLE]
    })
  })

  it("are not copied in part if there are too many", () => {
    const length = mirrorLimits.mirrorQuotasMax + 1
    const all = Array.from({ length }, (_, user) => quotasOf({ user: `${user}` }, { producer_byte_rate: 1 }))
    const { copied, left } = outcomeOf({}, all)
    assert.deepStrictEqual([copied.length, left.length], [0, length])
  })

  it("are set before the defaults that they override, and are removed after them", () => {
    const [set, removed] = [new Map([["producer_byte_rate", "1"]]), new Map()]
    const changes = [
      [{ user: "bob" }, removed],
      [{ "client-id": null }, removed],
      [{ user: null }, set],
      [{ user: "ann" }, set]
    ] as const
    const steps = safeStepsOf(new Map(changes.map(([entity, to]) => [nameOfQuotaEntity(entityOf(entity)), to])))
    assert.deepStrictEqual(
      steps.flatMap((step) => step.map(([name]) => quotaEntityText(quotaEntityOf(name))).join(" and ") || []),
      ["user=ann", "user=<default>", "client-id=<default>", "user=bob"]
    )
  })
})
