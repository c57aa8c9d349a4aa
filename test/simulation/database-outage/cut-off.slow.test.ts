/**
 * Goal: an agent that checks access stops serving once it may have missed a revocation for a minute, and only then.
 * Method: three simulated agents. A client of the last region reads a topic that only an ACL allows it to read.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { accessLimits } from "#core/security/requests/limits.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Fault } from "../faults/fault.ts"
import { NO_COMMITS, ScriptedCluster, TOPIC } from "./scripted-cluster.ts"

const [HOME, , THIRD] = REGIONS
const TOO_LONG_MS = accessLimits.cutOffMs + 5_000
const OUTAGE: Fault = { kind: "database-away", manner: "refuse" }
const ISOLATION: Fault = { kind: "isolate", region: THIRD }
const DENY_READ = { resourceType: 2, resourcePatternType: 3, operation: 3, permissionType: 2 }

const start = (aclMode: "enforce" | "off" = "enforce") => {
  const script = new ScriptedCluster(1, [1, 1, 1], { settings: { aclMode, allowsWithoutAcl: true } })
  const [admin, reader] = [script.client(HOME), script.client(THIRD)]
  const topics = [{ topic: TOPIC, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 200 }] }]
  const fetch = Effect.match(
    Effect.andThen(reader.close, reader.ask(Fetch, 11, { maxWaitMs: 0, minBytes: 0, topics })),
    {
      onSuccess: ({ answer }) => errorName(answer.responses[0]!.partitions[0]!.errorCode),
      onFailure: () => "refused"
    }
  )
  const creations = [{ ...DENY_READ, resourceName: TOPIC, principal: "User:ANONYMOUS", host: "*" }]
  return {
    script,
    revoke: () => script.complete(admin.process, admin.ask(CreateAcls, 2, { creations })),
    readAfter: (ms: number): string => {
      script.run(ms)
      return script.complete(reader.process, fetch)
    }
  }
}

it("a cut-off agent refuses requests until it has applied the revocation, even through a later outage", () => {
  const { script, revoke, readAfter } = start()
  const heal = script.faults.begin(ISOLATION)
  assert.strictEqual(readAfter(10_000), "NONE")
  revoke()
  assert.strictEqual(readAfter(TOO_LONG_MS), "refused")
  const endOutage = script.faults.begin(OUTAGE)
  script.run(10_000)
  heal()
  assert.oneOf(readAfter(20_000), ["refused", "TOPIC_AUTHORIZATION_FAILED"])
  endOutage()
  assert.strictEqual(readAfter(20_000), "TOPIC_AUTHORIZATION_FAILED")
})

it.for([
  ["while the database is down for all agents", "enforce", OUTAGE],
  ["while the database completes no commit", "enforce", NO_COMMITS],
  ["on a cut-off agent that checks no access", "off", ISOLATION]
] as const)("reads continue %s", ([, aclMode, fault]) => {
  const { script, readAfter } = start(aclMode)
  script.faults.begin(fault)
  assert.strictEqual(readAfter(TOO_LONG_MS), "NONE")
})
