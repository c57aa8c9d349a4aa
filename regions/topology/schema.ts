/**
 * The schema of the topology file [pure].
 *
 * It checks the structure and individual values, and rejects unknown fields. topology.ts checks the relations between
 * fields.
 */
import { Result, Schema, SchemaParser, SchemaTransformation } from "effect"
import { type Problem } from "#core/config/problem.ts"
import { settingByName } from "#core/config/settings.ts"
import { SECURITY_PROTOCOLS } from "#core/model/security-protocol.ts"
import { regionLimits } from "#regions/limits.ts"
import { isObject } from "#core/model/json.ts"
import { fillReferences, hasReferences, type ReferenceValues } from "./references.ts"
import { type FieldProblem, pathOf, problemsOfIssue, valueAt } from "./issues.ts"
import { parseYaml } from "./yaml-text.ts"

/** The names of regions, zones, buckets and sets. They appear in object keys, metrics, flags and Kafka's rack. */
const NAME_PATTERN = /^[A-Za-z0-9]([A-Za-z0-9._-]{0,62}[A-Za-z0-9])?$/
export const nameRule =
  "a name of 1 to 64 letters, digits, dots, dashes or underscores that begins and ends with a letter or digit"

const Name = Schema.String.annotate({ expected: nameRule }).check(
  Schema.isPattern(NAME_PATTERN, { expected: nameRule })
)
const Url = Schema.String.annotate({ expected: "a URL in quotes" })

/** Accepts a number with or without quotes, as settings do. */
const wholeNumber = (expected: string) =>
  Schema.Union([
    Schema.Number,
    Schema.String.check(Schema.isPattern(/^\s*[+-]?\d{1,15}\s*$/)).pipe(
      Schema.decodeTo(Schema.Number, SchemaTransformation.numberFromString)
    )
  ])
    .annotate({ expected })
    .check(Schema.isInt({ expected }))

const portNumber = wholeNumber("a port from 1 to 65535").check(
  Schema.isBetween({ minimum: 1, maximum: 65_535 }, { expected: "a port from 1 to 65535" })
)

const listOf = <S extends Schema.Top>(item: S, things: string) =>
  Schema.Array(item)
    .annotate({ expected: `a list of ${things}` })
    .check(
      Schema.isMaxLength(regionLimits.topologyListMax, {
        expected: `at most ${regionLimits.topologyListMax} ${things}`
      })
    )

const required = <S extends Schema.Top>(schema: S, example: string) =>
  schema.annotateKey({ messageMissingKey: `is missing: add ${example}` })

const Region = Schema.Struct({
  name: required(Name, "`name: us-east-1`"),
  zones: Schema.optionalKey(listOf(Name, "zone names")),
  agents: Schema.optionalKey(Schema.Boolean.annotate({ expected: "false for a region with buckets only, or true" }))
}).annotate({ expected: "a region in the form { name, zones, agents }" })

const text = (expected: string) => Schema.optionalKey(Schema.String.annotate({ expected }))

/** bucket-access.ts checks which of these fields each store accepts. */
const CredentialsDeclaration = Schema.Struct({
  profile: text("the name of a profile"),
  accessKeyId: text("an access key's id"),
  secretAccessKey: text('a reference such as "${file:/run/secrets/key}"'),
  sessionToken: text('a reference such as "${file:/run/secrets/token}"'),
  role: text("the role's ARN"),
  externalId: text("a text"),
  json: text('a reference such as "${file:/run/secrets/google.json}"'),
  accountKey: text('a reference such as "${file:/run/secrets/key}"'),
  sasToken: text('a reference such as "${file:/run/secrets/token}"'),
  connectionString: text('a reference such as "${file:/run/secrets/connection}"'),
  clientId: text("the identity's client id")
}).annotate({ expected: "credentials by name, such as { profile: archive }" })

