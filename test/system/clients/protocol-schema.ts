/**
 * Compares our API tables with Kafka's own message definitions (common/message/*.json in the kafka-clients jar).
 * `test/goldens/protocol/capture.sh --messages DIR` extracts them into a directory.
 *
 * Goal: every field, version, default and tag in our tables is correct, and the table language can already express
 * every API that we intend to serve.
 * Method: (a) each definition is compared field by field with our table for that API or client-embedded structure. (b)
 * For every API in `WANTED_KEYS`, the same builders turn the definition into a table, and every version of that table
 * must compile and round-trip random values.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { ConsumerProtocolAssignment, ConsumerProtocolSubscription } from "#core/protocol/consumer-protocol.ts"
import { decodeBody, encodeBody } from "#core/protocol/message-codec.ts"
import {
  type Api,
  api,
  data,
  type Default,
  defaultOf,
  type Field,
  type FieldKind,
  type Fields,
  makeField,
  type Message,
  type Options,
  type VersionRange
} from "#core/protocol/schema.ts"
import { decodedForm, messagesOf, randomMessage } from "../../unit/protocol/random-message.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { oldestInKafka4 } from "../../compat/old-versions.ts"
import { seededRandom } from "../../support/seeded-random.ts"

interface UpstreamField {
  readonly name: string
  readonly type: string
  readonly versions: string
  readonly nullableVersions?: string
  readonly taggedVersions?: string
  readonly tag?: number
  readonly default?: string | number | boolean
  readonly ignorable?: boolean
  readonly fields?: ReadonlyArray<UpstreamField>
}
interface UpstreamMessage {
  readonly apiKey?: number
  readonly type: string
  readonly name: string
  readonly validVersions: string
  readonly flexibleVersions: string
  readonly latestVersionUnstable?: boolean
  readonly fields: ReadonlyArray<UpstreamField>
  readonly commonStructs?: ReadonlyArray<{ readonly name: string; readonly fields: ReadonlyArray<UpstreamField> }>
}

/** The keys of all APIs that clients may ever send to us, including those that we do not serve yet. */
const WANTED_KEYS = [
  0, 1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 35,
  36, 37, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 55, 57, 60, 61, 64, 65, 66, 68, 69, 74, 75, 76, 77, 78, 79, 88, 89,
  90, 91, 92
]
const EMBEDDED: ReadonlyArray<Message> = [ConsumerProtocolAssignment, ConsumerProtocolSubscription]
const ROUNDS = 40
const SEED = 20_260_901

/** Returns one line for each difference. The list is empty if the schemas are equal. */
export const compareSchema = (messageJsonDir: string): Array<string> => {
  const messages = readMessages(messageJsonDir)
  const differences: Array<string> = []
  for (const ours of servedApis) differences.push(...compareApi(ours, messages))
  for (const ours of EMBEDDED) differences.push(...compareEmbedded(ours, messages))
  for (const key of WANTED_KEYS) {
    try {
      differences.push(...roundTrip(tableOf(key, messages)))
    } catch (error) {
      differences.push(`key ${key}: ${String(error)}`)
    }
  }
  return differences
}

// --- reading ------------------------------------------------------------------------------------------------------

type Messages = ReadonlyMap<string, UpstreamMessage>

const readMessages = (directory: string): Messages => {
  const messages = readdirSync(directory)
    .filter((name) => name.endsWith(".json"))
    .map((name) => JSON.parse(withoutComments(readFileSync(join(directory, name), "utf8"))) as UpstreamMessage)
  if (messages.length === 0) throw new Error(`${directory} holds no *.json: it must be common/message of kafka-clients`)
  return new Map(messages.map((message) => [`${message.type} ${message.apiKey ?? message.name}`, message]))
}

/** Removes `//` comments, but leaves `//` inside strings. */
const withoutComments = (text: string): string =>
  text.replaceAll(/"(?:[^"\\]|\\.)*"|\/\/.*$/gm, (token) => (token.startsWith('"') ? token : ""))

