/** The operations of a registry with the API of Confluent Schema Registry. apicurio.ts replaces some of them. */
import { Effect, Schema } from "effect"
import { schemaLimits } from "./limits.ts"
import { type Call, hasStatus, type RegistryClient, subjectText } from "./registry-client.ts"

const nullable = <S extends Schema.Top>(schema: S) => Schema.optional(Schema.NullOr(schema))
const Subject = Schema.String.check(Schema.isMaxLength(schemaLimits.schemaSubjectLengthMax))
const Place = Schema.Struct({ subject: Subject, version: Schema.Natural })
export type Place = typeof Place.Type

export const Content = Schema.Struct({
  schema: Schema.String,
  /** The default is `AVRO`. */
  schemaType: nullable(Schema.String),
  references: nullable(Schema.Array(Schema.Struct({ name: Schema.String, ...Place.fields }))),
  metadata: nullable(Schema.Unknown),
  ruleSet: nullable(Schema.Unknown)
})
export type Content = typeof Content.Type

const Identified = Schema.Struct({ id: Schema.Natural })
const Stored = Schema.Struct({ ...Identified.fields, ...Content.fields, guid: nullable(Schema.String) })
export type Version = typeof Stored.Type & Place

const Config = Schema.Record(Schema.String, Schema.Unknown)
const Mode = Schema.Struct({ mode: Schema.String })

const IMPORT_ADVICE =
  "which keeps the ids: set mode.mutability=true in Confluent's registry, or upgrade the target, such as Karapace to 6.2.4"

/** Every read includes what is soft-deleted, except `listVersions` with `live`, and `isLive`. */
export interface Registry {
  /** Whether an import also takes the unused numbers before its version, so that they can no longer be imported. */
  readonly fillsGaps: boolean
  /** Whether a list has ended without an empty or a shorter page, so that it may be incomplete (list-check.ts). */
  readonly hasIgnoredOffset: () => boolean
  readonly listSubjects: Call<ReadonlySet<string>>
  readonly listVersions: (subject: string, kind: "all" | "live") => Call<ReadonlySet<number>>
  readonly readVersion: (place: Place) => Call<Version | undefined>
  readonly isLive: (place: Place) => Call<boolean>
  /** Returns the versions that have this id. */
  readonly findUses: (id: number) => Call<ReadonlyArray<Place>>
  /** Returns the id of an equivalent schema in the subject. */
  readonly lookUp: (subject: string, content: Content) => Call<number | undefined>
  /** Returns the config that applies to the subject, or the global one. */
  readonly readConfig: (subject?: string) => Call<Readonly<Record<string, unknown>>>
  readonly setLevel: (level: unknown, subject?: string) => Call<void>
  readonly softDelete: (place: Place) => Call<unknown>
  /** Stores the version with its id and its number, unless the subject already has that number. */
  readonly importVersion: (version: Version) => Call<unknown>
  /** Makes the subject accept ordinary registrations, if an agent has failed during `importVersion`. */
  readonly endImport: (subject: string) => Call<unknown>
}

