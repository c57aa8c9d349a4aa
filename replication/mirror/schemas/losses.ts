/**
 * What a target lacks of the source's schemas, as differences that `accept` in the mirror file can name [pure].
 *
 * `schema/SUBJECT/VERSION` is one version. `schema/rules`, `schema/metadata` and `schema/guids` are fields of any version.
 */
import { isDeepStrictEqual } from "node:util"
import { isObject } from "#core/model/json.ts"
import { differenceNameOf, type Occurrence } from "../differences/difference.ts"
import { subjectText } from "./registry-client.ts"
import { type Place, type Version } from "./registry.ts"

export const placeText = ({ subject, version }: Place): string => `${subjectText(subject)}, version ${version}`

const keyOf = ({ subject, version }: Place): string => `${subject}/${version}`

export const versionNameOf = (place: Place): string => differenceNameOf({ kind: "schema", subject: keyOf(place) })

export interface Obstacle {
  readonly why: string
  readonly fix?: string | undefined
}

export const lostVersion = (place: Place, id: number | undefined, { why, fix }: Obstacle): Occurrence => ({
  kind: "schema",
  subject: keyOf(place),
  description: `${placeText(place)} is not copied: ${why}`,
  affected: `records with ${id === undefined ? "its id" : `the schema id ${id}`}`,
  fix
})

const FIELDS = {
  rules:
    "the target lacks rules, so clients would no longer apply them, for example to encrypt, validate or migrate fields",
  metadata: "the target lacks metadata, by which clients can select a version, and rules can select fields",
  guids:
    "the target lacks the source's GUIDs, so records that have a GUID in a header instead of an id could not be read"
}
type Field = keyof typeof FIELDS

export const lostField = (field: Field, affected: string): Occurrence => ({
  kind: "schema",
  subject: field,
  description: FIELDS[field],
  affected,
  fix: `use a target that supports ${field === "guids" ? "GUIDs" : field}`
})

/** The configs that add rules or metadata to the versions that are registered later. */
export const CONFIG_FIELDS: ReadonlyMap<string, Field> = new Map([
  ["defaultRuleSet", "rules"],
  ["overrideRuleSet", "rules"],
  ["defaultMetadata", "metadata"],
  ["overrideMetadata", "metadata"]
])

/** Returns the fields of a version that its copy lacks, wholly or in part. */
export const lackingFields = (stored: Version, copy: Partial<Version>): ReadonlyArray<Field> => [
  ...(isWithin(stored.ruleSet, copy.ruleSet) ? [] : (["rules"] as const)),
  ...(isWithin(stored.metadata, copy.metadata) ? [] : (["metadata"] as const)),
  ...(isWithin(stored.guid, copy.guid) ? [] : (["guids"] as const))
]

/** A registry may omit what is empty or false, and add its defaults. Confluent's keeps the version's number in its metadata. */
export const isWithin = (wanted: unknown, actual: unknown): boolean => {
  if (typeof wanted !== "object" || wanted === null) return !wanted || wanted === actual
  return Object.entries(wanted).every(
    ([key, value]) => key === "confluent:version" || isWithin(value, (Object(actual) as Record<string, unknown>)[key])
  )
}

/**
 * Returns the forms in which a version may be imported, from the complete one to the one without any field whose loss is
 * accepted. Redpanda rejects rules, and all metadata except `properties`.
 */
export const importedForms = (stored: Version, accepted: ReadonlyArray<string>): ReadonlyArray<Version> => {
  const lacking = lackingFields(stored, {})
  const mayLose = (field: Field): boolean => !lacking.includes(field) || accepted.includes(`schema/${field}`)
  const { ruleSet: _rules, ...withoutRules } = stored
  const reduced = mayLose("rules") ? withoutRules : stored
  const { metadata, ...bare } = reduced
  const properties = isObject(metadata) && metadata["properties"]
  const withProperties = properties ? [{ ...bare, metadata: { properties } }] : []
  const forms = [stored, reduced, ...(mayLose("metadata") ? [...withProperties, bare] : [])]
  return forms.filter((form, index) => !isDeepStrictEqual(form, forms[index - 1]))
}

/** Returns the fix for a version that the target has rejected. */
export const rejectionFix = (stored: Version, accepted: ReadonlyArray<string>): string => {
  const names = lackingFields(stored, { guid: stored.guid })
    .map((field) => `schema/${field}`)
    .filter((name) => !accepted.includes(name))
  const without = `, and accept ${names.join(" and ")} if it lacks support for them, which copies the version without them`
  return `see the target's log for the reason${names.length === 0 ? "" : without}`
}
