/** Tests how `--group`, `--read-only` and their environment variables are parsed. */
import { assert, describe, it } from "vitest"
import { parseAgentGroup, parseAgentGroupRoles } from "../../../bin/agent/profile-flags.ts"

const NO_FLAGS = { group: undefined, readOnly: false }

describe("--group", () => {
  it("overrides its variable, and treats empty variables as unset", () => {
    const environment = { MERIDIAN_GROUP: "batch", MERIDIAN_READ_ONLY: "true" }
    assert.deepStrictEqual(parseAgentGroup(NO_FLAGS, environment), { name: "batch", isReadOnly: true })
    assert.deepStrictEqual(parseAgentGroup({ group: "etl", readOnly: false }, { MERIDIAN_GROUP: "batch" }), {
      name: "etl",
      isReadOnly: false
    })
    assert.isUndefined(parseAgentGroup(NO_FLAGS, { MERIDIAN_GROUP: " ", MERIDIAN_READ_ONLY: "" }))
  })

  it("reports an invalid name with its source", () => {
    assert.match(parseAgentGroup({ group: "A", readOnly: false }, {}), /^--group: "A" is not a valid name/)
    assert.match(parseAgentGroup(NO_FLAGS, { MERIDIAN_GROUP: "a_b" }), /^MERIDIAN_GROUP: "a_b" is not a valid name/)
  })

  it("allows only the role serve", () => {
    assert.deepStrictEqual([parseAgentGroupRoles(undefined), parseAgentGroupRoles("serve")], [["serve"], ["serve"]])
    assert.match(parseAgentGroupRoles("serve,mirror"), /^--roles: .* only the role serve/)
    assert.match(parseAgentGroupRoles(undefined, "all"), /^MERIDIAN_ROLES: .* only the role serve/)
  })
})

describe("--read-only", () => {
  it("is refused without an agent group, because the agent would accept writes", () => {
    assert.match(parseAgentGroup({ group: undefined, readOnly: true }, {}), /^--read-only: .* add --group NAME/)
    assert.match(parseAgentGroup(NO_FLAGS, { MERIDIAN_READ_ONLY: "true" }), /^MERIDIAN_READ_ONLY: .* add --group NAME/)
  })

  it("does not take a misspelt variable for false", () => {
    const problem = parseAgentGroup({ group: "etl", readOnly: false }, { MERIDIAN_READ_ONLY: "yes" })
    assert.strictEqual(problem, 'MERIDIAN_READ_ONLY: write true or false, not "yes"')
  })
})
