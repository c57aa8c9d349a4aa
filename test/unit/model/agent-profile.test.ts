/** Tests how a profile is stored in a session id, and which agents perform a role. */
import { assert, describe, it } from "vitest"
import { agentsForRole, agentsNearDatabase, hasRole, profileOf, ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { MiB } from "#core/model/byte-units.ts"
import { memberOf, nodeIdsOf } from "../../samples/profiles.ts"

const RANDOM = "0123456789ab4def8123456789abcdef"

const storedMemory = (memoryBytes: number): number =>
  profileOf({ session: sessionWith(RANDOM, { roles: ROLES, memoryBytes }) })!.memoryBytes

describe("a session id", () => {
  it("has a fixed layout, because agents of other versions read it", () => {
    const sessions = ROLES.map((role) => sessionWith(RANDOM, { roles: [role], memoryBytes: 1_024 * MiB }))
    assert.deepStrictEqual(ROLES, ["serve", "sequence", "background", "mirror"])
    assert.deepStrictEqual(
      sessions,
      ["1", "2", "4", "8"].map((bit) => `0123456789ab8${bit}508123456789abcdef`)
    )
  })

  it("stores every combination of roles", () => {
    for (let bits = 1; bits < 16; bits++) {
      const profile = { roles: ROLES.filter((_, index) => bits & (1 << index)), memoryBytes: 2_048 * MiB }
      assert.deepStrictEqual(profileOf({ session: sessionWith(RANDOM, profile) }), profile)
    }
  })

  it("rounds the memory down by less than 9 %", () => {
    for (let bytes = 256 * MiB; bytes < 2 ** 42; bytes = Math.floor(bytes * 1.03)) {
      assert.isAtMost(storedMemory(bytes), bytes)
      assert.isAbove(storedMemory(bytes), 0.91 * bytes)
    }
  })

  it("without a profile stands for all roles", () => {
    assert.deepEqual(profileOf({ session: RANDOM }).roles, ROLES)
    for (const role of ROLES) assert.isTrue(hasRole({ session: RANDOM }, role))
  })
})

const SERVER = memberOf(1, "east", ["serve"])
const SEQUENCER = memberOf(2, "east", ["sequence"])
const WORKER = memberOf(3, "east", ["background"])
const FAR_WORKER = memberOf(4, "west", ["background"])

describe("a role", () => {
  const performing = (candidates) => nodeIdsOf(agentsForRole("background", candidates))

  it("is performed by the candidates that have it", () => {
    assert.deepStrictEqual(performing([SERVER, SEQUENCER, WORKER, FAR_WORKER]), [3, 4])
  })

  it("falls back to the serving candidates, and then to all candidates", () => {
    assert.deepStrictEqual(performing([SERVER, SEQUENCER]), [1])
    assert.deepStrictEqual(performing([SEQUENCER]), [2])
  })
})

describe("the leaders of background work", () => {
  const leading = (members, sequencer) => nodeIdsOf(agentsNearDatabase(members, sequencer))

  it("are the background agents of the sequencer's region", () => {
    assert.deepStrictEqual(leading([SERVER, SEQUENCER, WORKER, FAR_WORKER], SEQUENCER), [3])
  })

  it("stay in the sequencer's region if it has no background agent", () => {
    assert.deepStrictEqual(leading([SERVER, SEQUENCER, FAR_WORKER], SEQUENCER), [1])
  })

  it("are in any region if there is no sequencer, or its region has no members", () => {
    assert.deepStrictEqual(leading([SERVER, WORKER, FAR_WORKER], undefined), [3, 4])
    assert.deepStrictEqual(leading([FAR_WORKER], SEQUENCER), [4])
  })

  it("include the sequencer only if it is the only candidate", () => {
    const [first, second] = [memberOf(6, "east", ROLES), memberOf(7, "east", ROLES)]
    assert.deepStrictEqual(leading([first, second, FAR_WORKER], first), [7])
    assert.deepStrictEqual(leading([first, FAR_WORKER], first), [6])
  })
})
