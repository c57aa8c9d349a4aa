/**
 * Goal: the authorizer decides as Kafka's StandardAuthorizer, whatever was added and deleted before.
 * Method: random changes and questions over few names, beside a model that reads the whole list each time.
 */
import { readFileSync } from "node:fs"
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { changeAcls } from "#core/security/authorization/acl-store.ts"
import { Authorizer } from "#core/security/authorization/authorizer.ts"
import { authorizationLimits } from "#core/security/authorization/limits.ts"
import { parseSettings } from "#core/config/settings.ts"
import { aclKey, aclOfKey } from "#core/security/rules/acl-codes.ts"
import { canonicalHost } from "#core/model/host.ts"
import {
  type Acl,
  CLUSTER,
  type Operation,
  OPERATIONS,
  type Resource,
  topicResource
} from "#core/security/rules/acl.ts"
import { aclOf, authorizerOf } from "../../../samples/acls.ts"
import { scaled, testSeed } from "../../../support/random-runs.ts"
import { type ChangeSecurity } from "#core/log/features/security/feature.ts"

/** Each list is one address. `SUBNETS` has the subnets that contain it. */
const ADDRESSES = [
  ["10.0.0.1", "::ffff:10.0.0.1", "0:0:0:0:0:ffff:a00:1"],
  ["::1", "0:0:0:0:0:0:0:1"],
  ["fe80::a%eth0", "FE80:0:0:0:0:0:0:A"]
]
const SUBNETS = [
  ["10.0.0.0/8", "10.0.0.0/31", "0.0.0.0/0"],
  ["::/0", "::/127"],
  ["::/0", "fe80::/10"]
]
const OTHER_HOSTS = ["10.0.0.2/31", "localhost", "", "10.0.0.1/33"]
const NAMES = ["a", "ab", "abc", "b", "*"]

interface Model {
  readonly acls: ReadonlyArray<Acl>
  readonly allowsWithoutAcl: boolean
  readonly principal: string
  readonly spellings: ReadonlyArray<string>
}

const byAcls = (model: Model, asked: Operation, { resourceType, resourceName: name }: Resource): boolean => {
  if (model.principal === "User:admin") return true
  const ofResource = model.acls.filter(
    (acl) =>
      acl.resourceType === resourceType &&
      (acl.patternType === "Prefixed" ? name.startsWith(acl.resourceName) : [name, "*"].includes(acl.resourceName))
  )
  if (ofResource.length === 0) return model.allowsWithoutAcl
  const hosts = [...model.spellings, ...SUBNETS[ADDRESSES.indexOf(model.spellings)]!, "*"]
  const own = ofResource.filter(
    ({ principal, host }) => [model.principal, "User:*"].includes(principal) && hosts.includes(host)
  )
  const has = (type: string, more: ReadonlyArray<string>) =>
    own.some(({ permissionType, operation }) => permissionType === type && [asked, "All", ...more].includes(operation))
  const implying: Record<string, Array<string>> = {
    Describe: ["Read", "Write", "Delete", "Alter"],
    DescribeConfigs: ["AlterConfigs"]
  }
  return !has("Deny", []) && has("Allow", implying[asked] ?? [])
}

/** One of each set of topics that the patterns can tell apart. */
const ALL_TOPICS = ["z", ...NAMES, ...NAMES.map((name) => `${name}z`)].map(topicResource)

const expected = (model: Model, asked: Operation, resource: Resource): boolean =>
  byAcls(model, asked, resource) ||
  (asked === "Create" && byAcls(model, asked, CLUSTER)) ||
  (asked === "IdempotentWrite" && ALL_TOPICS.some((topic) => byAcls(model, "Write", topic)))

