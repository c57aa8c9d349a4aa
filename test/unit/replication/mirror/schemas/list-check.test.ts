/**
 * Goal: a pass reports a list that may be incomplete, and accepts a complete one of a registry that ignores paging.
 * Method: two fake registries, of which the source cuts its lists.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { setUp } from "./two-registries.ts"

it.effect.each([
  { hidden: "a subject with the next id", subject: "c", fields: {} },
  { hidden: "a subject after deleted ids", subject: "c", fields: { id: 100_012 } },
  { hidden: "a subject with an older id", subject: "c", fields: { id: 99_995 } },
  { hidden: "a subject that shares an id", subject: "c", fields: { id: 100_001, schema: "first" } },
  { hidden: "a soft-deleted subject", subject: "c", fields: { isDeleted: true } },
  { hidden: "a version", subject: "b", fields: {} }
])("finds $hidden behind the end of a list, and copies what is listed", ({ subject, fields }) =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "first", { id: 100_001 })
    for (const schema of ["second", "third"]) source.add("b", schema)
    const { version } = source.add(subject, "hidden", fields)
    source.listedMax = 2
    const { problems } = yield* copy()
    assert.match(problems.join(), new RegExp(`omit subject ${subject}, version ${version}, .*ccompat.max-subjects`))
    assert.lengthOf(target.versions, 3)
    source.listedMax = 3
    assert.isEmpty((yield* copy()).problems)
    assert.deepStrictEqual(target.describe(), source.describe())
  })
)

it.effect("follows the ids of excluded subjects to a hidden one", () =>
  Effect.gen(function* () {
    const { source, copy } = setUp()
    for (let count = 0; count < 30; count++) source.add(`a${count}`, `text ${count}`)
    source.add("b", "hidden")
    source.listedMax = 30
    assert.match((yield* copy({ exclude: ["a*"] })).problems.join(), /omit subject b/)
  })
)

it.effect("trusts a list of 1,000 subjects only if the source pages it", () =>
  Effect.gen(function* () {
    const { source, copy } = setUp()
    for (let count = 0; count < 1_000; count++) source.add(`a${count}`, "text")
    assert.match((yield* copy({ exclude: ["*"] })).problems.join(), /exactly 1000 subjects/)
    source.pageSize = 1_000
    assert.isEmpty((yield* copy({ exclude: ["*"] })).problems)
    assert.notInclude(source.requests.join(), "/schemas/ids")
  })
)

it.effect("does not trust a source that neither pages nor resolves ids", () =>
  Effect.gen(function* () {
    const { source, copy } = setUp()
    source.add("a", "text")
    source.intercept = (request) => (request.includes("/schemas/ids") ? { status: 404, text: "" } : undefined)
    assert.match((yield* copy()).problems.join(), /neither pages its lists nor returns the versions of an id/)
  })
)

it.effect("takes neither a new registration nor an artifact of another type for a hidden subject", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "text")
    source.add("z", "document", { schemaType: "OPENAPI" })
    source.listedMax = 1
    assert.isEmpty((yield* copy()).problems)
    source.versions.pop()
    source.listedMax = 10
    source.add("b", "other")
    target.intercept = (request) => void (request === "PUT /mode/b" && source.add("c", "late"))
    assert.isEmpty((yield* copy()).problems)
    assert.isTrue(source.requests.includes("GET /subjects/c/versions/1"))
  })
)

it.effect.each([403, 404])("reports a subject whose list of versions gets the status %d", (status) =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    for (const subject of ["a", "b"]) source.add(subject, subject)
    source.intercept = (request) => (request === "GET /subjects/a/versions" ? { status, text: "" } : undefined)
    assert.match((yield* copy()).problems.join(), /^subject a: .*schemas\.exclude$/)
    assert.deepStrictEqual(target.describe(), ["b 1 2 b"])
  })
)
