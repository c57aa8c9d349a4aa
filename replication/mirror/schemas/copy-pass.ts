/**
 * One pass of the copy of schemas. It compares every version of the source with the target, and only then writes, so a
 * conflict leaves the target unchanged.
 *
 * A pass remembers nothing of earlier ones, because either registry may have changed. Two agents can run it at once.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { parseJson } from "#core/model/json.ts"
import { matchesGlob } from "#core/model/text/glob.ts"
import { mirrorLimits } from "../limits.ts"
import { schemaLimits } from "./limits.ts"
import { type Call, hasStatus, RegistryError, subjectText } from "./registry-client.ts"
import { levelOf, type Place, type Registry, type Version } from "./registry.ts"

export interface PassOptions {
  readonly source: Registry
  readonly target: Registry
  readonly exclude: ReadonlyArray<string>
  /** After the promotion, the target's compatibility levels are its own. */
  readonly isPromoted: boolean
}

export interface Copied {
  readonly subjects: number
  readonly versions: number
  readonly warnings: ReadonlyArray<string>
}

/** A version of the source. It omits the text, so that a pass holds only a few schemas at a time. */
interface Compared extends Place {
  readonly id: number
  /** Its references, and the preceding version of its subject. */
  readonly needs: ReadonlyArray<Place>
  readonly isDeleted: boolean
  inTarget: "missing" | "live" | "deleted"
}

interface Pass extends PassOptions {
  readonly subjects: Map<string, ReadonlyMap<number, Compared>>
  readonly warn: (warning: string) => void
  items: number
}

export const copySchemas = Effect.fnUntraced(function* (options: PassOptions): Effect.fn.Return<Copied, RegistryError> {
  const { source, target, exclude, isPromoted } = options
  const warnings = new Set<string>()
  const warn = (warning: string): void =>
    void (warnings.size < mirrorLimits.mirrorProblemsShown && warnings.add(warning))
  const pass: Pass = { ...options, subjects: new Map(), warn, items: 0 }
  const names = [...(yield* source.listSubjects)].filter(
    (name) => !exclude.some((pattern) => matchesGlob(pattern, name))
  )
  // A wrong address has no subjects either, so the target must prove that it is a registry.
  yield* target.readConfig()
  const concurrently = { concurrency: schemaLimits.schemaSubjectsAtOnce, discard: true } as const
  yield* Effect.forEach(names, (name) => compareSubject(pass, name), concurrently)
  const ordered = inDependencyOrder(pass.subjects)
  for (const each of ordered) if (each.inTarget === "missing") yield* copyVersion(pass, each)
  // A registry refuses to delete a version that a live one references.
  for (const each of ordered.toReversed()) yield* copyDeletion(pass, each)
  yield* Effect.forEach(names, target.endImport, concurrently)
  if (!isPromoted) {
    yield* copyLevel(pass, undefined)
    yield* Effect.forEach(pass.subjects.keys(), (name) => copyLevel(pass, name), concurrently)
  }
  return { subjects: pass.subjects.size, versions: ordered.length, warnings: [...warnings] }
})

const placeText = ({ subject, version }: Place): string => `${subjectText(subject)}, version ${version}`

const stop = (message: string): RegistryError => new RegistryError({ message })

const conflict = (place: Place, what: string): RegistryError =>
  stop(
    `${placeText(place)}: ${what}, so nothing more is copied: delete the target's schema permanently, use another target, or add the subject to schemas.exclude`
  )

const compareSubject = Effect.fnUntraced(function* (pass: Pass, subject: string) {
  const { source, target } = pass
  // Each context has its own ids, and a URL cannot have a segment of dots.
  if (/^(:\.|\.{0,2}$)/.test(subject) || !subject.isWellFormed())
    return yield* stop(`${subjectText(subject)} is in a context, or has an invalid name: add it to schemas.exclude`)
  // In this order, a version that is registered meanwhile does not look deleted.
  const list = (registry: Registry) =>
    Effect.all([registry.listVersions(subject, "all"), registry.listVersions(subject, "live")])
  const [[all, live], [copies, liveCopies]] = yield* Effect.all([list(source), list(target)], { concurrency: 2 })
  const versions = new Map<number, Compared>()
  const numbers = [...all].toSorted((left, right) => left - right)
  for (const [index, version] of numbers.entries()) {
    const stored = yield* readListed(source, { subject, version })
    const needs = (stored.references ?? []).map((each) => ({ subject: each.subject, version: each.version }))
    pass.items += needs.push({ subject, version: numbers[index - 1] ?? 0 })
    if (pass.items > schemaLimits.schemaItemsMax)
      return yield* stop(`the source has more than ${schemaLimits.schemaItemsMax} versions and references`)
    const inTarget = !copies.has(version) ? "missing" : liveCopies.has(version) ? "live" : "deleted"
    yield* inTarget === "missing" ? checkId(pass, stored) : checkCopy(pass, stored)
    versions.set(version, { subject, version, id: stored.id, needs, isDeleted: !live.has(version), inTarget })
  }
  if (versions.size > 0) pass.subjects.set(subject, versions)
  else pass.warn(`${subjectText(subject)}: the source lists it, but returns no versions`)
})

