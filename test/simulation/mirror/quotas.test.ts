/** Goal: a mirror copies quotas, and leaves alone those of operators and of moved clients. Method: simulated agents and source. */
import { assert, it } from "vitest"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const RATE = "producer_byte_rate"

it("copies the quotas of its source, and after a promotion only raises them", () => {
  const m = new ScriptedMirror()
  const trace = Object.assign(m.world.trace, { isOn: true })
  const setThere = (rates: Record<string, number>): void => {
    m.source.quotas = Object.entries(rates).map(([user, rate]) => [{ user }, { [RATE]: rate }])
  }
  const expectHere = (rates: Record<string, number>): void => {
    m.pass(1_500)
    const { entries } = m.request(DescribeClientQuotas, 1, { components: [], strict: false })
    assert.sameDeepMembers(
      entries!.map(({ entity, values }) => [entity[0]!.entityName, values]),
      Object.entries(rates).map(([user, value]) => [user, [{ key: RATE, value }]])
    )
  }
  m.topic("orders")
  m.topic("clicks")
  m.source.quotas = undefined
  assert.throws(() => m.apply({ quotas: {} }), /DescribeConfigs permission on the cluster/)
  setThere({ ann: 100, bob: 200, eve: 300, tom: 400 })
  m.apply({ quotas: { include: ["*"], exclude: ["user=e*"] }, accept: [`quota/${RATE}`, `quota/added.${RATE}`] })
  expectHere({ ann: 100, bob: 200, tom: 400 })
  assert.lengthOf(
    trace.lines.filter((line) => /Info: audit\.alter_quotas.*Mirror:old/.test(line)),
    3
  )

  const entity = [{ entityType: "user", entityName: "bob" }]
  const ops = [{ key: RATE, value: 250, remove: false }]
  m.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })
  setThere({ ann: 90, bob: 200, sue: 500 })
  expectHere({ ann: 90, bob: 250, sue: 500 })
  // A stored pattern stays valid when its quota is gone, but a new one must match.
  const { problems } = m.apply({ quotas: { exclude: ["user=e*", "user=t*"] } }).preview
  assert.match(problems.map(({ message }) => message).join("\n"), /^"user=t\*" matches nothing.*$/)
  const [difference] = m.ask("promote", { isDryRun: true, since: "now" }).differences!
  assert.match(`${difference!.description}: ${difference!.affected}`, /other quotas in this cluster: user=bob/)

  setThere({ ann: 90, sue: 500 })
  assert.lengthOf(m.ask("promote", { topics: ["orders"], allowsActiveClients: true }).promoted, 1)
  setThere({ ann: 1, tom: 1 })
  expectHere({ ann: 90, bob: 250, sue: 500 })
  setThere({ ann: 95 })
  expectHere({ ann: 95, bob: 250, sue: 500 })

  m.ask("promote", { allowsActiveClients: true })
  m.ask("delete")
  m.topic("views")
  m.apply({ topics: { include: ["views"] }, quotas: {} })
  expectHere({ ann: 95, bob: 250, sue: 500 })
})
