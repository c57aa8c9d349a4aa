/**
 * Parses and validates the YAML or JSON document that describes a mirror, as `meridian mirror apply` accepts it [pure].
 *
 * All problems are reported together, each with its field and a fix. A document contains secrets only as references.
 */
import { Result, Schema, SchemaParser } from "effect"
import { parseAddress, type Address } from "#core/client/address-book.ts"
import { type Problem } from "#core/config/problem.ts"
import { topicConfigByName, validateTopicConfig } from "#core/config/topic-config.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { problemsOfIssue } from "#regions/topology/issues.ts"
import { isName, nameRule } from "#regions/topology/schema.ts"
import { parseYaml } from "#regions/topology/yaml-text.ts"
import { isDifferenceName } from "../differences/difference.ts"
import { mirrorLimits } from "../limits.ts"
import { SchemasSection, sectionProblems } from "../schemas/schemas-section.ts"
import { Security, securityProblems } from "./mirror-security.ts"
import { unmatchedPatterns } from "./topic-patterns.ts"

const Name = Schema.String.annotate({ expected: "a name or pattern in quotes" })
const Names = Schema.Array(Name).annotate({ expected: 'a list of patterns such as ["orders-*"]' })
const Selection = Schema.Struct({
  include: Schema.optionalKey(Names),
  exclude: Schema.optionalKey(Names)
}).annotate({ expected: 'a map such as { include: ["*"] }, with the fields include and exclude' })

const Topics = Schema.Struct({
  ...Selection.fields,
  rename: Schema.optionalKey(
    Schema.Record(Schema.String, Name).annotate({
      expected: 'a map from source names to new names, such as { "*": "old.*" }'
    })
  )
}).annotate({ expected: 'a map such as { include: ["orders-*"] }, with the fields include, exclude and rename' })

const Value = Schema.Union([Schema.String, Schema.Finite, Schema.Boolean]).annotate({
  expected: "a string, a number, true or false"
})

const Document = Schema.Struct({
  name: Schema.String.annotate({ expected: nameRule }).annotateKey({
    messageMissingKey: "is missing: add `name: old-cluster`"
  }),
  source: Schema.Struct({
    bootstrap: Schema.Union([Schema.String, Schema.Array(Schema.String)])
      .annotate({ expected: "addresses such as kafka-1:9092,kafka-2:9092" })
      .annotateKey({ messageMissingKey: "is missing: add `bootstrap: kafka-1:9092`" }),
    security: Schema.optionalKey(Security)
  })
    .annotate({ expected: "a source in the form { bootstrap, security }" })
    .annotateKey({ messageMissingKey: "is missing: add `source: { bootstrap: kafka-1:9092 }`" }),
  topics: Topics.annotateKey({ messageMissingKey: 'is missing: add `topics: { include: ["*"] }`' }),
  /** Where mirroring starts in a topic that does not exist in this cluster yet. The default is `earliest`. */
  start: Schema.optionalKey(Schema.Literals(["earliest", "latest"]).annotate({ expected: "earliest or latest" })),
  /** Whether writes to the mirror topics are sent to the source (forward/README.md). By default they are rejected. */
  forward: Schema.optionalKey(Schema.Boolean.annotate({ expected: "true or false" })),
  /** Whether topics that are promoted from now on are fed back to the source (reverse/README.md). */
  reverse: Schema.optionalKey(Schema.Boolean.annotate({ expected: "true or false" })),
  groups: Schema.optionalKey(Selection),
  /** Topic configs with fixed values, which override those of the source. */
  settings: Schema.optionalKey(
    Schema.Record(Schema.String, Value).annotate({ expected: "topic settings such as { retention.ms: 86400000 }" })
  ),
  /** The names of the topic configs that are copied from the source. By default, all are copied. */
  followSettings: Schema.optionalKey(Selection),
  /** Patterns of the principals whose ACLs are mirrored. By default, no ACLs are mirrored. */
  acls: Schema.optionalKey(
    Schema.Struct({
      ...Selection.fields,
      cluster: Schema.optionalKey(Schema.Boolean.annotate({ expected: "true or false" }))
    }).annotate({ expected: 'the principals whose ACLs are mirrored, such as { include: ["*"] }' })
  ),
  /** Patterns of the entities whose quotas are mirrored, such as `user=ann*`. By default, no quotas are mirrored. */
  quotas: Schema.optionalKey(Selection),
  schemas: Schema.optionalKey(SchemasSection),
  /** The names of the differences from the source that do not block a promotion (differences/difference.ts). */
  accept: Schema.optionalKey(
    Schema.Array(Name).annotate({ expected: 'a list of differences such as ["broker/super.users"]' })
  ),
  limits: Schema.optionalKey(
    Schema.Struct({
      bytesPerSecond: Schema.optionalKey(
        Schema.Number.annotate({ expected: "a number without quotes or unit, such as 10000000" })
      )
    }).annotate({ expected: "a map such as { bytesPerSecond: 10000000 }" })
  )
}).annotate({
  expected:
    "a mirror in the form { name, source, topics, start, forward, reverse, groups, settings, followSettings, acls, schemas, quotas, accept, limits }"
})