const BucketDeclaration = Schema.Struct({
  name: required(Name, "`name: bucket-1`"),
  region: required(Name, "the name of its region"),
  zone: Schema.optionalKey(Name),
  url: required(Url, '`url: "file:///absolute/directory"`'),
  credentials: Schema.optionalKey(CredentialsDeclaration),
  encryptionKey: text("the name of a key in the store's key service"),
  requesterPays: Schema.optionalKey(
    Schema.Union([Schema.Boolean, Schema.String]).annotate({ expected: "true, or at Google the project that pays" })
  ),
  proxy: text("environment, or a URL such as http://proxy:3128")
}).annotate({ expected: "a bucket in the form { name, region, zone, url, … }" })

const BucketSetDeclaration = Schema.Struct({
  buckets: Schema.optionalKey(listOf(Name, "bucket names")),
  writes: Schema.optionalKey(wholeNumber("a whole number")),
  failureDomain: Schema.optionalKey(Schema.Literals(["region", "zone"]).annotate({ expected: "region or zone" })),
  movesTo: Schema.optionalKey(listOf(Name, "bucket names")),
  holdSeconds: Schema.optionalKey(wholeNumber("a whole number of seconds"))
}).annotate({ expected: "a bucket set in the form { buckets, writes, failureDomain, movesTo, holdSeconds }" })

const EndpointDeclaration = Schema.Struct({
  region: required(Name, "the name of its region"),
  url: required(Url, '`url: "postgres://user@host/database"`')
}).annotate({ expected: "an endpoint in the form { region, url }" })

const ListenerDeclaration = Schema.Struct({
  name: required(Name, "`name: clients`"),
  port: required(portNumber, "`port: 9092`"),
  advertised: text("an address such as kafka.example.com:9092"),
  protocol: Schema.optionalKey(
    Schema.Literals(SECURITY_PROTOCOLS).annotate({ expected: "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL" })
  ),
  guests: Schema.optionalKey(Name)
}).annotate({ expected: "a listener in the form { name, port, advertised, protocol, guests }" })

const PemPath = Schema.String.annotate({ expected: 'the path of a PEM file, or "${env:NAME}"' })

const KeyPassword = text('a reference such as "${file:/run/secrets/key-password}"')

const IssuerDeclaration = Schema.Struct({
  certificate: required(PemPath, "`certificate: /etc/meridian/ca.crt`"),
  key: required(PemPath, "`key: /etc/meridian/ca.key`"),
  keyPassword: KeyPassword
}).annotate({ expected: "{ certificate, key, keyPassword } of an authority" })

/** security.ts checks that the declaration has either `certificate` and `key`, or `issuer`. */
const TlsDeclaration = Schema.Struct({
  certificate: Schema.optionalKey(PemPath),
  key: Schema.optionalKey(PemPath),
  ca: Schema.optionalKey(PemPath),
  keyPassword: KeyPassword,
  issuer: Schema.optionalKey(IssuerDeclaration),
  hosts: Schema.optionalKey(listOf(Schema.String.annotate({ expected: "a host name or an address" }), "hosts"))
}).annotate({ expected: "{ certificate, key, ca, keyPassword } or { issuer, hosts, ca }" })

const Secret = Schema.String.annotate({ expected: 'a reference such as "${file:/run/secrets/meridian}"' })

const PeersDeclaration = Schema.Struct({
  mode: required(Schema.Literals(["offer", "require"]).annotate({ expected: "offer or require" }), "`mode: offer`"),
  secret: Schema.optionalKey(Secret),
  tls: Schema.optionalKey(
    Schema.Struct({
      ...TlsDeclaration.fields,
      ca: required(PemPath, "`ca: /etc/meridian/ca.crt`"),
      names: required(
        Schema.Array(Schema.String).annotate({ expected: "a list of the names in agents' certificates" }),
        '`names: ["CN=meridian-agent"]`'
      )
    }).annotate({ expected: "{ certificate, key, ca, names, keyPassword } or { issuer, ca, names }" })
  )
}).annotate({ expected: "{ mode, secret, tls }" })

