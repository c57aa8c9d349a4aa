/** The goldens of test/goldens/protocol: messages as Kafka's own Java classes write them, with their values. */
import { readdirSync, readFileSync } from "node:fs"
import { int64Of } from "#core/model/int64.ts"
import { type Direction, type Field, type Fields, isIn, type Message } from "#core/protocol/schema.ts"
import { type KafkaApi, kafkaRegistry } from "../../samples/kafka-requests.ts"

export interface Golden {
  readonly api: KafkaApi
  readonly message: Message
  readonly version: number
  readonly direction: Direction
  readonly mode: string
  readonly correlationId: number
  readonly clientId: string | null
  readonly header: Buffer
  readonly body: Buffer
  /** The input for the encoder. It has the fields of this version, and tagged fields only if they are set. */
  readonly value: Record<string, unknown>
  /** A label for assertion messages. */
  readonly title: string
}

const folder = new URL("../../goldens/protocol/", import.meta.url)

interface GoldenFile {
  readonly key: number
  readonly cases: ReadonlyArray<
    Record<"header" | "body" | "mode", string> & {
      readonly version: number
      readonly direction: Direction
      readonly correlationId: number
      readonly clientId?: string | null
      readonly value: Record<string, unknown>
    }
  >
}

/** Parses the timestamps of ListOffsets without rounding those beyond 2^53. */
const exactTimestamps = (key: string, value: unknown, context?: { readonly source?: string }): unknown =>
  key === "timestamp" && typeof value === "number" ? int64Of(BigInt(context!.source!)) : value

export const readGoldens = (): ReadonlyArray<Golden> =>
  readdirSync(folder)
    .filter((name) => /^\d+-.*\.json$/.test(name))
    .toSorted()
    .flatMap((name) => {
      const { key, cases } = JSON.parse(readFileSync(new URL(name, folder), "utf8"), exactTimestamps) as GoldenFile
      const api = kafkaRegistry.get(key)!
      return cases.map((golden) => ({
        api,
        message: api[golden.direction],
        version: golden.version,
        direction: golden.direction,
        mode: golden.mode,
        correlationId: golden.correlationId,
        clientId: golden.clientId ?? null,
        header: Buffer.from(golden.header, "hex"),
        body: Buffer.from(golden.body, "hex"),
        value: fromJson(api[golden.direction].fields, golden.version, golden.value),
        title: `${api.name} v${golden.version} ${golden.direction} "${golden.mode}"`
      }))
    })

export interface EmbeddedGolden {
  readonly version: number
  readonly mode: string
  /** The version, then the message. */
  readonly bytes: Buffer
  readonly value: Record<string, unknown>
  readonly title: string
}

/** Reads the goldens of a structure that clients embed in their messages (core/protocol/consumer-protocol.ts). */
export const readEmbeddedGoldens = (message: Message, file: string): ReadonlyArray<EmbeddedGolden> => {
  const { cases } = JSON.parse(readFileSync(new URL(file, folder), "utf8")) as {
    readonly cases: ReadonlyArray<
      Record<"bytes" | "mode", string> & { readonly version: number; readonly value: Record<string, unknown> }
    >
  }
  return cases.map(({ version, mode, bytes, value }) => ({
    version,
    mode,
    bytes: Buffer.from(bytes, "hex"),
    value: fromJson(message.fields, version, value),
    title: `${message.apiName} v${version} "${mode}"`
  }))
}

/** Converts Kafka's JSON, which has UUIDs in base64url and records in hex. Throws on a key that the schema lacks. */
const fromJson = (fields: Fields, version: number, json: Record<string, unknown>): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(json).map(([name, value]) => {
      const field = fields[name]
      if (field === undefined || !isIn(field.versions, version))
        throw new Error(`no field ${name} in version ${version}`)
      return [name, valueFromJson(field, version, value)]
    })
  )

const valueFromJson = (field: Field, version: number, json: unknown): unknown => {
  if (json === null) return null
  switch (field.kind) {
    case "uuid":
      return Buffer.from(json as string, "base64url").toString("hex")
    case "records":
      return Buffer.from(json as string, "hex")
    case "bytes":
      return Buffer.from(json as string, "base64")
    case "array":
      return (json as ReadonlyArray<unknown>).map((element) => valueFromJson(field.element!, version, element))
    case "struct":
      return fromJson(field.fields!, version, json as Record<string, unknown>)
    default:
      return json
  }
}
