/**
 * Goal: schemas keep their ids in a target that ignores the ids of an import, and no version stays there under another id.
 * Method: the fake registry with the native API of Apicurio. A system test checks the same against the real server.
 */
import { ZipEntry } from "node:zlib"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { adaptToApicurio } from "#replication/mirror/schemas/apicurio.ts"
import { copySchemas } from "#replication/mirror/schemas/copy-pass.ts"
import {
  openClient,
  RegistryHttp,
  type RegistryRequest,
  type RegistryResponse
} from "#replication/mirror/schemas/registry-client.ts"
import { makeRegistry } from "#replication/mirror/schemas/registry.ts"
import { type Side } from "#replication/mirror/schemas/schemas-section.ts"
import { connectFakes, FakeRegistry } from "../../../../fakes/schema-registry.ts"
import { openOf, referenceTo } from "./two-registries.ts"

const API = "/apis/ccompat/v7"
const found = (text: string | undefined): RegistryResponse => ({
  status: text === undefined ? 404 : 200,
  text: text ?? ""
})

class FakeApicurio extends FakeRegistry {
  readonly contents = new Map<number, string>()
  /** Whether unused contents are deleted just before the next version is created. */
  isCleanupDue = false

  override respond(request: RegistryRequest): RegistryResponse | string {
    const { pathname, search } = new URL(request.url)
    const [subject = "", version] = /([^/]+)\/versions\/(\d+)$/.exec(pathname)?.slice(1) ?? []
    const stored = this.versions.find((each) => each.subject === subject && each.version === Number(version))
    if (pathname.endsWith("/admin/import")) return this.#importArchive(request.body as Buffer)
    if (pathname.endsWith("/artifacts")) return this.#createVersion(String(request.body))
    if (pathname.includes("/artifacts/")) return found(stored && JSON.stringify({ contentId: stored.id }))
    const id = Number(/(?:contentIds|schemas\/ids)\/(\d+)$/.exec(pathname)?.[1])
    if (pathname.includes("contentIds")) return found(this.contents.get(id))
    if (id > 0) return found(JSON.stringify(this.versions.find((each) => each.id === id)))
    if (search.includes("permanent")) this.versions = this.versions.filter((each) => each !== stored)
    if (search.includes("permanent")) return found("")
    if (stored && this.versions.every((each) => each.subject !== subject || each.isDeleted)) return found(undefined)
    return super.respond({ ...request, url: request.url.replace(API, "") })
  }

  #importArchive(archive: Buffer): RegistryResponse {
    const [, entity, data] = Array.from(ZipEntry.read(archive), (entry) => entry.contentSync().toString())
    this.contents.set((JSON.parse(entity!) as { contentId: number }).contentId, data!)
    return found("")
  }

  #createVersion(body: string): RegistryResponse {
    const { artifactId, firstVersion } = JSON.parse(body) as {
      artifactId: string
      firstVersion: { content: { content: string } }
    }
    const schema = firstVersion.content.content
    const level = this.configs.get(artifactId) ?? this.configs.get("")
    if (schema === "incompatible" && !JSON.stringify(level).includes("NONE")) return { status: 409, text: "" }
    if (schema === "invalid") return { status: 400, text: "" }
    if (this.isCleanupDue) this.contents.clear()
    this.isCleanupDue = false
    this.add(artifactId, schema, { id: this.contents.entries().find(([, text]) => text === schema)?.[0] ?? 99 })
    return found("")
  }
}

const setUp = () => {
  const [source, target] = [new FakeApicurio(), new FakeApicurio()]
  const accepted: Array<string> = []
  const open = (side: Side) =>
    Effect.map(openClient(side, { url: `http://${side}${API}` }, "env:SCHEMA_REGISTRY@source+target"), (client) =>
      adaptToApicurio(makeRegistry(client), client)
    )
  const copy = Effect.all({ source: open("source"), target: open("target") }).pipe(
    Effect.flatMap((registries) => copySchemas({ ...registries, exclude: [], accepted, isPromoted: true })),
    Effect.provideService(RegistryHttp, connectFakes({ source, target }))
  )
  return { source, target, accepted, copy, problem: Effect.map(Effect.flip(copy), ({ message }) => message) }
}

it.effect("keeps shared ids, gaps, incompatible versions and deleted subjects", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "shared", { id: 7 })
    source.add("a", "incompatible", { version: 3 })
    source.add("b", "shared")
    source.add("c", "retired", { isDeleted: true })
    for (const _ of ["first", "again"]) assert.isEmpty((yield* copy).warnings)
    assert.sameMembers([...target.describe()], [...source.describe(), "a 2 8 incompatible deleted"])
    assert.deepStrictEqual(target.configs, source.configs)
  })
)

it.effect("leaves no version under another id", () =>
  Effect.gen(function* () {
    const { source, target, copy, problem } = setUp()
    source.add("a", "text")
    target.contents.set(1, "unused")
    assert.match(yield* problem, /has another text under the id 1/)
    target.contents.clear()
    target.isCleanupDue = true
    assert.match(yield* problem, /has assigned another id than 1/)
    assert.isEmpty(target.versions)
    yield* copy
    assert.deepStrictEqual(target.describe(), source.describe())
  })
)

it.effect("refuses a subject whose versions Apicurio cannot list", () =>
  Effect.gen(function* () {
    const { source, target, copy } = setUp()
    source.add("a", "text", { version: 500 })
    assert.match((yield* copy).differences[0]!.description, /the target registry could not list so many versions/)
    assert.isEmpty(target.versions)
    for (let count = 1; count < 500; count++) source.add("a", "text")
    assert.match((yield* copy).problems.join(), /the source registry cannot list all versions of subject a/)
  })
)

it.effect("gives the number of a rejected version to a later one only once its loss is accepted", () =>
  Effect.gen(function* () {
    const { source, target, accepted, copy } = setUp()
    for (const schema of ["invalid", "later"]) source.add("a", schema)
    source.add("b", "dependent", referenceTo("a", 1))
    source.add("c", "other")
    assert.deepStrictEqual(openOf(yield* copy), ["schema/a/1", "schema/a/2", "schema/b/1"])
    assert.deepStrictEqual(target.describe(), ["c 1 4 other"])
    accepted.push("schema/a/1")
    // The target would resolve the reference to the copy that fills the gap.
    for (const _ of ["first", "again"]) assert.deepStrictEqual(openOf(yield* copy), ["schema/b/1"])
    assert.deepStrictEqual(target.describe(), ["a 1 2 later deleted", "a 2 2 later", "c 1 4 other"])
  })
)