const readListed = (source: Registry, place: Place): Call<Version> =>
  Effect.flatMap(source.readVersion(place), (stored) =>
    stored === undefined
      ? stop(`${placeText(place)}: the source lists it, but does not return it`)
      : Effect.succeed(stored)
  )

/** Fails if the target uses the version's id for another schema. */
const checkId = Effect.fnUntraced(function* ({ target }: Pass, stored: Version) {
  const [use] = yield* target.findUses(stored.id)
  const other = use && (yield* target.readVersion(use))
  if (use === undefined || (other !== undefined && (yield* isSameSchema(target, other, stored)))) return
  return yield* conflict(stored, `the target uses its id ${stored.id} for another schema, in ${placeText(use)}`)
})

/** Fails unless the target has the version, with its id and its schema. */
const checkCopy = Effect.fnUntraced(function* ({ target, warn }: Pass, stored: Version) {
  const copy = yield* target.readVersion(stored)
  if (copy === undefined) return yield* conflict(stored, "the target has not stored it under this number")
  if (copy.id !== stored.id)
    return yield* conflict(stored, `its id is ${stored.id} at the source, but ${copy.id} in the target`)
  if (!(yield* isSameSchema(target, copy, stored))) return yield* conflict(stored, "the target has another schema")
  if ((stored.metadata && !copy.metadata) || (stored.ruleSet && !copy.ruleSet))
    warn(`${subjectText(stored.subject)}: the target has not stored its metadata or rules`)
})

/** A registry may reformat a schema, so the target decides whether two different texts are equivalent. */
const isSameSchema = (target: Registry, copy: Version, stored: Version): Call<boolean> => {
  const formOf = ({ schema, schemaType, references }: Version) => [
    parseJson(schema) ?? schema,
    schemaType ?? "AVRO",
    references ?? []
  ]
  if (isDeepStrictEqual(formOf(copy), formOf(stored))) return Effect.succeed(true)
  return target.lookUp(copy.subject, stored).pipe(
    Effect.catchIf(hasStatus(422), () => Effect.undefined),
    Effect.map((id) => id === copy.id)
  )
}

/** Orders the versions so that each follows those that it needs. */
const inDependencyOrder = (subjects: Pass["subjects"]): ReadonlyArray<Compared> => {
  const ordered = new Set<Compared>()
  const started = new Set<Compared>()
  const stack = [...subjects.values()].flatMap((versions) => [...versions.values()])
  while (stack.length > 0) {
    const each = stack.at(-1)!
    if (started.has(each)) ordered.add(stack.pop()!)
    else {
      started.add(each)
      for (const { subject, version } of each.needs) {
        const needed = subjects.get(subject)?.get(version)
        if (needed !== undefined && !started.has(needed)) stack.push(needed)
      }
    }
  }
  return [...ordered]
}

const copyVersion = Effect.fnUntraced(function* (pass: Pass, compared: Compared) {
  const stored = yield* readListed(pass.source, compared)
  if (stored.id !== compared.id)
    return yield* stop(`${placeText(stored)}: it has changed at the source during the copy`)
  // A registry may not add a version while the subject has a live one with the same id.
  for (const earlier of pass.subjects.get(stored.subject)!.values())
    if (earlier.id === stored.id) yield* copyDeletion(pass, earlier)
  yield* Effect.mapError(pass.target.importVersion(stored), ({ message }) => stop(`${placeText(stored)}: ${message}`))
  yield* checkCopy(pass, stored)
  compared.inTarget = "live"
})

/** A soft-deleted version keeps its id, so a difference leaves every record readable, and is only a warning. */
const copyDeletion = Effect.fnUntraced(function* ({ source, target, warn }: Pass, compared: Compared) {
  const { isDeleted, inTarget } = compared
  if (!isDeleted && inTarget === "deleted") warn(`${placeText(compared)}: it is deleted only in the target`)
  // The pages of a list shift when a version is deleted, which can hide a live one.
  if (!isDeleted || inTarget !== "live" || (yield* source.isLive(compared))) return
  compared.inTarget = "deleted"
  yield* Effect.catchIf(target.softDelete(compared), hasStatus(409, 422), ({ message }) =>
    Effect.sync(() => warn(`${placeText(compared)}: it is deleted only at the source: ${message}`))
  )
})

const copyLevel = Effect.fnUntraced(function* ({ source, target, warn }: Pass, subject: string | undefined) {
  const [wanted, current] = yield* Effect.all([source.readConfig(subject), target.readConfig(subject)], {
    concurrency: 2
  })
  const level = levelOf(wanted)
  if (typeof level === "string" && level !== levelOf(current)) yield* target.setLevel(level, subject)
  for (const [name, value] of Object.entries(wanted)) {
    if (!value || name === "compatibilityLevel" || isDeepStrictEqual(value, current[name])) continue
    const scope = subject === undefined ? "the registry" : subjectText(subject)
    warn(`${scope}: the config ${/^\w{1,64}$/.test(name) ? name : "with an invalid name"} is not copied`)
  }
})
