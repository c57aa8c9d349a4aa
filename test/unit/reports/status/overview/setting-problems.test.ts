/** Goal: the status names agents that differ from most in a shared setting, and nobody for other settings or versions. */
import { assert, describe, it } from "vitest"
import { defaultSettings } from "#core/config/settings.ts"
import { settingProblems, sharedSettings } from "#reports/status/overview/topology-problems.ts"

const having = (changed) => ({ settings: sharedSettings({ ...defaultSettings, aclMode: "enforce", ...changed }) })

const textsOf = (topologies) =>
  settingProblems(Object.entries(topologies).map(([name, topology]) => ({ name, report: { topology } }))).map(
    ({ name, text }) => `${name} ${text}`
  )

describe("agents with different settings", () => {
  it("are named with the shared ones, and without values", () => {
    const one = having({ aclMode: "off", superUsers: "User:secret", cacheBytes: 1 })
    assert.deepStrictEqual(textsOf({ one, two: having({}), three: having({}) }), [
      "one differs from agent two in acl.mode, super.users"
    ])
  })

  it("are not named for their own settings, for what their version does not tell, or while they wait for their turn", () => {
    const waiting = { ...having({ aclMode: "off" }), waiting: true }
    const others = { two: having({ cacheBytes: 1 }), older: {}, fewer: { settings: {} }, waiting }
    assert.deepStrictEqual(textsOf({ one: having({}), ...others }), [])
  })
})
