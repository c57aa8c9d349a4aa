/**
 * One pass of the copy of schemas. It compares every version of the source with the target, and only then writes, so a
 * conflict leaves the target unchanged. A subject or a version that a registry refuses blocks only the versions that need it.
 *
 * A pass remembers nothing of earlier ones, because either registry may have changed. Two agents can run it at once.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { parseJson } from "#core/model/json.ts"
import { matchesGlob } from "#core/model/text/glob.ts"
import { type Difference } from "../differences/difference-document.ts"
import { differencesOf, type Occurrence } from "../differences/difference.ts"
import { mirrorLimits } from "../limits.ts"
import { schemaLimits } from "./limits.ts"
import { checkLists } from "./list-check.ts"
import {
  CONFIG_FIELDS,
  importedForms,
  isWithin,
  lackingFields,
  lostField,
  lostVersion,
  type Obstacle,
  placeText,
  rejectionFix,
  versionNameOf
} from "./losses.ts"
import { type Call, hasStatus, isRefusal, RegistryError, subjectText } from "./registry-client.ts"
import { levelOf, type Place, type Registry, type Version } from "./registry.ts"

export interface PassOptions {
  readonly source: Registry
  readonly target: Registry
  readonly exclude: ReadonlyArray<string>
  /** The names of the differences that the operator has accepted. */
  readonly accepted: ReadonlyArray<string>
  /** After the promotion, the target's compatibility levels are its own. */
  readonly isPromoted: boolean
}

export interface Copied {
  readonly subjects: number
  readonly versions: number
  /** What the pass could not list. Unlike a difference, it cannot be accepted, because its extent is unknown. */
  readonly problems: ReadonlyArray<string>
  readonly differences: ReadonlyArray<Difference>
  readonly warnings: ReadonlyArray<string>
}

/** A version of the source. It omits the text, so that a pass holds only a few schemas at a time. */
interface Compared extends Place {
  /** Undefined if the source does not return the version. */
  readonly id: number | undefined
  readonly references: ReadonlyArray<Place>
  /** The preceding version of its subject. */
  readonly previous: Compared | undefined
  readonly isDeleted: boolean
  /** `lost` is a version that this pass cannot copy. */
  inTarget: "missing" | "lost" | "live" | "deleted"
}

interface Pass extends PassOptions {
  readonly subjects: Map<string, ReadonlyMap<number, Compared>>
  /** Why the versions of some subjects are unknown. */
  readonly unlisted: Map<string, string>
  readonly losses: Array<Occurrence>
  readonly warn: (warning: string) => void
  items: number
}

export const copySchemas = Effect.fnUntraced(function* (options: PassOptions): Effect.fn.Return<Copied, RegistryError> {
  const { source, target, accepted, isPromoted } = options
  const warnings = new Set<string>()
  const warn = (warning: string): void =>
    void (warnings.size < mirrorLimits.mirrorProblemsShown && warnings.add(warning))
  const pass: Pass = { ...options, subjects: new Map(), unlisted: new Map(), losses: [], warn, items: 0 }
  const listed = yield* source.listSubjects
  const names = [...listed].filter((name) => !isExcluded(pass, name))
  // A wrong address has no subjects either, so the target must prove that it is a registry.
  yield* target.readConfig()
  const concurrently = { concurrency: schemaLimits.schemaSubjectsAtOnce, discard: true } as const
  yield* Effect.forEach(names, (name) => compareSubject(pass, name), concurrently)
  const ordered = inDependencyOrder(pass)
  for (const each of ordered) if (each.inTarget === "missing") yield* copyVersion(pass, each)
  // A registry refuses to delete a version that a live one references.
  for (const each of ordered.toReversed()) yield* copyDeletion(pass, each)
  yield* Effect.forEach(pass.subjects.keys(), target.endImport, concurrently)
  const copied = ordered.filter(({ inTarget }) => inTarget !== "lost")
  const subjects = new Set(copied.map(({ subject }) => subject))
  if (!isPromoted) {
    yield* copyLevel(pass, undefined)
    yield* Effect.forEach(subjects, (name) => copyLevel(pass, name), concurrently)
  }
  const listProblem = yield* checkLists({
    source,
    subjects: listed.size,
    ids: new Set(ordered.flatMap(({ id }) => id ?? [])),
    isCovered: (place) =>
      isExcluded(pass, place.subject) || pass.unlisted.has(place.subject) || comparedAt(pass, place) !== undefined
  })
  const unlisted = Array.from(pass.unlisted, ([name, why]) => `${subjectText(name)}: ${why}: ${UNLISTED_FIX}`)
  return {
    subjects: subjects.size,
    versions: copied.length,
    problems: [...(listProblem === undefined ? [] : [listProblem]), ...unlisted.toSorted()],
    differences: differencesOf(pass.losses, accepted),
    warnings: [...warnings]
  }
})