const HttpDeclaration = Schema.Struct({
  token: required(Secret, '`token: "${file:/run/secrets/http-token}"`')
}).annotate({ expected: "{ token }" })

const FirstUserDeclaration = Schema.Struct({
  name: required(Schema.String.annotate({ expected: "the name of a user" }), "`name: admin`"),
  password: required(Secret, '`password: "${env:ADMIN_PASSWORD}"`')
}).annotate({ expected: "{ name, password }" })

const SecurityDeclaration = Schema.Struct({
  tls: Schema.optionalKey(TlsDeclaration),
  peers: Schema.optionalKey(PeersDeclaration),
  http: Schema.optionalKey(HttpDeclaration),
  firstUser: Schema.optionalKey(FirstUserDeclaration)
}).annotate({ expected: "{ tls, peers, http, firstUser }" })

const MetadataDeclaration = Schema.Struct({
  url: Schema.optionalKey(Url),
  endpoints: Schema.optionalKey(listOf(EndpointDeclaration, "endpoints")),
  home: Schema.optionalKey(Name),
  secondary: Schema.optionalKey(Name),
  regions: Schema.optionalKey(
    Schema.Record(Schema.String, Schema.String).annotate({ expected: "the database's names of regions, by ours" })
  ),
  passwordCommand: Schema.optionalKey(listOf(Schema.String, "words: a program and its arguments")),
  migrate: Schema.optionalKey(Schema.Literals(["auto", "manual"]).annotate({ expected: "auto or manual" }))
}).annotate({ expected: "{ url, endpoints, home, secondary, regions, passwordCommand, migrate }" })

const TopologyDocument = Schema.Struct({
  cluster: required(Name, "`cluster: my-cluster`"),
  regions: required(listOf(Region, "regions"), "a list of regions"),
  buckets: required(listOf(BucketDeclaration, "buckets"), "a list of buckets"),
  bucketSets: Schema.optionalKey(
    Schema.Record(Schema.String, BucketSetDeclaration).annotate({ expected: "bucket sets by name" })
  ),
  metadata: required(MetadataDeclaration, "`metadata: { url: … }`"),
  listeners: Schema.optionalKey(listOf(ListenerDeclaration, "listeners")),
  security: Schema.optionalKey(SecurityDeclaration),
  // Only `meridian playground --realistic` writes this field, so the messages about a topology's form omit it.
  emulation: Schema.optionalKey(
    Schema.Literals(["realistic", "realistic-cockroachdb"]).annotate({ expected: "realistic or realistic-cockroachdb" })
  ),
  // core/config/settings.ts checks the names, types and limits.
  settings: Schema.optionalKey(Schema.Record(Schema.String, Schema.Unknown).annotate({ expected: "settings by name" }))
}).annotate({
  expected: "a topology in the form { cluster, regions, buckets, bucketSets, metadata, listeners, security, settings }"
})

export type TopologyDocument = typeof TopologyDocument.Type

export const isName = (value: string): boolean => NAME_PATTERN.test(value)

const decode = SchemaParser.decodeUnknownResult(TopologyDocument, { errors: "all", onExcessProperty: "error" })

interface ParsedDocument {
  /** The document without its invalid fields, or undefined if nothing usable remains. */
  readonly document: TopologyDocument | undefined
  readonly problems: ReadonlyArray<Problem>
}

/** An agent reads its topology file every few seconds, and the text has rarely changed. */
let lastParsed: { readonly text: string; readonly parsed: ParsedDocument } | undefined

/** Parses YAML 1.2, or JSON, which is a subset of it. */
export const parseDocument = (text: string): ParsedDocument => {
  if (lastParsed?.text !== text) lastParsed = { text, parsed: parseNewDocument(text) }
  return lastParsed.parsed
}

