/** Tests how an agent group is stored in a session id, and that its agents are never chosen for the cluster's work. */
import { assert, describe, it } from "vitest"
import { LostEpochs, preferredSuccessor, successorOnLeaving } from "#core/log/sequencer/failover.ts"
import { agentGroupNameProblem } from "#core/model/agent-group.ts"
import {
  agentGroupOf,
  agentsForRole,
  agentsNearDatabase,
  profileOf,
  sessionWith,
  smallestMemoryOf
} from "#core/model/agent-profile.ts"
import { GiB } from "#core/model/byte-units.ts"
import { isUuid } from "#core/model/uuid.ts"
import { groupMemberOf, memberOf, nodeIdsOf, profileWith } from "../../samples/profiles.ts"

const RANDOM = "0123456789ab4def8123456789abcdef"

const sessionIn = (name: string, isReadOnly = false): string =>
  sessionWith(RANDOM, { ...profileWith("serve"), agentGroup: { name, isReadOnly } })

describe("the session id of an agent in an agent group", () => {
  it("has a fixed layout, because agents of other versions read it", () => {
    assert.strictEqual(sessionIn("a"), "0123456789ab91500000000000000002")
    assert.strictEqual(sessionIn("ab", true), "0123456789ab9150000000000000004f")
  })

  it("stores the shortest and the longest names, together with the rest of the profile", () => {
    for (const name of ["a", "z", "aa", "a-9", "analytics", "aaaaaaaaaaaa", "z----------9"]) {
      assert.isUndefined(agentGroupNameProblem(name))
      for (const isReadOnly of [false, true]) {
        const session = sessionIn(name, isReadOnly)
        assert.isTrue(isUuid(session))
        assert.deepStrictEqual(agentGroupOf({ session }), { name, isReadOnly })
        assert.deepStrictEqual(profileOf({ session }), profileWith("serve"))
      }
    }
  })

  it("differs from that of a production agent of any version", () => {
    assert.isUndefined(agentGroupOf(memberOf(1, "east", ["serve"])))
    assert.isUndefined(agentGroupOf(memberOf(2, "east", "older")))
  })
})

describe("the name of an agent group", () => {
  it("is refused if it is too long or cannot be a part of a DNS name", () => {
    for (const name of ["", "a".repeat(13), "Analytics", "9lives", "a-", "-a", "a_b", "a.b", "a\n"]) {
      assert.include(agentGroupNameProblem(name), "use 1 to 12 lowercase letters")
    }
  })
})

describe("an agent of an agent group", () => {
  const ANALYST = groupMemberOf(1, "east")
  const FAR_SERVER = memberOf(2, "west", ["serve"])

  it("gets no background or mirror work, not even as a last resort", () => {
    for (const role of ["background", "mirror"] as const) assert.isEmpty(agentsForRole(role, [ANALYST]))
    assert.deepStrictEqual(agentsForRole("serve", [ANALYST]), [ANALYST])
  })

  it("does not count as near the database", () => {
    assert.deepStrictEqual(nodeIdsOf(agentsNearDatabase([ANALYST, FAR_SERVER], memberOf(3, "east", ["sequence"]))), [2])
  })

  it("does not lower the memory from which the limits on the log state are derived", () => {
    const large = { session: sessionWith(RANDOM, { roles: ["serve"], memoryBytes: 8 * GiB }) }
    assert.strictEqual(smallestMemoryOf([large, ANALYST]), 8 * GiB)
  })

  it("is never handed the log, although it runs in the home region", () => {
    const preference = { homeRegion: "east" }
    const lost = new LostEpochs(preference)
    const successors = { self: FAR_SERVER, members: [ANALYST, FAR_SERVER], isResponsive: () => true, preference, lost }
    assert.isUndefined(successorOnLeaving(successors))
    const presence = new Map([[ANALYST.session, 0]])
    assert.isUndefined(preferredSuccessor(successors, presence, { nowMs: 3_600_000, epochSinceMs: 0 }))
  })
})