const UNLISTED_FIX = "fix that, or add it to schemas.exclude"

const isExcluded = ({ exclude }: Pass, subject: string): boolean =>
  exclude.some((pattern) => matchesGlob(pattern, subject))

const comparedAt = ({ subjects }: Pass, { subject, version }: Place): Compared | undefined =>
  subjects.get(subject)?.get(version)

const isAccepted = ({ accepted }: Pass, place: Place): boolean => accepted.includes(versionNameOf(place))

const lose = (pass: Pass, compared: Compared, obstacle: Obstacle): void => {
  compared.inTarget = "lost"
  pass.losses.push(lostVersion(compared, compared.id, obstacle))
}

/** Returns the reason of a refusal instead of failing. */
const orRefusal = <A>(call: Call<A>): Call<A | string> =>
  Effect.catchIf(call, isRefusal, ({ message }) => Effect.succeed(message))

const stop = (message: string): RegistryError => new RegistryError({ message })

const conflict = (place: Place, what: string): RegistryError =>
  stop(
    `${placeText(place)}: ${what}, so nothing more is copied: delete the target's schema permanently, use another target, or add the subject to schemas.exclude`
  )

const compareSubject = Effect.fnUntraced(function* (pass: Pass, subject: string) {
  const { source, target, unlisted } = pass
  // Each context has its own ids, and a URL cannot have a segment of dots.
  if (/^(:\.|\.{0,2}$)/.test(subject) || !subject.isWellFormed())
    return void unlisted.set(subject, "it is in a context, or has an invalid name")
  // In this order, a version that is registered meanwhile does not look deleted.
  const list = (registry: Registry) =>
    Effect.all([registry.listVersions(subject, "all"), registry.listVersions(subject, "live")])
  const lists = yield* orRefusal(Effect.all([list(source), list(target)], { concurrency: 2 }))
  if (typeof lists === "string") return void unlisted.set(subject, lists)
  const [[all, live], [copies, liveCopies]] = lists
  if (all.size === 0) return void unlisted.set(subject, "the source lists it, but returns no versions")
  const versions = new Map<number, Compared>()
  let previous: Compared | undefined
  for (const version of [...all].toSorted((left, right) => left - right)) {
    const read = yield* readListed(source, { subject, version })
    const stored = typeof read === "string" ? undefined : read
    const references = (stored?.references ?? []).map((each) => ({ subject: each.subject, version: each.version }))
    pass.items += 1 + references.length
    if (pass.items > schemaLimits.schemaItemsMax)
      return yield* stop(`the source has more than ${schemaLimits.schemaItemsMax} versions and references`)
    const inTarget = !copies.has(version) ? "missing" : liveCopies.has(version) ? "live" : "deleted"
    previous = { subject, version, id: stored?.id, references, previous, isDeleted: !live.has(version), inTarget }
    versions.set(version, previous)
    if (typeof read === "string") lose(pass, previous, { why: read, fix: SOURCE_FIX })
    else if (inTarget === "missing") yield* checkId(pass, read)
    else if (yield* isGapFilled(pass, previous)) lose(pass, previous, { why: "a later version has taken its number" })
    else if (!(yield* checkCopy(pass, read)))
      return yield* conflict(read, "the target lists it, but does not return it")
  }
  pass.subjects.set(subject, versions)
})

const SOURCE_FIX = "see the source's log for the reason"

/** Returns the version, or the reason why the source does not return it. */
const readListed = (source: Registry, place: Place): Call<Version | string> =>
  Effect.map(orRefusal(source.readVersion(place)), (stored) => stored ?? "the source lists it, but does not return it")

/** Once the loss of a version is accepted, a soft-deleted copy of a later one can take its number. */
const isGapFilled = (pass: Pass, compared: Compared): Call<boolean> =>
  pass.target.fillsGaps && compared.inTarget === "deleted" && isAccepted(pass, compared)
    ? Effect.map(pass.target.readVersion(compared), (copy) => copy?.id !== compared.id)
    : Effect.succeed(false)

/** Fails if the target uses the version's id for another schema. */
const checkId = Effect.fnUntraced(function* ({ target }: Pass, stored: Version) {
  const [use] = yield* target.findUses(stored.id)
  const other = use && (yield* target.readVersion(use))
  if (use === undefined || (other !== undefined && (yield* isSameSchema(target, other, stored)))) return
  return yield* conflict(stored, `the target uses its id ${stored.id} for another schema, in ${placeText(use)}`)
})

