/**
 * A schema registry in memory, with the behavior of Confluent's where a copy depends on it: an import needs the mode
 * IMPORT, replaces an existing version, and without `force` that mode purges the subject's soft-deleted versions.
 */
import { Effect } from "effect"
import {
  type ConnectRegistry,
  type RegistryRequest,
  type RegistryResponse
} from "#replication/mirror/schemas/registry-client.ts"
import { type Place, type Version } from "#replication/mirror/schemas/registry.ts"

export type FakeVersion = Version & { isDeleted: boolean }

const ok = (body: unknown): RegistryResponse => ({ status: 200, text: JSON.stringify(body) })
const refusal = (code: number): RegistryResponse => ({
  status: Math.floor(code / 100),
  text: JSON.stringify({ error_code: code, message: "a message of the server" })
})
const isAt = (place: Place) => (each: Place) => each.subject === place.subject && each.version === place.version

export class FakeRegistry {
  versions: Array<FakeVersion> = []
  /** The empty name is the whole registry. */
  readonly configs = new Map<string, object>([["", { compatibilityLevel: "BACKWARD" }]])
  readonly modes = new Map<string, string>()
  /** The method and the path of each request that has reached the registry. */
  readonly requests: Array<string> = []
  /** Zero stands for a registry that ignores `offset` and `limit`. */
  pageSize = 0
  /** A registry that ignores `offset` may also cut its lists. */
  listedMax = Number.POSITIVE_INFINITY
  /** Returns the error code for a version that the registry cannot import. */
  rejects: (version: Version) => number | undefined = () => undefined
  latencyMs = 0
  /** Rewrites the text of a stored schema. */
  format = (schema: string): string => schema
  /** May respond instead of the registry. A string is a failure to respond. */
  intercept: (request: string) => RegistryResponse | string | undefined = () => undefined

  get writes(): ReadonlyArray<string> {
    return this.requests.filter((request) => /^(PUT|DELETE)|^POST .*\/versions/.test(request))
  }

  /** Registers a schema like a producer. `fields` overrides what the registry would choose. */
  add(subject: string, schema: string, fields: Partial<FakeVersion> = {}): FakeVersion {
    const id =
      this.versions.find((each) => each.schema === schema)?.id ??
      Math.max(0, ...this.versions.map((each) => each.id)) + 1
    const version = Math.max(0, ...this.#versionsOf(subject, true).map((each) => each.version)) + 1
    const added = { subject, version, id, schema, isDeleted: false, ...fields }
    this.versions.push(added)
    return added
  }

  describe(): ReadonlyArray<string> {
    return this.versions
      .map((each) => `${each.subject} ${each.version} ${each.id} ${each.schema}${each.isDeleted ? " deleted" : ""}`)
      .toSorted()
  }

  respond({ method, url, body }: RegistryRequest): RegistryResponse | string {
    const { pathname, searchParams: query } = new URL(url)
    const intercepted = this.intercept(`${method} ${pathname}`)
    if (intercepted !== undefined) return intercepted
    this.requests.push(`${method} ${pathname}`)
    const [kind, subject = "", ...rest] = pathname.split("/").slice(1).map(decodeURIComponent)
    const fields = JSON.parse(String(body ?? "{}")) as Version & { mode: string; compatibility: string }
    const withDeleted = query.get("deleted") === "true"
    if (kind === "config") return this.#configure(method, subject, fields.compatibility)
    if (kind === "mode") return this.#changeMode(method, subject, fields.mode, query.has("force"))
    const visible = this.versions.filter(({ isDeleted }) => withDeleted || !isDeleted)
    const paged = (items: ReadonlyArray<unknown>) =>
      ok(
        this.pageSize === 0
          ? items.slice(0, this.listedMax)
          : items.slice(Number(query.get("offset"))).slice(0, this.pageSize)
      )
    if (kind === "schemas") {
      const uses = visible.filter(({ id }) => id === Number(rest[0]))
      return uses.length === 0 ? refusal(40403) : ok(uses)
    }
    const isListed = (name: string) => !name.startsWith(":.") || query.get("subjectPrefix") === ":*:"
    if (subject === "") return paged([...new Set(visible.map((each) => each.subject))].filter(isListed).toSorted())
    if (method === "POST" && rest.length === 1) return this.#import({ ...fields, subject })
    const own = this.#versionsOf(subject, withDeleted)
    if (rest.length === 1) return own.length === 0 ? refusal(40401) : paged(own.map(({ version }) => version))
    const found = own.find((each) =>
      method === "POST" ? each.schema === this.format(fields.schema) : each.version === Number(rest[1])
    )
    if (found === undefined) return refusal(40402)
    if (method !== "DELETE") return ok(found)
    if (this.versions.some(({ references, isDeleted }) => !isDeleted && references?.some(isAt(found))))
      return refusal(42206)
    found.isDeleted = true
    return ok(found.version)
  }

  #versionsOf(subject: string, withDeleted: boolean): ReadonlyArray<FakeVersion> {
    return this.versions.filter((each) => each.subject === subject && (withDeleted || !each.isDeleted))
  }

  #configure(method: string, subject: string, compatibilityLevel: string): RegistryResponse {
    if (method === "PUT") this.configs.set(subject, { compatibilityLevel })
    if (method === "DELETE") this.configs.delete(subject)
    return ok(this.configs.get(subject) ?? this.configs.get(""))
  }

  #changeMode(method: string, subject: string, mode: string, isForced: boolean): RegistryResponse {
    if (method === "PUT") {
      if (!isForced && this.#versionsOf(subject, false).length > 0) return refusal(42205)
      if (!isForced) this.versions = this.versions.filter((each) => each.subject !== subject)
      this.modes.set(subject, mode)
    }
    const current = this.modes.get(subject)
    if (method === "DELETE") this.modes.delete(subject)
    return current === undefined ? refusal(40409) : ok({ mode: current })
  }

  #import(given: Version): RegistryResponse {
    const { subject, id, references } = given
    const schema = this.format(given.schema)
    if (this.modes.get(subject) !== "IMPORT") return refusal(42205)
    const code = this.rejects(given)
    if (code !== undefined) return refusal(code)
    if (references?.some((reference) => !this.versions.some(isAt(reference)))) return refusal(42201)
    if (this.versions.some((each) => each.id === id && each.schema !== schema)) return refusal(42205)
    if (this.#versionsOf(subject, false).some((each) => each.id === id)) return ok({ id })
    this.versions = [...this.versions.filter((each) => !isAt(given)(each)), { ...given, schema, isDeleted: false }]
    return ok({ id })
  }
}

/** Implements the port for registries that are keyed by their hosts. */
export const connectFakes =
  (registries: Readonly<Record<string, FakeRegistry>>): ConnectRegistry =>
  ({ url }) =>
    Effect.succeed(
      Effect.fnUntraced(function* (request: RegistryRequest) {
        const registry = registries[new URL(url).host]!
        if (registry.latencyMs > 0) yield* Effect.sleep(registry.latencyMs)
        const response = registry.respond(request)
        return typeof response === "string" ? yield* Effect.fail(response) : response
      })
    )