export const makeRegistry = (client: RegistryClient): Registry => {
  const { url, query, change } = client
  const urlOf = (kind: string, subject?: string): string =>
    subject === undefined ? `${url}/${kind}` : `${url}/${kind}/${encodeURIComponent(subject)}`
  const versionsUrlOf = (subject: string): string => `${urlOf("subjects", subject)}/versions`
  const versionUrlOf = ({ subject, version }: Place): string => `${versionsUrlOf(subject)}/${version}`
  let hasIgnoredOffset = false
  const onRepeat = (): void => void (hasIgnoredOffset = true)
  const [listNames, listNumbers] = [makeLister(client, Subject, onRepeat), makeLister(client, Schema.Natural, onRepeat)]
  const required = <A>(found: A | undefined): Call<A> =>
    found === undefined
      ? client.error("does not have the API of a schema registry: check its url")
      : Effect.succeed(found)
  const readVersion: Registry["readVersion"] = ({ subject, version }) =>
    Effect.map(
      query(Stored, `${versionUrlOf({ subject, version })}?deleted=true`),
      (found) => found && { ...found, subject, version }
    )
  const readConfig: Registry["readConfig"] = (subject) =>
    Effect.flatMap(query(Config, `${urlOf("config", subject)}?defaultToGlobal=true`), (config) =>
      config === undefined && subject !== undefined ? readConfig() : required(config)
    )
  const readMode = (subject: string) => Effect.map(query(Mode, urlOf("mode", subject)), (found) => found?.mode)
  const remove = (what: string) => Effect.catchIf(change("DELETE", what), hasStatus(404), () => Effect.void)
  return {
    fillsGaps: false,
    hasIgnoredOffset: () => hasIgnoredOffset,
    // The prefix selects all contexts. A registry without contexts ignores it, or finds no subject that starts with it.
    listSubjects: Effect.gen(function* () {
      const names = yield* Effect.flatMap(listNames(`${url}/subjects?deleted=true`), required)
      return names.union(new Set(yield* listNames(`${url}/subjects?deleted=true&subjectPrefix=%3A*%3A`)))
    }),
    listVersions: (subject, kind) =>
      Effect.map(listNumbers(`${versionsUrlOf(subject)}?deleted=${kind === "all"}`), (all) => new Set(all)),
    readVersion,
    isLive: (place) => Effect.map(query(Identified, versionUrlOf(place)), (found) => found !== undefined),
    findUses: (id) =>
      Effect.map(query(Schema.Array(Place), `${url}/schemas/ids/${id}/versions?deleted=true`), (all) => all ?? []),
    lookUp: (subject, { schema, schemaType, references }) =>
      query(Identified, `${urlOf("subjects", subject)}?deleted=true`, { schema, schemaType, references }).pipe(
        Effect.map((found) => found?.id)
      ),
    readConfig,
    setLevel: Effect.fnUntraced(function* (compatibility, subject) {
      yield* change("PUT", urlOf("config", subject), { compatibility })
      // The subject then follows later changes of the global level.
      if (subject !== undefined && compatibility === levelOf(yield* readConfig()))
        yield* remove(urlOf("config", subject))
    }),
    softDelete: (place) => remove(versionUrlOf(place)),
    // Only the subject is in IMPORT mode, and only briefly, so the target stays usable however the mirror ends.
    importVersion: Effect.fnUntraced(function* ({ subject, guid: _guid, ...stored }) {
      const modeUrl = urlOf("mode", subject)
      if ((yield* readMode(subject))?.startsWith("READONLY"))
        return yield* client.refusal(`has ${subjectText(subject)} in a read-only mode`)
      const register = Effect.gen(function* () {
        // Without `force`, Confluent's registry would permanently delete the subject's soft-deleted versions.
        yield* Effect.catchIf(
          change("PUT", `${modeUrl}?force=true`, { mode: "IMPORT" }),
          hasStatus(404, 405, 422, 501),
          ({ status }) => client.error(`does not allow the mode IMPORT (HTTP ${status}), ${IMPORT_ADVICE}`)
        )
        // An import replaces an existing version. The mode keeps producers from adding one after this check.
        if ((yield* readVersion({ subject, version: stored.version })) !== undefined) return
        yield* change("POST", versionsUrlOf(subject), stored)
      })
      yield* Effect.onError(register, () =>
        Effect.ignore(Effect.timeout(remove(modeUrl), schemaLimits.schemaRequestMs))
      )
      yield* remove(modeUrl)
    }),
    endImport: (subject) =>
      Effect.flatMap(readMode(subject), (mode) => (mode === "IMPORT" ? remove(urlOf("mode", subject)) : Effect.void))
  }
}

export const levelOf = (config: Readonly<Record<string, unknown>>): unknown => config["compatibilityLevel"]

/**
 * Returns a function that reads all pages of a list, or returns undefined for the status 404.
 *
 * A registry may lower the page size without notice. A list is therefore complete only with an empty page, or if its
 * first page is shorter than an earlier page of this kind of list. A page that only repeats items also ends the list, but
 * proves nothing, and causes a call of `onRepeat`.
 */
const makeLister = <A>({ query, error }: RegistryClient, item: Schema.Decoder<A>, onRepeat: () => void) => {
  const { schemaItemsMax } = schemaLimits
  const Page = Schema.Array(item)
  let longest = 1
  return Effect.fnUntraced(function* (url: string) {
    const items = new Set<A>()
    while (items.size <= schemaItemsMax) {
      const offset = items.size
      const page = yield* query(Page, `${url}&offset=${offset}&limit=${schemaItemsMax + 1}`)
      if (page === undefined && offset === 0) return undefined
      for (const each of page ?? []) items.add(each)
      if (!page?.length || (offset === 0 && page.length < longest)) return items
      if (items.size === offset) {
        onRepeat()
        return items
      }
      longest = Math.max(longest, page.length)
    }
    return yield* error(`lists more than ${schemaItemsMax} subjects or versions`)
  })
}
