/**
 * Uses the native API of Apicurio Registry 3 where its Confluent-compatible API cannot copy a schema.
 *
 * That API accepts the mode IMPORT, but ignores the id and the version of a registration. A schema's id is that of its
 * *content*, which only the import of an archive can choose. Any version with the same bytes and references then gets it.
 */
import { hash } from "node:crypto"
import { createZipArchiveSync, ZipEntry } from "node:zlib"
import { Effect, Schema } from "effect"
import { type Call, hasStatus, type RegistryClient, subjectText } from "./registry-client.ts"
import { Content, levelOf, type Registry, type Version } from "./registry.ts"

const COMPATIBLE_API = /\/apis\/ccompat\/v\d+$/
/** The compatible API lists no more versions of a subject, on any page. */
const LISTED_VERSIONS_MAX = 500

/** Returns `registry` unchanged unless the client's URL is that of Apicurio. */
export const adaptToApicurio = (registry: Registry, client: RegistryClient): Registry => {
  if (!COMPATIBLE_API.test(client.url)) return registry
  const { query, change, error, refusal } = client
  const api = client.url.replace(COMPATIBLE_API, "/apis/registry/v3")
  const artifacts = `${api}/groups/default/artifacts`
  const createVersion = (stored: Version, version: number): Call<unknown> => {
    const { artifactType, contentType, references } = nativeFormOf(stored)
    const firstVersion = { version: String(version), content: { content: stored.schema, contentType, references } }
    const create = change("POST", `${artifacts}?ifExists=CREATE_VERSION`, {
      artifactId: stored.subject,
      artifactType,
      firstVersion
    })
    // The source may have accepted the version under another compatibility level.
    const createUnchecked = Effect.flatMap(registry.readConfig(stored.subject), (config) =>
      Effect.andThen(registry.setLevel("NONE", stored.subject), create).pipe(
        Effect.result,
        Effect.tap(registry.setLevel(levelOf(config), stored.subject)),
        Effect.flatMap(Effect.fromResult)
      )
    )
    return Effect.catchIf(
      create,
      (failure) => version > 1 && hasStatus(400, 409)(failure),
      () => createUnchecked
    )
  }
  return {
    ...registry,
    fillsGaps: true,
    listVersions: (subject, kind) =>
      Effect.tap(registry.listVersions(subject, kind), ({ size }) =>
        size < LISTED_VERSIONS_MAX ? Effect.void : refusal(`cannot list all versions of ${subjectText(subject)}`)
      ),
    // The compatible API hides the versions of a subject that has only deleted ones.
    readVersion: Effect.fnUntraced(function* ({ subject, version }) {
      const found = yield* registry.readVersion({ subject, version })
      if (found !== undefined) return found
      const url = `${artifacts}/${encodeURIComponent(subject)}/versions/${version}`
      const id = (yield* query(Schema.Struct({ contentId: Schema.Natural }), url))?.contentId
      if (id === undefined) return undefined
      // Apicurio can be configured to use other ids than those of the contents.
      const isUsed = (yield* registry.findUses(id)).some((use) => use.subject === subject && use.version === version)
      const content = isUsed ? yield* query(Content, `${client.url}/schemas/ids/${id}`) : undefined
      return content && { ...content, id, subject, version }
    }),
    importVersion: Effect.fnUntraced(function* (stored) {
      const { subject, version, id } = stored
      const last = Math.max(0, ...(yield* registry.listVersions(subject, "all")))
      if (last >= version) return
      if (version >= LISTED_VERSIONS_MAX) return yield* refusal("could not list so many versions")
      const readContent = client.send({ method: "GET", url: `${api}/ids/contentIds/${id}` })
      const content = yield* Effect.catchIf(readContent, hasStatus(404), () =>
        Effect.andThen(importContent(client, api, stored), readContent)
      )
      // A version with other bytes would get a new id.
      if (content !== stored.schema) return yield* error(`has another text under the id ${id}`)
      // Versions are numbered without gaps, so soft-deleted copies take the numbers that the source has deleted permanently.
      for (let next = last + 1; next <= version; next += 1) {
        yield* createVersion(stored, next)
        const isRight = (yield* registry.readVersion({ subject, version: next }))?.id === id
        if (next < version || !isRight) yield* registry.softDelete({ subject, version: next })
        if (isRight) continue
        // Apicurio deletes unused contents once an hour, which can fall between the two requests.
        yield* change("DELETE", `${client.url}/subjects/${encodeURIComponent(subject)}/versions/${next}?permanent=true`)
        return yield* error(`has assigned another id than ${id}, so the version was removed again`)
      }
    }),
    endImport: () => Effect.void
  }
}

/** The order of a reference's fields is part of the content's hash. */
const nativeFormOf = ({ schemaType, references }: Content) => ({
  artifactType: schemaType ?? "AVRO",
  contentType: schemaType === "PROTOBUF" ? "application/x-protobuf" : "application/json",
  references: (references ?? []).map(({ subject, version, name }) => ({
    groupId: null,
    artifactId: subject,
    version: String(version),
    name
  }))
})

/** Apicurio skips a content whose id or hash it already has, and continues its own ids after the highest imported one. */
const importContent = ({ send }: RegistryClient, api: string, stored: Version): Call<unknown> => {
  const { references, ...types } = nativeFormOf(stored)
  const serializedReferences = references.length === 0 ? null : JSON.stringify(references)
  const contentHash = hash("sha256", stored.schema + (serializedReferences ?? ""))
  const files = Object.entries({
    "manifest.Manifest.json": JSON.stringify({ systemVersion: "3", exportVersion: "3.0" }),
    "schema.Content.json": JSON.stringify({ contentId: stored.id, contentHash, serializedReferences, ...types }),
    "schema.Content.data": stored.schema
  }).map(([name, text]) => ZipEntry.createSync(name, Buffer.from(text)))
  return send({
    method: "POST",
    url: `${api}/admin/import?requireEmptyRegistry=false`,
    headers: { "content-type": "application/zip", "x-registry-preserve-contentid": "true" },
    body: Buffer.concat([...createZipArchiveSync(files)])
  })
}
