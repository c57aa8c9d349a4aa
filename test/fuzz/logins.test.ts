/**
 * Goal: no bytes without a right credential get a request run on a SASL listener, hit a defect, or leave memory held.
 * Method: logins of each mechanism with wrong credentials, whose frames are mutated, mixed up and cut anywhere.
 */
import { assert, it } from "vitest"
import { serverLimits } from "#core/server/limits.ts"
import { scaled, testSeed } from "../support/random-runs.ts"
import {
  bearer,
  FAILURE_DELAY_MS,
  handshake,
  loginWorld,
  token,
  versions,
  work
} from "../unit/security/rules/login-world.ts"
import { framed } from "../unit/server/memory-transport.ts"
import { FuzzRandom } from "./fuzz-random.ts"
import { mutate } from "./mutation.ts"

const TOKENS = {
  PLAIN: ["alice\0alice\0wrong"],
  "SCRAM-SHA-256": ["n,a=alice,n=alice,r=own,x=y", `c=biws,r=own,p=${"A".repeat(43)}=`],
  OAUTHBEARER: [bearer("a.b.c"), "\u0001"]
}

const LOGINS = Object.entries(TOKENS).flatMap(([mechanism, tokens]) => [
  [versions, handshake(mechanism, 1), ...tokens.map(token), work()],
  [handshake(mechanism, 0), ...tokens.map((text) => framed(Buffer.from(text))), work()]
])

it("hostile logins end, and nothing runs", () => {
  const random = new FuzzRandom(testSeed())
  const { connect, pass, ranAs, budget, counters } = loginWorld()
  const anyFrame = () => random.pick(random.pick(LOGINS))
  const spoiled = (frame) =>
    random.oneIn(4) ? anyFrame() : framed(mutate(frame.subarray(4), random, () => anyFrame().subarray(4)))
  for (let round = 0; round < scaled(1_000); round++) {
    const bytes = Buffer.concat(random.pick(LOGINS).map((frame) => (random.oneIn(3) ? spoiled(frame) : frame)))
    const cut = random.below(bytes.length)
    const { send, ends } = connect(bytes.subarray(0, cut))
    send(bytes.subarray(cut))
    pass(FAILURE_DELAY_MS)
    pass(serverLimits.loginMs)
    assert.deepEqual(
      [ends.length, ranAs, budget.heldBytes, counters.requestsDefective],
      [1, [], 0, 0],
      `round ${round}`
    )
    assert.notInclude(ends[0], "a request failed")
  }
})
