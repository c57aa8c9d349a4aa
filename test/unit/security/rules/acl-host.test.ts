/**
 * Goal: a subnet matches the same clients as in Kafka 4.4, and no ACL is accepted that some agent would not apply.
 * Method: the results of Kafka's own code, which test/goldens/security/CaptureSubnets.java has recorded.
 */
import { assert, it } from "vitest"
import { aclProblem } from "#core/security/authorization/acl-store.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { compareAcls } from "#replication/mirror/differences/compare-acls.ts"
import { acceptedNamesProblem } from "#replication/mirror/differences/difference.ts"
import kafka from "../../../goldens/security/kafka-subnets.json" with { type: "json" }
import { aclOf, authorizerOf } from "../../../samples/acls.ts"

const aclFor = (host) => ({ ...aclOf("Allow ann Write Topic orders"), host })
const problemOf = (host, formatLevel = 8) => aclProblem({ formatLevel }, aclFor(host))

it.each(Object.entries(kafka.subnets))("the subnet %j matches the same clients as in Kafka", (subnet, expected) => {
  const authorizer = authorizerOf("enforce")
  authorizer.policy.index.add(aclKey(aclFor(subnet)))
  const matched = kafka.clients.filter((host) =>
    authorizer
      .accessOf({ principal: "User:ann", peer: `${host}:1`, clientId: null }, "Test")
      .allows("Write", aclFor("*"))
  )
  assert.deepStrictEqual(matched, expected ?? [])
  // Kafka accepts the second subnet, whose only address no client can have.
  assert.strictEqual(problemOf(subnet) !== undefined, expected === null || subnet === "0.0.0.0/32")
})

it.each(["", "localhost", "10.0.0.*", "10.0.0.1:9092", "10.0.0.1,10.0.0.2", "010.0.0.1", " 10.0.0.1", "0.0.0.0", "::"])(
  "refuses the host %j, which matches no client",
  (host) => assert.include(problemOf(host), "matches no client")
)

it("accepts a subnet only when all agents apply it", () => {
  for (const host of ["*", "10.0.0.1", "0:0:0:0:0:0:0:1", "::ffff:10.0.0.1"]) assert.isUndefined(problemOf(host, 7))
  assert.include(problemOf("10.0.0.0/8", 7), "needs format level 8")
})

it("reports a mirrored subnet until all agents apply it, and does not let that be accepted", () => {
  const document = { acls: { include: ["*"] }, accept: ["acl/subnet"] }
  const subjectsAt = (formatLevel) =>
    compareAcls([aclFor("10.0.0.0/8")], {
      document,
      topics: new Map([["orders", "old.orders"]]),
      state: { formatLevel }
    }).map(({ subject, topics }) => [subject, topics])
  assert.deepStrictEqual([subjectsAt(7), subjectsAt(8)], [[["subnet", ["old.orders"]]], []])
  assert.include(acceptedNamesProblem({ formatLevel: 7 }, document.accept), "needs format level 8")
  assert.isUndefined(acceptedNamesProblem({ formatLevel: 8 }, document.accept))
})
