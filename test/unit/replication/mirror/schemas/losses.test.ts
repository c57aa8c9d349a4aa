/**
 * Goal: what a target cannot take blocks only what depends on it, and is a difference that the operator can accept.
 * Method: two fake registries, of which the target rejects versions or drops their fields.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { acceptedNamesProblem } from "#replication/mirror/differences/difference.ts"
import { openOf, referenceTo, setUp } from "./two-registries.ts"

const ruleSet = { domainRules: [{ name: "encrypt", type: "ENCRYPT", disabled: false }] }
const metadata = { tags: { "**.card": ["secret"] }, properties: { owner: "shop" } }

it.effect.each([42201, 50001])("copies all but a version that gets the error %d, and those that reference it", (code) =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "bad")
    source.add("a", "later")
    source.add("b", "direct", referenceTo("a", 1))
    source.add("c", "indirect", referenceTo("b", 1))
    source.add("d", "other", referenceTo("a", 2))
    target.rejects = ({ schema }) => (schema === "bad" ? code : undefined)
    const copied = yield* copy()
    assert.deepStrictEqual(target.describe(), ["a 2 2 later", "d 1 5 other"])
    assert.deepStrictEqual(openOf(copied), ["schema/a/1", "schema/b/1", "schema/c/1"])
    assert.include(copied, { subjects: 2, versions: 2 })
    assert.include(copied.differences[0]!.description, `error ${code}`)
    assert.include(copied.differences[1]!.description, "it references subject a, version 1, which is not copied")
    assert.isEmpty(target.modes)
    assert.deepStrictEqual(openOf(yield* copy({ accepted: ["schema/a/1"] })), ["schema/b/1", "schema/c/1"])

    target.rejects = () => undefined
    assert.isEmpty((yield* copy()).differences)
    assert.deepStrictEqual(target.describe(), source.describe())
  })
)

it.effect("names a reference that the source has lost, and a version that it does not return", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("address", "address", { version: 2 })
    source.add("orders", "old", { isDeleted: true, ...referenceTo("address", 1) })
    source.add("orders", "new", referenceTo("address", 2))
    source.add("users", "user")
    source.intercept = (request) => (request.endsWith("users/versions/1") ? { status: 422, text: "" } : undefined)
    const { differences } = yield* copy()
    assert.deepStrictEqual(target.describe(), ["address 2 1 address", "orders 2 3 new"])
    assert.match(differences[0]!.description, /orders, version 1 .* address, version 1, which the source does not list/)
    assert.match(differences[1]!.description, /users, version 1 .* the source registry rejected GET/)
  })
)

it.effect("imports a version without its rules or metadata only as far as that is accepted", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "ruled", { ruleSet })
    source.add("b", "tagged", { metadata })
    source.add("c", "owned", { metadata: { properties: metadata.properties } })
    target.rejects = (version) => (/"(ruleSet|tags)"/.test(JSON.stringify(version)) ? 42201 : undefined)
    const copied = yield* copy()
    assert.deepStrictEqual(openOf(copied), ["schema/a/1", "schema/b/1"])
    assert.match(copied.differences.flatMap(({ fixes }) => fixes).join(), /schema\/rules.*schema\/metadata/)
    assert.deepStrictEqual(openOf(yield* copy({ accepted: ["schema/rules"] })), ["schema/b/1"])
    assert.isEmpty(openOf(yield* copy({ accepted: ["schema/rules", "schema/metadata"] })))
    assert.deepStrictEqual(target.describe(), source.describe())
    assert.deepStrictEqual(target.versions.at(-1)!.metadata, { properties: metadata.properties })
    assert.deepStrictEqual(openOf(yield* copy()), ["schema/metadata", "schema/rules"])
  })
)

it.effect.each([
  [{ ruleSet }, {}, ["schema/rules"]],
  [{ ruleSet }, { ruleSet: { domainRules: [{ name: "encrypt", type: "ENCRYPT" }] } }, []],
  [{ ruleSet: { domainRules: [] }, metadata: { properties: { "confluent:version": "1" } } }, {}, []],
  [{ metadata }, { metadata: { properties: metadata.properties } }, ["schema/metadata"]],
  [{ guid: "one" }, {}, ["schema/guids"]],
  [{ guid: "one" }, { guid: "other" }, ["schema/guids"]],
  [{ guid: "one" }, { guid: "one" }, []]
] as const)("compares the fields of a version with those of its copy: %j", ([fields, copied, expected]) =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "text", fields)
    target.add("a", "text", copied)
    assert.deepStrictEqual(openOf(yield* copy()), [...expected])
  })
)

it.effect("reports the rules that a config adds to later versions, until the target has that config", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    const config = { compatibilityLevel: "BACKWARD", defaultRuleSet: ruleSet }
    source.configs.set("", config)
    assert.deepStrictEqual(openOf(yield* copy()), ["schema/rules"])
    target.configs.set("", config)
    assert.isEmpty(openOf(yield* copy()))
  })
)

it("lets a loss be accepted only when every agent knows its name", () => {
  assert.include(
    acceptedNamesProblem({ formatLevel: 7 }, ["broker/x", "schema/a/1"]),
    "schema/a/1 needs format level 8"
  )
  assert.isUndefined(acceptedNamesProblem({ formatLevel: 8 }, ["schema/a/1"]))
})
