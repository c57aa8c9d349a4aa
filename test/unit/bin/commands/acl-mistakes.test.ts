/** Goal: `meridian acls add` refuses patterns, lists and principals that no client has, and nothing else. Method: examples. */
import { assert, it } from "vitest"
import { mistakeOf } from "../../../../bin/commands/acls/mistakes.ts"
import { aclOf } from "../../../samples/acls.ts"

const mistakeWith = (fields) => mistakeOf({ ...aclOf("Deny ann Read Topic orders"), ...fields })

it.each([
  ["user:ann", "capital U"],
  ["Group:ops", "write User:NAME"],
  ["User:", "write User:NAME"],
  ["User: ann", "no space"],
  ["User:ann ", "no space"],
  ["User:ann,User:bob", "repeat the flag"],
  ["User:ann User:bob", "repeat the flag"],
  ["User:ann,bob", "repeat the flag"],
  ["User:CN=ann;User:CN=bob", "repeat the flag"],
  ["User:app-*", "no patterns"],
  ["User:CN=*,O=Example", "no patterns"],
  ["User:CN=app, O=Example", "without spaces"]
])("refuses the principal %j", (principal, advice) => assert.include(mistakeWith({ principal }), advice))

it.each([
  "User:*",
  "User:ann@example.com",
  "User:Ann Lee",
  "User:CN=app,OU=Data Team,O=Example",
  String.raw`User:CN=*.example.com,O=Example\, Inc.`,
  "User:spiffe://example.com/app"
])("accepts the principal %j", (principal) => assert.isUndefined(mistakeWith({ principal })))

it.each(["Topic", "Group", "TransactionalId", "DelegationToken", "User"])(
  "refuses a pattern or a list as the name of a %s",
  (resourceType) => {
    const isRefused = (resourceName, patternType = "Literal") =>
      mistakeWith({ resourceType, resourceName, patternType })?.includes("would match nothing") ?? false
    assert.deepStrictEqual(
      ["app-*", "app.*", "a,b", "app ", "*", "app-1.x"].filter((name) => !isRefused(name)),
      ["*", "app-1.x"]
    )
    assert.deepStrictEqual(
      ["app-*", "*", "app-"].filter((name) => !isRefused(name, "Prefixed")),
      ["app-"]
    )
  }
)

it("accepts the names that only some resources can have", () => {
  assert.isUndefined(mistakeWith({ resourceType: "Group", resourceName: "team a/billing:1" }))
  assert.isUndefined(mistakeWith({ resourceType: "User", resourceName: "User:CN=app,O=Example" }))
})

it("accepts a subnet, and refuses a host name", () => {
  assert.isUndefined(mistakeWith({ host: "2001:db8::/32" }))
  assert.include(mistakeWith({ host: "kafka-1" }), "would match no client")
})