const parseNewDocument = (text: string): ParsedDocument => {
  const failed = (message: string): ParsedDocument => ({ document: undefined, problems: [{ path: "", message }] })
  if (Buffer.byteLength(text) > regionLimits.topologyBytesMax) {
    return failed(`the file is larger than ${regionLimits.topologyBytesMax} bytes`)
  }
  if (text.trim() === "") return failed("the file is empty: write a topology, { cluster, regions, buckets, metadata }")
  const parsed = parseYaml(text)
  if ("problem" in parsed) return failed(parsed.problem)
  const value = withoutEmptySettings(parsed.value)
  const decoded = decode(value)
  if (Result.isSuccess(decoded)) return { document: decoded.success, problems: [] }
  const problems = problemsOfIssue(decoded.failure, value)
  const rest = Result.getOrUndefined(decode(withoutWrong(value, problems)))
  return { document: rest, problems: problems.map((problem) => withMisplacedSetting(problem, value)) }
}

/** Recognizes a setting outside `settings`, also if its name is split into nested fields. */
const withMisplacedSetting = (problem: FieldProblem, document: unknown): FieldProblem => {
  if (problem.kind !== "unknown") return problem
  const { keys } = problem
  const name = [...settingByName.keys()].find((each) =>
    keys.some((_, start) => {
      const written = `${keys.slice(start).join(".")}.`
      const inner = each.slice(written.length).split(".").filter(Boolean)
      return `${each}.`.startsWith(written) && valueAt(document, [...keys, ...inner]) !== undefined
    })
  )
  return name === undefined
    ? problem
    : { ...problem, message: `is a setting: move it under the top-level \`settings\`, with the name ${name}` }
}

/** YAML reads a section as null if all of its lines are comments. */
const withoutEmptySettings = (document: unknown): unknown =>
  Object(document).settings === null ? { ...Object(document), settings: {} } : document

/** Returns a problem for each string of the document whose references cannot be resolved. */
export const missingReferences = (text: string, values: ReferenceValues): ReadonlyArray<Problem> => {
  const parsed = parseYaml(text)
  if ("problem" in parsed) return []
  const problems: Array<Problem> = []
  // A YAML alias can put one object into several places, so remember the objects that have been visited.
  const seen = new Set<object>()
  const waiting: Array<{ readonly value: unknown; readonly keys: ReadonlyArray<PropertyKey> }> = [
    { value: parsed.value, keys: [] }
  ]
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const { value, keys } = next
    if (typeof value === "string") {
      const filled = hasReferences(value) ? fillReferences(value, values) : { text: value }
      if ("problem" in filled) problems.push({ path: pathOf(keys), message: filled.problem })
    } else if (typeof value === "object" && value !== null && !seen.has(value)) {
      seen.add(value)
      const inner = Array.isArray(value) ? [...value.entries()] : Object.entries(value)
      waiting.push(...inner.toReversed().map(([key, item]) => ({ value: item as unknown, keys: [...keys, key] })))
    }
  }
  return problems
}

type Fields = Record<string, unknown>

/**
 * Removes the invalid fields from a topology document, so that the rest can be checked too and all mistakes are
 * reported at once.
 *
 * Required fields get a valid placeholder, and list items keep their index. If an invalid region or bucket is removed,
 * the other fields that use its name must not be reported as further mistakes. So if a region is invalid, every region
 * that the document mentions is treated as declared. If a bucket is invalid, the bucket sets are not checked.
 */
