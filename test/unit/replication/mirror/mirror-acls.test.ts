/** Goal: mirrored ACLs never allow more than the source's, even midway. Method: single ACLs and different documents. */
import { assert, describe, it } from "vitest"
import { CLUSTER } from "#core/security/rules/acl.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { aclChanges, translateAcl, withNamedTopics } from "#replication/mirror/sync/mirror-acls.ts"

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

  it("applies to current and future mirror topics, but not to excluded or local topics", () => {
    const found = ["orders", "later", "test", "local", "*"].map((resourceName) => namesOf({ resourceName }))
    assert.deepEqual(found, ["Literal orders", "Literal later", "", "", "Literal *"])
  })

  it("is translated to the new names of renamed topics", () => {
    const rename = { "*": "old.*" }
    for (const fields of [{}, { resourceName: "*" }, { patternType: "Prefixed", resourceName: "ord" }]) {
      assert.strictEqual(namesOf(fields, { rename }), "Literal old.orders")
    }
    assert.strictEqual(namesOf({ resourceType: "Group" }, { rename }), "Literal orders")
  })

  it("that denies by prefix also covers a future topic that another ACL allows", () => {
    const deny = { patternType: "Prefixed", resourceName: "lat", permissionType: "Deny" }
    const others = [acl({ resourceName: "later" })]
    assert.strictEqual(namesOf(deny, { rename: { "*": "old.*" }, others }), "Literal old.later")
  })

  it("grants cluster administration only if the document enables cluster ACLs", () => {
    assert.isEmpty(namesOf({ ...CLUSTER, operation: "Alter" }))
    assert.isNotEmpty(namesOf({ ...CLUSTER, operation: "Alter" }, { acls: { cluster: true } }))
    assert.isNotEmpty(namesOf({ ...CLUSTER, operation: "IdempotentWrite" }))
  })

  it("is skipped if its principal is not included, unless it denies all principals", () => {
    const acls = { include: ["User:billing"] }
    assert.isEmpty(namesOf({}, { acls }))
    assert.isNotEmpty(namesOf({ principal: "User:*", permissionType: "Deny" }, { acls }))
  })

  it("that denies an excluded principal is copied if the ACLs for `User:*` are copied", () => {
    const acls = { exclude: ["User:shop"] }
    assert.isEmpty(namesOf({}, { acls }))
    assert.isNotEmpty(namesOf({ permissionType: "Deny" }, { acls }))
    assert.isEmpty(namesOf({ permissionType: "Deny" }, { acls: { include: ["User:billing"] } }))
  })

  it("is changed in an order that revokes permissions before it grants any", () => {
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

  it.for(["Topic", "Group"])("deleting ACLs at the source does not grant access to a denied %s", (resourceType) => {
    const all = acl({ resourceType, resourceName: "*" })
    const deny = acl({ resourceType, resourceName: "salaries", permissionType: "Deny" })
    assert.isEmpty(changedKeys([all, deny], []))
    assert.isEmpty(changedKeys([{ ...all, principal: "User:*" }, deny], []))
    assert.isEmpty(changedKeys([all, { ...deny, principal: "User:*" }], []))
    assert.deepEqual(changedKeys([all, deny], [all]), [aclKey(deny)])
    const narrower = acl({ resourceType, resourceName: "payments" })
    assert.deepEqual(changedKeys([all], [narrower]), [aclKey(narrower)])
  })

  it("a topic gets no new Allow if its new Deny is withheld because it covers the promoted topic", () => {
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
