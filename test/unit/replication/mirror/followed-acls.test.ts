/** Goal: ACLs that follow a source allow no more here than there, also on the way. Method: single ACLs under different documents. */
import { assert, describe, it } from "vitest"
import { CLUSTER } from "#core/security/acl.ts"
import { aclKey } from "#core/security/acl-codes.ts"
import { aclChanges, translateAcl, withNamedTopics } from "#replication/mirror/sync/followed-acls.ts"

const acl = (fields = {}) => ({
  resourceType: "Topic",
  resourceName: "orders",
  patternType: "Literal",
  principal: "User:shop",
  host: "*",
  operation: "Write",
  permissionType: "Allow",
  ...fields
})

describe("an ACL of the source", () => {
  const namesOf = (fields, { acls = {}, rename, others = [] } = {}) => {
    const isRenamed = rename !== undefined
    const localNames = new Map([["orders", isRenamed ? "old.orders" : "orders"]])
    const document = { acls, topics: { include: ["*"], exclude: ["test"], rename } }
    const known = { localNames, isRenamed, exists: (name) => name === "local" }
    const found = translateAcl(document, withNamedTopics(document, known, [acl(fields), ...others]), acl(fields))
    return found.map(({ patternType, resourceName }) => `${patternType} ${resourceName}`).join()
  }

  it("holds for copies and topics to come, and not for others of the same name", () => {
    const found = ["orders", "later", "test", "local", "*"].map((resourceName) => namesOf({ resourceName }))
    assert.deepEqual(found, ["Literal orders", "Literal later", "", "", "Literal *"])
  })

  it("goes with its topics to their new names", () => {
    const rename = { "*": "old.*" }
    for (const fields of [{}, { resourceName: "*" }, { patternType: "Prefixed", resourceName: "ord" }]) {
      assert.strictEqual(namesOf(fields, { rename }), "Literal old.orders")
    }
    assert.strictEqual(namesOf({ resourceType: "Group" }, { rename }), "Literal orders")
  })

  it("denies by a pattern as soon as another allows a topic to come", () => {
    const deny = { patternType: "Prefixed", resourceName: "lat", permissionType: "Deny" }
    const others = [acl({ resourceName: "later" })]
    assert.strictEqual(namesOf(deny, { rename: { "*": "old.*" }, others }), "Literal old.later")
  })

  it("makes nobody an administrator unasked", () => {
    assert.isEmpty(namesOf({ ...CLUSTER, operation: "Alter" }))
    assert.isNotEmpty(namesOf({ ...CLUSTER, operation: "Alter" }, { acls: { cluster: true } }))
    assert.isNotEmpty(namesOf({ ...CLUSTER, operation: "IdempotentWrite" }))
  })

  it("is left out by its principal, unless it denies everybody", () => {
    const acls = { include: ["User:billing"] }
    assert.isEmpty(namesOf({}, { acls }))
    assert.isNotEmpty(namesOf({ principal: "User:*", permissionType: "Deny" }, { acls }))
  })

  it("denies an excluded principal where the rights of everybody follow", () => {
    const acls = { exclude: ["User:shop"] }
    assert.isEmpty(namesOf({}, { acls }))
    assert.isNotEmpty(namesOf({ permissionType: "Deny" }, { acls }))
    assert.isEmpty(namesOf({ permissionType: "Deny" }, { acls: { include: ["User:billing"] } }))
  })

  it("takes rights away before any are given", () => {
    const [oldDeny, newDeny] = ["a", "b"].map((resourceName) => acl({ resourceName, permissionType: "Deny" }))
    const [oldAllow, newAllow, ofOther] = ["a", "b", "c"].map((resourceName) => acl({ resourceName }))
    const rows = new Map([oldDeny, oldAllow].map((each) => [aclKey(each), "old"])).set(aclKey(ofOther), "other")
    const { changes } = aclChanges(rows, [newAllow, newDeny], { owner: "old", promoted: new Set() })
    assert.deepEqual(
      changes.map(({ key }) => key),
      [newDeny, oldAllow, newAllow, oldDeny].map(aclKey)
    )
  })
})

describe("after the promotion of an application's topic", () => {
  const group = acl({ resourceType: "Group", operation: "Read" })
  const changedKeys = (before, wanted, promoted = ["orders"]) => {
    const rows = new Map([acl(), ...before].map((each) => [aclKey(each), "old"]))
    const { changes } = aclChanges(rows, [acl(), ...wanted], { owner: "old", promoted: new Set(promoted) })
    return changes.map(({ key }) => key)
  }

  it.for([
    group,
    { ...group, principal: "User:*" },
    acl({ resourceType: "TransactionalId" }),
    acl({ resourceType: "Cluster", resourceName: "kafka-cluster", operation: "IdempotentWrite" })
  ])("$principal is not locked out of its $resourceType", (allow) => {
    const deny = { ...allow, permissionType: "Deny" }
    assert.isEmpty(changedKeys([allow], [deny]))
    assert.lengthOf(changedKeys([allow], [deny], ["another"]), 2)
  })

  it("other principals and other topics still follow the source", () => {
    const others = [{ ...group, principal: "User:billing" }, acl({ resourceName: "payments" })]
    assert.deepEqual(changedKeys(others, []), others.map(aclKey))
  })

  it.for(["Topic", "Group"])("a clean-up at the source does not open a denied %s", (resourceType) => {
    const all = acl({ resourceType, resourceName: "*" })
    const deny = acl({ resourceType, resourceName: "salaries", permissionType: "Deny" })
    assert.isEmpty(changedKeys([all, deny], []))
    assert.isEmpty(changedKeys([{ ...all, principal: "User:*" }, deny], []))
    assert.isEmpty(changedKeys([all, { ...deny, principal: "User:*" }], []))
    assert.deepEqual(changedKeys([all, deny], [all]), [aclKey(deny)])
    const narrower = acl({ resourceType, resourceName: "payments" })
    assert.deepEqual(changedKeys([all], [narrower]), [aclKey(narrower)])
  })

  it("a topic stays closed if its new Deny also covers the promoted topic", () => {
    const deny = acl({ patternType: "Prefixed", resourceName: "ord", permissionType: "Deny" })
    const [covered, other] = ["orders-eu", "payments"].map((resourceName) => acl({ resourceName }))
    assert.deepEqual(changedKeys([], [deny, covered, other]), [aclKey(other)])
  })

  it("the application gets a new permission, unless a withheld Deny may limit it", () => {
    const all = { ...group, resourceName: "*" }
    assert.deepEqual(changedKeys([], [all]), [aclKey(all)])
    assert.isEmpty(changedKeys([], [all, { ...group, permissionType: "Deny" }]))
  })
})