/** Returns whether the target has the version. Fails if it has it with another id or another schema. */
const checkCopy = Effect.fnUntraced(function* ({ target, losses }: Pass, stored: Version) {
  const copy = yield* target.readVersion(stored)
  if (copy === undefined) return false
  if (copy.id !== stored.id)
    return yield* conflict(stored, `its id is ${stored.id} at the source, but ${copy.id} in the target`)
  if (!(yield* isSameSchema(target, copy, stored))) return yield* conflict(stored, "the target has another schema")
  for (const field of lackingFields(stored, copy)) losses.push(lostField(field, subjectText(stored.subject)))
  return true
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

/** Orders the versions so that each follows its references, and the preceding version of its subject. */
const inDependencyOrder = (pass: Pass): ReadonlyArray<Compared> => {
  const ordered = new Set<Compared>()
  const started = new Set<Compared>()
  const stack = [...pass.subjects.values()].flatMap((versions) => [...versions.values()])
  while (stack.length > 0) {
    const each = stack.at(-1)!
    if (started.has(each)) ordered.add(stack.pop()!)
    else {
      started.add(each)
      for (const needed of [...each.references.map((place) => comparedAt(pass, place)), each.previous])
        if (needed !== undefined && !started.has(needed)) stack.push(needed)
    }
  }
  return [...ordered]
}

/** The target is not left to reject a missing reference, because it may have another schema under that number. */
const obstacleOf = (pass: Pass, { references, previous }: Compared): Obstacle | undefined => {
  for (const place of references) {
    const [needed, why] = [comparedAt(pass, place), `it references ${placeText(place)}`]
    if (needed?.inTarget === "lost" || pass.unlisted.has(place.subject))
      return { why: `${why}, which is not copied`, fix: "fix that first" }
    if (needed === undefined && !isExcluded(pass, place.subject))
      return { why: `${why}, which the source does not list`, fix: "import that version into the source again" }
  }
  if (!pass.target.fillsGaps) return undefined
  for (let earlier = previous; earlier?.inTarget === "lost"; earlier = earlier.previous)
    if (!isAccepted(pass, earlier))
      return { why: "the target numbers versions without gaps", fix: `fix or accept ${versionNameOf(earlier)} first` }
  return undefined
}

const copyVersion = Effect.fnUntraced(function* (pass: Pass, compared: Compared) {
  const obstacle = obstacleOf(pass, compared)
  if (obstacle !== undefined) return lose(pass, compared, obstacle)
  const stored = yield* readListed(pass.source, compared)
  if (typeof stored === "string") return lose(pass, compared, { why: stored, fix: SOURCE_FIX })
  if (stored.id !== compared.id)
    return yield* stop(`${placeText(stored)}: it has changed at the source during the copy`)
  // A registry may not add a version while the subject has a live one with the same id.
  for (const earlier of pass.subjects.get(stored.subject)!.values())
    if (earlier.id === stored.id) yield* copyDeletion(pass, earlier)
  let refusal: string | undefined
  for (const form of importedForms(stored, pass.accepted)) {
    refusal = yield* orRefusal(Effect.as(pass.target.importVersion(form), undefined)).pipe(
      Effect.mapError(({ message }) => stop(`${placeText(stored)}: ${message}`))
    )
    if (refusal === undefined) break
  }
  if (refusal === undefined && (yield* checkCopy(pass, stored))) return void (compared.inTarget = "live")
  const why = refusal ?? "the target has not stored it under this number"
  lose(pass, compared, { why, fix: rejectionFix(stored, pass.accepted) })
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

const copyLevel = Effect.fnUntraced(function* ({ source, target, losses, warn }: Pass, subject: string | undefined) {
  const [wanted, current] = yield* Effect.all([source.readConfig(subject), target.readConfig(subject)], {
    concurrency: 2
  })
  const level = levelOf(wanted)
  if (typeof level === "string" && level !== levelOf(current)) yield* target.setLevel(level, subject)
  for (const [name, value] of Object.entries(wanted)) {
    if (!value || name === "compatibilityLevel" || isDeepStrictEqual(value, current[name])) continue
    const scope = subject === undefined ? "the registry" : subjectText(subject)
    const field = CONFIG_FIELDS.get(name)
    if (field === undefined)
      warn(`${scope}: the config ${/^\w{1,64}$/.test(name) ? name : "with an invalid name"} is not copied`)
    else if (!isWithin(value, current[name]))
      losses.push({ ...lostField(field, scope), fix: `set the config ${name} in the target` })
  }
})