const camelCase = (name: string): string => name.charAt(0).toLowerCase() + name.slice(1)

/** Kafka writes defaults as strings or as JSON values, and some numbers in hex. */
const defaultFrom = ({ type, default: value }: UpstreamField): Default | undefined => {
  if (value === undefined) return undefined
  const text = String(value)
  if (text === "null") return null
  if (type === "string") return text
  return type === "bool" ? text === "true" : Number(text)
}

const fieldFrom = (upstream: UpstreamField, message: UpstreamMessage): Field => {
  if (upstream.taggedVersions !== undefined && upstream.taggedVersions !== upstream.versions) {
    throw new Error(`${message.name}.${upstream.name} is tagged in some of its versions only`)
  }
  const fallback = defaultFrom(upstream)
  const options: Options<Default> = {
    ...(upstream.nullableVersions === undefined ? {} : { nullable: upstream.nullableVersions }),
    ...(fallback === undefined ? {} : { default: fallback }),
    ...(upstream.ignorable === true ? { ignorable: true as const } : {}),
    ...(upstream.tag === undefined ? {} : { tag: upstream.tag })
  }
  if (!upstream.type.startsWith("[]")) return typedField(upstream, upstream.type, message, upstream.versions, options)
  const element = typedField(upstream, upstream.type.slice(2), message, undefined, {})
  return makeField("array", upstream.versions, options, { element })
}

const typedField = (
  upstream: UpstreamField,
  type: string,
  message: UpstreamMessage,
  versions: string | undefined,
  options: Options<Default>
): Field => {
  if (/^[a-z]/.test(type)) return makeField(type as FieldKind, versions, options)
  const fields = upstream.fields ?? message.commonStructs?.find(({ name }) => name === type)?.fields
  if (fields === undefined) throw new Error(`${message.name}: no struct ${type}`)
  return makeField("struct", versions, options, { fields: fieldsFrom(fields, message) })
}

const fieldsFrom = (fields: ReadonlyArray<UpstreamField>, message: UpstreamMessage): Fields =>
  Object.fromEntries(fields.map((field) => [camelCase(field.name), fieldFrom(field, message)]))

const tableOf = (key: number, messages: Messages): Api => {
  const request = messages.get(`request ${key}`)
  const response = messages.get(`response ${key}`)
  if (request === undefined || response === undefined) throw new Error(`no description of API ${key}`)
  if (request.validVersions !== response.validVersions || request.flexibleVersions !== response.flexibleVersions) {
    throw new Error(`${request.name} and its response differ in versions`)
  }
  return api({
    key,
    name: request.name.replace(/Request$/, ""),
    versions: request.validVersions,
    flexible: request.flexibleVersions,
    ...(request.latestVersionUnstable === true ? { latestVersionUnstable: true as const } : {}),
    request: fieldsFrom(request.fields, request),
    response: fieldsFrom(response.fields, response)
  })
}

// --- comparing ----------------------------------------------------------------------------------------------------

const compareApi = (ours: Api, messages: Messages): Array<string> => {
  const theirs = tableOf(ours.key, messages)
  const differences: Array<string> = []
  const compare = compareInto(differences)
  // The goldens of Kafka 3.9 cover the older versions.
  const versions = { min: oldestInKafka4(ours), max: ours.versionLatest }
  compare(`${ours.name} versionMin`, versions.min, theirs.versionMin)
  for (const property of ["name", "versionMax", "versionLatest"] as const) {
    compare(`${ours.name} ${property}`, ours[property], theirs[property])
  }
  for (const [direction, message] of messagesOf(ours)) {
    compareMessage(`${ours.name}.${direction}`, { ...message, versions }, theirs[direction], compare)
  }
  return differences
}

const compareEmbedded = (ours: Message, messages: Messages): Array<string> => {
  const upstream = messages.get(`data ${ours.apiName}`)
  if (upstream === undefined) return [`no description of ${ours.apiName}`]
  const { name, validVersions: versions, flexibleVersions: flexible } = upstream
  const theirs = data({ name, versions, flexible, fields: fieldsFrom(upstream.fields, upstream) })
  const differences: Array<string> = []
  const compare = compareInto(differences)
  compare(`${ours.apiName} versions`, ours.versions, theirs.versions)
  compareMessage(ours.apiName, ours, theirs, compare)
  return differences
}