const withoutWrong = (document: unknown, problems: ReadonlyArray<FieldProblem>): unknown => {
  if (!isObject(document) || problems.some(({ keys }) => keys.length === 0)) return undefined
  const rest = structuredClone(document)
  const lost = { regions: false, buckets: false }
  for (const { keys, kind } of problems) {
    const [section, index, field] = keys
    if (kind === "unknown") remove(rest, keys)
    else if (section === "cluster") rest["cluster"] = "lost"
    else if (section === "regions" && field === "agents") remove(rest, keys)
    else if (section === "regions") {
      lost.regions = true
      rest["regions"] = withItem(rest["regions"], index, (item, at) =>
        field === "zones" ? { ...item, zones: [] } : { ...item, name: `lost-region-${at}` }
      )
    } else if (section === "buckets") {
      const isOptional = field !== undefined && !["name", "region", "zone", "url"].includes(String(field))
      if (isOptional) remove(rest, keys.slice(0, 3))
      else {
        lost.buckets ||= field !== "url"
        rest["buckets"] = withItem(rest["buckets"], index, bucketWithout(field))
      }
    } else if (section === "metadata") rest["metadata"] = metadataWithout(rest["metadata"], index)
    else remove(rest, keys.slice(0, 2))
  }
  if (lost.buckets) delete rest["bucketSets"]
  const [first] = itemsOf(rest["regions"]).filter(isObject)
  for (const bucket of itemsOf(rest["buckets"]).filter(isObject)) {
    if (bucket["region"] === LOST) bucket["region"] = first?.["name"]
  }
  if (lost.regions) rest["regions"] = withMentioned(rest)
  return rest
}

const itemsOf = (value: unknown): ReadonlyArray<unknown> => (Array.isArray(value) ? value : [])

const remove = (root: Fields, keys: ReadonlyArray<PropertyKey>): void => {
  const parent = valueAt(root, keys.slice(0, -1))
  if (typeof parent === "object" && parent !== null) delete (parent as Fields)[String(keys.at(-1))]
}

/**
 * Applies `change` to the list item at `index`. If the list is invalid as a whole, the result is a list with one
 * placeholder.
 */
const withItem = (
  list: unknown,
  index: PropertyKey | undefined,
  change: (item: Fields, at: number) => Fields
): ReadonlyArray<unknown> =>
  typeof index === "number"
    ? itemsOf(list).map((item, at) => (at === index ? change(isObject(item) ? item : {}, at) : item))
    : [change({}, 0)]

const bucketWithout =
  (field: PropertyKey | undefined) =>
  (item: Fields, at: number): Fields => {
    const placeholder: Fields = { name: `lost-bucket-${at}`, region: LOST, url: "memory:" }
    if (field === undefined) return placeholder
    const { [String(field)]: _, ...others } = item
    return field === "zone" ? others : { ...others, [String(field)]: placeholder[String(field)] }
  }

/** A placeholder that is later replaced by the first region. */
const LOST = "lost"

const metadataWithout = (metadata: unknown, field: PropertyKey | undefined): Fields => {
  if (!isObject(metadata) || field === undefined || field === "url" || field === "endpoints") return { url: "memory:" }
  const { [String(field)]: _, ...others } = metadata
  return others
}

/** Returns the declared regions and all other names that are used as regions, each with the zones of its buckets. */
const withMentioned = (rest: Fields): ReadonlyArray<Fields> => {
  const regions = itemsOf(rest["regions"]).filter(isObject)
  const metadata = isObject(rest["metadata"]) ? rest["metadata"] : {}
  const buckets = itemsOf(rest["buckets"]).filter(isObject)
  const endpoints = itemsOf(metadata["endpoints"]).filter(isObject)
  const preferred = [metadata["home"], metadata["secondary"]].filter((name) => name !== undefined)
  const mentioned = new Set([...buckets, ...endpoints].map(({ region }) => region).concat(preferred))
  const names = regions.map(({ name }) => name)
  const all = [...regions, ...[...mentioned].filter((name) => !names.includes(name)).map((name) => ({ name }))]
  return all.map((region: Fields) => {
    const zones = buckets.flatMap(({ region: name, zone }) => (name === region["name"] ? (zone ?? []) : []))
    return { ...region, zones: [...new Set([...itemsOf(region["zones"]), ...zones])] }
  })
}
