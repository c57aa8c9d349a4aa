/**
 * Goal: a pass gives the target the source's ids, versions and levels, overwrites nothing, and copes with paging and rate limits.
 * Method: two fake registries behind the HTTP port, and the test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { withLimits } from "../../../../support/limits.ts"
import { referenceTo, setUp } from "./two-registries.ts"

describe("a pass", () => {
  it.effect.each([0, 1, 2, 3])("copies ids, numbers, deletions and levels from pages of %d", (pageSize) =>
    Effect.gen(function* () {
      const { source, target, copy } = setUp()
      source.pageSize = target.pageSize = pageSize
      // A reference points to a later subject, and to a later version with a lower id.
      source.add("a/order", "order", { id: 3, ...referenceTo("z", 5) })
      source.add("z", "first", { id: 40, version: 2 })
      source.add("z", "second", { id: 7, version: 5, ...referenceTo("m", 2) })
      source.add("m", "shared", { isDeleted: true })
      source.add("m", "shared")
      source.add("old-part", "part", { isDeleted: true })
      source.add("old-whole", "whole", { isDeleted: true, ...referenceTo("old-part", 1) })
      source.add("__other", "shared")
      source.configs.set("", { compatibilityLevel: "FULL" }).set("z", { compatibilityLevel: "NONE" })
      target.configs.set("m", { compatibilityLevel: "FORWARD" })

      assert.deepStrictEqual(yield* copy(), { subjects: 6, versions: 8, problems: [], differences: [], warnings: [] })
      assert.deepStrictEqual(target.describe(), source.describe())
      assert.deepStrictEqual(target.configs, source.configs)
      assert.isEmpty(target.modes)
      assert.isEmpty(source.writes)

      const { length } = target.writes
      yield* copy()
      assert.lengthOf(target.writes, length)
    })
  )

  it.effect.each([
    {
      subject: "other",
      fields: { id: 2 },
      expected: /subject b, version 1: .* its id 2 for another schema, in subject other/
    },
    {
      subject: "b",
      fields: { id: 9 },
      expected: /subject b, version 1: its id is 2 at the source, but 9 in the target/
    },
    { subject: "b", fields: { id: 2 }, expected: /subject b, version 1: the target has another schema/ },
    { subject: "other", fields: { id: 2, isDeleted: true }, expected: /its id 2 for another schema/ }
  ])("writes nothing if the target has $subject with $fields", ({ subject, fields, expected }) =>
    Effect.gen(function* () {
      const { source, target, copy, problem } = setUp()
      for (const name of ["a", "b"]) source.add(name, `schema ${name}`)
      target.add(subject, "foreign", fields)
      assert.match(yield* problem, expected)
      assert.isEmpty(target.writes)
      assert.include(yield* copy({ exclude: ["b*"] }), { subjects: 1 })
    })
  )

  it.effect("does not replace a version that a producer registers in the target during the pass", () =>
    Effect.gen(function* () {
      const { source, target, problem } = setUp()
      source.add("a", "copied")
      target.intercept = (request) => void (request === "PUT /mode/a" && target.add("a", "foreign", { id: 5 }))
      assert.match(yield* problem, /its id is 1 at the source, but 5 in the target/)
      assert.deepStrictEqual(target.describe(), ["a 1 5 foreign"])
    })
  )

  it.effect("notices a subject that was deleted permanently and registered again", () =>
    Effect.gen(function* () {
      const { source, copy, problem } = setUp()
      const first = source.add("a", "first")
      yield* copy()
      Object.assign(first, { id: 2, schema: "second" })
      assert.match(yield* problem, /its id is 2 at the source, but 1 in the target/)
    })
  )

  it.effect("accepts a target that reformats schemas, and warns of what it has not copied", () =>
    Effect.gen(function* () {
      const { source, target, copy } = setUp()
      target.format = (schema) => schema.toUpperCase()
      source.add("a", "text")
      source.add("b", "text")
      source.configs.set("a", { compatibilityLevel: "BACKWARD", normalize: true })
      target.add("a", "TEXT", { isDeleted: true })
      assert.sameMembers(
        [...(yield* copy()).warnings],
        ["subject a, version 1: it is deleted only in the target", "subject a: the config normalize is not copied"]
      )
      assert.deepStrictEqual(target.describe(), ["a 1 1 TEXT deleted", "b 1 1 TEXT"])
    })
  )

  it.effect("leaves no subject in the mode IMPORT, and does not change a read-only one", () =>
    Effect.gen(function* () {
      const { source, target, copy, problem } = setUp()
      source.add("a", "text")
      target.modes.set("a", "READONLY")
      assert.match((yield* copy()).differences[0]!.description, /subject a in a read-only mode/)
      target.modes.clear()
      target.intercept = (request) => (request.startsWith("POST") ? "ECONNRESET" : undefined)
      assert.match(yield* problem, /ECONNRESET/)
      assert.isEmpty(target.modes)
      target.intercept = (request) => (request.startsWith("DELETE") ? "ECONNRESET" : undefined)
      yield* problem
      target.intercept = () => undefined
      yield* copy()
      assert.isEmpty(target.modes)
    })
  )

  it.effect("does not delete a version that a shifted page has hidden, or change a level after the promotion", () =>
    Effect.gen(function* () {
      const { source, target, copy } = setUp()
      source.add("a", "text")
      target.configs.set("a", { compatibilityLevel: "FULL" })
      const respond = source.respond.bind(source)
      source.respond = (request) =>
        request.url.includes("deleted=false") ? { status: 200, text: "[]" } : respond(request)
      yield* copy({ isPromoted: true })
      assert.deepStrictEqual(target.describe(), ["a 1 1 text"])
      assert.deepStrictEqual(target.configs.get("a"), { compatibilityLevel: "FULL" })
    })
  )

  it.effect.each([":.team:a", "..", ""])("reports the subject %j, and copies the others", (subject) =>
    Effect.gen(function* () {
      const { source, target, copy } = setUp()
      source.add("a", "copied")
      source.add(subject, "text")
      assert.match((yield* copy()).problems.join(), /add it to schemas\.exclude/)
      assert.deepStrictEqual(target.describe(), ["a 1 1 copied"])
      assert.isEmpty((yield* copy({ exclude: [subject] })).problems)
    })
  )

  it.effect.each([405, 422])("names the cause if the target rejects the mode IMPORT with %d", (status) =>
    Effect.gen(function* () {
      const { source, target, problem } = setUp()
      source.add("a", "text")
      target.intercept = (request) => (request === "PUT /mode/a" ? { status, text: "" } : undefined)
      assert.match(yield* problem, /the target registry does not allow the mode IMPORT .*Karapace to 6\.2\.4/)
    })
  )

  it.effect("refuses more subjects or versions than its limit", () =>
    Effect.gen(function* () {
      yield* withLimits({ schemaItemsMax: 2 })
      const { source, problem } = setUp()
      for (const subject of ["a", "a", "b"]) source.add(subject, String(source.versions.length))
      assert.match(yield* problem, /more than 2 versions and references/)
      source.add("c", "text")
      assert.match(yield* problem, /lists more than 2 subjects/)
    })
  )
})

describe("a request", () => {
  it.effect("waits as long as Retry-After says, within the limit", () =>
    Effect.gen(function* () {
      const { source, target, copy } = setUp()
      source.add("a", "text")
      const waitsMs = [7_000, 86_400_000]
      target.intercept = (request) =>
        request.startsWith("POST") && waitsMs.length > 0
          ? { status: 429, text: "", retryAfterMs: waitsMs.shift() }
          : undefined
      yield* copy()
      assert.approximately(yield* Clock.currentTimeMillis, 67_000, 2_000)
      assert.deepStrictEqual(target.describe(), source.describe())
    })
  )

  it.effect.each([
    { status: 429, text: "private", expected: "rejected GET /subjects: HTTP 429" },
    {
      status: 503,
      text: '{"error_code":50001,"message":"private"}',
      expected: "rejected GET /subjects: HTTP 503, error 50001"
    },
    { status: 401, text: '{"error_code":"private"}', expected: "rejected GET /subjects: HTTP 401" },
    { status: 404, text: "private", expected: "does not have the API of a schema registry: check its url" },
    { status: 200, text: '[{"private":1}]', expected: "sent an invalid response to GET /subjects: check its url" }
  ])("fails after HTTP $status, and shows nothing of the body", ({ expected, ...response }) =>
    Effect.gen(function* () {
      const { source, problem } = setUp()
      source.intercept = () => response
      assert.strictEqual(yield* problem, `the source registry ${expected}`)
    })
  )

  it.effect("does not take a target without the API for an empty one", () =>
    Effect.gen(function* () {
      const { target, problem } = setUp()
      target.intercept = () => ({ status: 404, text: "" })
      assert.match(yield* problem, /^the target registry does not have the API/)
    })
  )
})