export type MirrorDocument = typeof Document.Type

const decode = SchemaParser.decodeUnknownResult(Document, { errors: "all", onExcessProperty: "error" })

/** Returns the document, or all of its validation errors. */
export const parseMirrorDocument = (written: string): MirrorDocument | ReadonlyArray<Problem> => {
  const whole = (message: string): ReadonlyArray<Problem> => [{ path: "", message }]
  if (Buffer.byteLength(written) > mirrorLimits.mirrorDocumentBytesMax) {
    return whole(`the document is larger than ${mirrorLimits.mirrorDocumentBytesMax} bytes`)
  }
  if (written.trim() === "") return whole("the document is empty: write { name, source, topics }")
  const parsed = parseYaml(written)
  return "problem" in parsed ? whole(parsed.problem) : checkedMirrorDocument(parsed.value)
}

export const checkedMirrorDocument = (value: unknown): MirrorDocument | ReadonlyArray<Problem> => {
  const decoded = decode(value)
  if (Result.isFailure(decoded)) return problemsOfIssue(decoded.failure, value)
  const problems = problemsOf(decoded.success)
  return problems.length === 0 ? decoded.success : problems
}

export const isMirrorDocument = (parsed: MirrorDocument | ReadonlyArray<Problem>): parsed is MirrorDocument =>
  !Array.isArray(parsed)

const problemsOf = (document: MirrorDocument): ReadonlyArray<Problem> => {
  const { name, source, topics, groups, limits: bounds } = document
  const problems: Array<Problem> = []
  const add = (path: string, message: string): void => void problems.push({ path, message })
  if (!isName(name)) add("name", `${JSON.stringify(name)} cannot be a name: write ${nameRule}`)
  const addresses = addressTexts(source.bootstrap)
  for (const address of addresses.filter((each) => parseAddress(each) === undefined))
    add("source.bootstrap", `${JSON.stringify(address)} is not an address: write HOST:PORT`)
  if (addresses.length === 0) add("source.bootstrap", "is empty: write HOST:PORT")
  for (const [from, to] of Object.entries(topics.rename ?? {})) {
    const problem = renameProblem(from, to)
    if (problem !== undefined) add(`topics.rename.${from}`, problem)
  }
  for (const [field, patterns] of Object.entries(document.followSettings ?? {})) {
    for (const { pattern, hint } of unmatchedPatterns(patterns, [...topicConfigByName.keys()]))
      add(`followSettings.${field}`, `${JSON.stringify(pattern)} matches no topic setting: ${hint}`)
  }
  if ((topics.include ?? []).length === 0) add("topics.include", 'is empty: write patterns, or ["*"] for all topics')
  for (const [path, selection] of Object.entries({ topics, groups })) {
    for (const [index, pattern] of (selection?.include ?? []).entries())
      if (pattern === "") add(`${path}.include[${index}]`, "is empty: leave it out")
  }
  for (const [setting, value] of pinnedSettings(document)) {
    const problem = validateTopicConfig(setting, value)
    if (problem !== undefined) add(`settings.${setting}`, problem)
  }
  if (document.schemas !== undefined) problems.push(...sectionProblems(document.schemas))
  for (const [index, accepted] of (document.accept ?? []).entries()) {
    const message = "is not the name of a difference: copy it from `meridian mirror plan`, without wildcards"
    if (!isDifferenceName(accepted)) add(`accept[${index}]`, message)
  }
  const { mirrorBytesPerSecondMin } = mirrorLimits
  const rate = bounds?.bytesPerSecond ?? mirrorBytesPerSecondMin
  if (!Number.isSafeInteger(rate) || rate < mirrorBytesPerSecondMin)
    add("limits.bytesPerSecond", `must be an integer of at least ${mirrorBytesPerSecondMin}`)
  return source.security === undefined ? problems : [...problems, ...securityProblems(source.security)]
}

const renameProblem = (from: string, to: string): string | undefined => {
  const [parts, newParts] = [from.split("*").length, to.split("*").length]
  return parts === newParts && parts <= 2 && !from.includes("?")
    ? topicNameProblem(to.replace("*", "name"))
    : 'needs two names, or one * on each side, such as "*": "old.*"'
}

export const pinnedSettings = ({ settings = {} }: Pick<MirrorDocument, "settings">): ReadonlyArray<[string, string]> =>
  Object.entries(settings).map(([name, value]) => [name, String(value)])

export const addressTexts = (bootstrap: MirrorDocument["source"]["bootstrap"]): ReadonlyArray<string> =>
  (typeof bootstrap === "string" ? bootstrap.split(",") : bootstrap).map((address) => address.trim())

export const bootstrapOf = ({ source }: MirrorDocument): ReadonlyArray<Address> =>
  addressTexts(source.bootstrap).map((address) => parseAddress(address)!)