const compareInto =
  (differences: Array<string>): Compare =>
  (what, left, right) => {
    if (!isDeepStrictEqual(left, right)) differences.push(`${what}: ours ${show(left)}, Kafka's ${show(right)}`)
  }

const compareMessage = (path: string, ours: Message, theirs: Message, compare: Compare): void => {
  const whole = ours.versions
  compare(`${path} flexible`, cut(ours.flexible, whole), cut(theirs.flexible, whole))
  compareFields(path, ours.fields, theirs.fields, whole, compare)
}

type Compare = (what: string, left: unknown, right: unknown) => void

/** Version ranges are compared only within their parent's range, because versions beyond it have no meaning. */
const compareFields = (path: string, ours: Fields, theirs: Fields, within: VersionRange, compare: Compare): void => {
  const reachable = Object.entries(theirs).filter(([, field]) => cut(field.versions, within) !== undefined)
  compare(
    `${path}: fields`,
    Object.keys(ours).filter((name) => cut(ours[name]!.versions, within) !== undefined),
    reachable.map(([name]) => name)
  )
  for (const [name, field] of reachable) {
    const own = ours[name]
    if (own !== undefined) compareField(`${path}.${name}`, own, field, within, compare)
  }
}

const compareField = (path: string, ours: Field, theirs: Field, within: VersionRange, compare: Compare): void => {
  const versions = cut(ours.versions, within)
  compare(`${path} versions`, versions, cut(theirs.versions, within))
  compare(`${path} kind`, ours.kind, theirs.kind)
  if (versions === undefined || ours.kind !== theirs.kind) return
  compare(`${path} nullable`, cut(ours.nullable, versions), cut(theirs.nullable, versions))
  compare(`${path} default`, defaultOf(ours), defaultOf(theirs))
  compare(`${path} tag`, ours.tag, theirs.tag)
  compare(`${path} ignorable`, ours.ignorable, theirs.ignorable)
  const [own, their] = ours.kind === "array" ? [ours.element!, theirs.element!] : [ours, theirs]
  compare(`${path} element`, own.kind, their.kind)
  if (own.fields !== undefined && their.fields !== undefined) {
    compareFields(path, own.fields, their.fields, versions, compare)
  }
}

const cut = (range: VersionRange | undefined, within: VersionRange): VersionRange | undefined => {
  if (range === undefined) return undefined
  const [min, max] = [Math.max(range.min, within.min), Math.min(range.max, within.max)]
  return min <= max ? { min, max } : undefined
}

const show = (value: unknown): string => JSON.stringify(value) ?? "nothing"

// --- round trips --------------------------------------------------------------------------------------------------

const roundTrip = (table: Api): Array<string> => {
  const differences: Array<string> = []
  for (let version = table.versionMin; version <= table.versionLatest; version++) {
    for (const [direction, message] of messagesOf(table)) {
      const random = seededRandom(SEED + table.key * 1_000 + version)
      for (let round = 0; round < ROUNDS; round++) {
        const value = randomMessage(message.fields, version, random)
        const bytes = Buffer.concat(encodeBody(message, version, value).chunks)
        const decoded = decodeBody(message, version, bytes)
        if (!isDeepStrictEqual(decoded, decodedForm(message.fields, version, value))) {
          differences.push(`${table.name} v${version} ${direction}: round ${round} of seed ${SEED} comes back changed`)
          break
        }
      }
    }
  }
  return differences
}

// To compare with a newer Kafka, run: node test/system/clients/protocol-schema.ts DIRECTORY
if (import.meta.main) {
  const differences = compareSchema(process.argv[2] ?? "")
  for (const difference of differences) console.log(difference)
  console.log(`${differences.length} differences`)
  process.exitCode = differences.length === 0 ? 0 : 1
}
