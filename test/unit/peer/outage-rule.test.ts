/** Goal: an agent that may only be cut off never concludes that the database is down. Method: a table of responses. */
import { assert, it } from "@effect/vitest"
import { isMajorityEnoughFor, isOutage } from "#core/peer/outage-watch.ts"

const STATES = { s: "stalled", c: "committing", "-": "silent" } as const

/** Each word is a region, and each character an agent. */
const judge = (cluster: string, isMajorityEnough = true): boolean => {
  const words = cluster.split(" ")
  const witnesses = words.flatMap((word, index) =>
    Array.from(word, (agent) => ({ region: `r${index}`, state: STATES[agent] }))
  )
  return isOutage(witnesses, { regions: words.map((_, index) => `r${index}`), isMajorityEnough })
}

it.for(["s s s", "------ s s", "-- s- ss", "s", "ss-"])("a stalled majority confirms an outage: %s", (cluster) => {
  assert.isTrue(judge(cluster))
})

it.for(["ss ss sc", "ssssss - -", "s-- s-- ---", "ss --", "s-", "ss  "])(
  "no outage is confirmed while other agents may commit: %s",
  (cluster) => {
    assert.isFalse(judge(cluster))
  }
)

it("every region must confirm the outage of a database that commits within one region", () => {
  for (const database of [
    { kind: "postgres", survives: "nothing", why: "" },
    { kind: "postgres", survives: "server", why: "" }
  ] as const) {
    assert.isFalse(judge("- s s", isMajorityEnoughFor(database)))
    assert.isTrue(judge("s s s", isMajorityEnoughFor(database)))
  }
})
