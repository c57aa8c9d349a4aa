/**
 * Checks the lists of a source that ignores `offset`. Such a registry returns either everything, as Karapace does, or only
 * the start of a list, as Apicurio does before 3.2, and the responses look the same.
 *
 * Registries assign ids in sequence, so the ids are a second way to find versions. The check looks up every id of the pass,
 * and the ids near any that is in use. Each version that it finds must be listed.
 */
import { Effect } from "effect"
import { schemaLimits } from "./limits.ts"
import { placeText } from "./losses.ts"
import { type Call, isRefusal } from "./registry-client.ts"
import { type Place, type Registry } from "./registry.ts"

export interface Listed {
  readonly source: Registry
  /** The length of the list of subjects, including the excluded ones. */
  readonly subjects: number
  readonly ids: ReadonlySet<number>
  /** Whether the pass has seen the version, or has no use for it. */
  readonly isCovered: (place: Place) => boolean
}

/** The default of Apicurio's setting. */
const SUBJECTS_CAP = 1_000
const FIX = "raise the limit of its lists, which is apicurio.ccompat.max-subjects in Apicurio, or upgrade it"
/** The ids of Apicurio also lead to artifacts that are no subjects, such as OpenAPI documents. */
const SCHEMA_TYPES = new Set(["AVRO", "PROTOBUF", "JSON"])

/** Returns why the lists are not known to be complete, if they are not. */
export const checkLists = Effect.fnUntraced(function* ({ source, subjects, ids, isCovered }: Listed) {
  if (!source.hasIgnoredOffset()) return undefined
  if (subjects === SUBJECTS_CAP)
    return `the source registry lists exactly ${SUBJECTS_CAP} subjects and no further page, so others may be missing: ${FIX}. If it has no others, register one more`
  const { schemaIdGapMax, schemaCheckedIdsMax } = schemaLimits
  const pending = new Set(ids)
  const addNeighbors = (id: number): void => {
    for (let near = Math.max(1, id - schemaIdGapMax); near <= id + schemaIdGapMax; near++) pending.add(near)
  }
  addNeighbors(0)
  let hasFoundUse = false
  for (const id of pending) {
    if (pending.size > schemaCheckedIdsMax) return `the source registry has too many ids to check its lists: upgrade it`
    const uses = yield* source.findUses(id)
    for (const use of uses)
      if (!isCovered(use) && (yield* isHidden(source, use)))
        return `the source registry's lists omit ${placeText(use)}, so others may be missing too: ${FIX}`
    hasFoundUse ||= uses.length > 0
    if (uses.length > 0 || ids.has(id)) addNeighbors(id)
  }
  if (hasFoundUse || ids.size === 0) return undefined
  return "the source registry neither pages its lists nor returns the versions of an id, so subjects may be missing: upgrade it"
})

/** The lists are read again, because the version may have been registered during the pass. */
const isHidden = (source: Registry, place: Place): Call<boolean> =>
  Effect.gen(function* () {
    const stored = yield* Effect.catchIf(source.readVersion(place), isRefusal, () => Effect.undefined)
    if (stored === undefined || !SCHEMA_TYPES.has(stored.schemaType ?? "AVRO")) return false
    if (!(yield* source.listSubjects).has(place.subject)) return true
    return !(yield* source.listVersions(place.subject, "all")).has(place.version)
  })