describe("the authorizer", () => {
  const seed = testSeed()
  it.each([false, true])(
    `decides as the model, with allow.everyone.if.no.acl.found %s (seed ${seed})`,
    (allowsWithoutAcl) => {
      let state = seed
      const pick = <T>(values: ReadonlyArray<T>): T => values[(state = (state * 48_271) % 0x7fffffff) % values.length]!
      const anyResource = (): Resource =>
        pick([
          CLUSTER,
          topicResource(pick(NAMES)),
          topicResource(pick(NAMES)),
          { resourceType: "Group", resourceName: pick(NAMES) }
        ])
      const { policy, audit } = authorizerOf("enforce")
      const authorizer = new Authorizer("enforce", { ...policy, allowsWithoutAcl }, audit)
      const acls = new Map<string, Acl>()
      const seen = new Set<string>()
      for (let step = 0; step < scaled(1_000); step += 1) {
        if (acls.size > pick([2, 10, 20, 30])) {
          const key = pick([...acls.keys()])
          acls.delete(key)
          policy.index.delete(key)
        } else {
          const acl: Acl = {
            ...anyResource(),
            patternType: pick(["Literal", "Prefixed"]),
            principal: pick(["User:ann", "User:bob", "User:*", "User:*", "Group:ann"]),
            host: pick(["*", "*", pick(ADDRESSES.flat()), pick([...SUBNETS.flat(), ...OTHER_HOSTS])]),
            operation: pick([pick(OPERATIONS), pick(["All", "Write"] as const)]),
            permissionType: pick(["Allow", "Allow", "Deny"])
          }
          acls.set(aclKey(acl), acl)
          policy.index.add(aclKey(acl))
        }
        for (let question = 0; question < 4; question += 1) {
          const [principal, spellings, resource] = [
            pick(["User:ann", "User:ann", "User:bob", "User:admin"]),
            pick(ADDRESSES),
            anyResource()
          ]
          const model = { acls: [...acls.values()], allowsWithoutAcl, principal, spellings }
          const access = authorizer.accessOf({ principal, peer: `${pick(spellings)}:1`, clientId: null }, "Test")
          for (const operation of OPERATIONS.slice(1)) {
            const isAllowed = access.allows(operation, resource)
            if (isAllowed !== expected(model, operation, resource))
              assert.fail(JSON.stringify({ isAllowed, operation, resource, model }))
            if (principal !== "User:admin") seen.add(`${operation} ${isAllowed}`)
          }
        }
      }
      assert.strictEqual(seen.size, 2 * (OPERATIONS.length - 1), "each operation was allowed and denied")
    }
  )

  it("gives clients the same key of rights, unless principal or a named address differ", () => {
    const authorizer = authorizerOf("enforce", ["Deny * All Topic * 0:0:0:0:0:0:0:1"])
    const keyOf = (principal: string, peer: string) =>
      authorizer.accessOf({ principal, peer, clientId: null }, "Test").permissionsKey()
    const key = keyOf("User:ann", "10.0.0.1:1")
    assert.strictEqual(keyOf("User:ann", "10.0.0.2:2"), key)
    assert.notInclude([keyOf("User:bob", "10.0.0.1:1"), keyOf("User:ann", "::1:1")], key)
  })

  it("gives clients the same key only if the same subnets contain them", () => {
    const authorizer = authorizerOf("enforce", ["Allow * All Topic * 10.0.0.0/8", "Deny * All Topic t 10.1.0.0/16"])
    const keyOf = (host) =>
      authorizer.accessOf({ principal: "User:ann", peer: `${host}:1`, clientId: null }, "Test").permissionsKey()
    const hosts = ["10.0.0.1", "10.2.0.1", "10.1.0.1", "10.1.9.9", "11.0.0.1", "::1"]
    const sharing = () => [...Map.groupBy(hosts, keyOf).values()].map(({ length }) => length)
    assert.deepStrictEqual(sharing(), [2, 2, 2])
    authorizer.policy.index.delete(aclKey(aclOf("Deny * All Topic t 10.1.0.0/16")))
    assert.deepStrictEqual(sharing(), [4, 2])
  })

  it("keeps a bounded number of decisions, and audits a bounded part of a request", () => {
    const authorizer = authorizerOf("enforce")
    const caller = { principal: "User:ann", peer: "10.0.0.1:1", clientId: null }
    const access = authorizer.accessOf(caller, "Test")
    for (let index = 0; index <= authorizationLimits.cachedDecisionsMax; index += 1)
      access.authorize("Read", topicResource(`t${index}`))
    assert.isBelow(authorizer.decisions.clientOf(caller).topics.size, authorizationLimits.cachedDecisionsMax)
    assert.strictEqual(authorizer.audit.countByType.get("Topic"), authorizationLimits.denialsPerRequestMax)
  })
})

describe("ACLs", () => {
  it("are stored by Kafka's codes", () => {
    const acl = aclOf("Deny ann TwoPhaseCommit TransactionalId tx+ ::1")
    assert.strictEqual(aclKey(acl), '[5,"tx",4,"User:ann","::1",15,2]')
    assert.deepStrictEqual(aclOfKey(aclKey(acl)), acl)
  })

  it("change in an order that never allows more than before or after", async () => {
    const keys: Array<string> = []
    const submit = ({ changes }: ChangeSecurity) =>
      Effect.as(
        Effect.sync(() => keys.push(...changes.map(({ key }) => key))),
        { result: "changed" }
      )
    const log = { state: { formatLevel: 3, security: { acls: { rows: new Map() } } }, submit }
    const ordered = ["Deny new", "Allow old", "Allow new", "Deny old"].map((who) => aclOf(`${who} Read Topic t`))
    await Effect.runPromise(
      changeAcls(log as never, { create: [ordered[2]!, ordered[0]!], remove: [ordered[3]!, ordered[1]!] })
    )
    assert.deepStrictEqual(keys, ordered.map(aclKey))
  })

  it.each(["*", "example.org", "10.0.0.0/8", ":::", "::1]/x", ""])("keep the host %j, which is no address", (host) => {
    assert.strictEqual(canonicalHost(host), host)
  })

  it.each([
    ["admin", false],
    ["User:a,User:b", false],
    ["User:a; User:CN=b,O=c;", true]
  ])("super.users %j is valid: %s", (written, isValid) => {
    assert.strictEqual(parseSettings({ "super.users": written }).ok, isValid)
  })

  it("are documented for every API", () => {
    const page = readFileSync(new URL("../../../../docs/reference/permissions.md", import.meta.url), "utf8")
    const table = page.split("\n## ").find((section) => section.startsWith("What each API needs"))!
    assert.includeMembers(
      table.split(/\W+/),
      servedApis.map(({ name }) => name)
    )
  })
})
