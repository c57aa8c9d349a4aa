/**
 * A step is one request, in a form that can be sent to either cluster. Sequences of steps are written or generated.
 *
 * A body has the shape of the newest version, plus the fields of all other versions. Fields that the step's version
 * lacks are dropped when the request is sent. References stand for values that differ between the clusters or come from
 * an earlier response, such as member ids, generations and topic ids. A reference to a value that was never returned
 * resolves to a value that no broker knows. Any subset of a sequence is therefore a valid sequence, which makes
 * shrinking possible.
 */
import { assert } from "#core/model/assert.ts"
import { type Api, type Fields, type ResponseOf, isIn } from "#core/protocol/schema.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { oldestInKafka4 } from "../old-versions.ts"
import { type Random } from "./generated/random.ts"

/** Opens a connection as some principal. */
export type Connect = () => Promise<KafkaClient>

export interface Step {
  readonly api: Api
  readonly version: number
  readonly body: Body
  /** The title of the step. Only written sequences have titles. */
  readonly what?: string
  /** Connects as the principal that sends the request. The default is the principal that opened the cluster. */
  readonly by?: Connect
  /** The response may be delayed until later requests of the sequence have been sent. */
  readonly mayWait?: true
  /** Later steps depend on this one, so an error from either cluster ends the run. */
  readonly mustWork?: true
  /** The request is repeated until its response passes this test. */
  readonly repeatUntil?: (response: never) => boolean
  /** A topic that the request creates asynchronously. The player waits until it exists. */
  readonly makes?: Reference
  /** Selects the part of the response to compare, if the response also covers resources outside this sequence. */
  readonly part?: (answer: never, isOwn: (name: string | null) => boolean) => unknown
}

export type Steps = ReadonlyArray<Step>

export interface Sequence {
  readonly name: string
  readonly steps: Steps
}

/** `slot` is not a protocol field. It identifies the sending client, for references to its member id and session. */
export type Body = Readonly<Record<string, unknown>>
export type Slot = number | string

export type Reference =
  | { readonly $: "group" | "transactionalId" | "topic" | "topicId" | "shared" | "sharedId"; readonly name: string }
  | { readonly $: "member" | "session" | "producerId"; readonly slot: Slot }
  | { readonly $: "generation" | "sessionEpoch" | "producerEpoch"; readonly slot: Slot; readonly plus: number }
  | { readonly $: "broker"; readonly plus: number }
  | { readonly $: "brokerName" }
  | { readonly $: "subscription"; readonly topics: ReadonlyArray<string> }
  | { readonly $: "assignment"; readonly topic: string; readonly partitions: ReadonlyArray<number> }
  | { readonly $: "batch"; readonly values: ReadonlyArray<string>; readonly ageMs: number }
  | ProducerBatch

/** A batch with the id, the epoch and the next sequence number of the producer in `slot`. */
export interface ProducerBatch {
  readonly $: "producerBatch"
  readonly slot: Slot
  /** Identifies the partition, because each partition has its own sequence numbers. */
  readonly partition: string
  readonly epochPlus: number
  readonly sequencePlus: number
  readonly isTransactional: boolean
}

export const group = (name = "g"): Reference => ({ $: "group", name })
export const topic = (name: string): Reference & { readonly name: string } => ({ $: "topic", name })
export const topicId = (name: string): Reference => ({ $: "topicId", name })
/** Refers to a topic that is created before all sequences, and that no sequence changes. */
export const shared = (name: string): Reference => ({ $: "shared", name })
export const sharedId = (name: string): Reference => ({ $: "sharedId", name })
export const member = (slot: Slot): Reference => ({ $: "member", slot })
export const generation = (slot: Slot, plus = 0): Reference => ({ $: "generation", slot, plus })
export const session = (slot: Slot = 0): Reference => ({ $: "session", slot })
export const sessionEpoch = (slot: Slot = 0, plus = 0): Reference => ({ $: "sessionEpoch", slot, plus })
export const transactionalId = (name: string): Reference => ({ $: "transactionalId", name })
export const producerId = (slot: Slot): Reference => ({ $: "producerId", slot })
export const producerEpoch = (slot: Slot, plus = 0): Reference => ({ $: "producerEpoch", slot, plus })
export const broker = (plus = 0): Reference => ({ $: "broker", plus })
export const brokerName: Reference = { $: "brokerName" }

export const isReference = (value: unknown): value is Reference =>
  typeof value === "object" && value !== null && Object.hasOwn(value, "$")

/** Returns a step with a random version of the API that Kafka 4 serves. */
export const step = (random: Random, api: Api, body: Body, mayWait?: true): Step => {
  const version = random.between(oldestInKafka4(api), api.versionMax)
  return mayWait === true ? { api, version, body, mayWait } : { api, version, body }
}

/** Returns the versions that Kafka 4 serves. */
export const versionsOf = (api: Api, first = oldestInKafka4(api)): ReadonlyArray<number> =>
  Array.from({ length: api.versionMax - first + 1 }, (_, index) => first + index)

/** Request bodies by title. `false` marks a request that the version cannot express. */
export type Questions = Readonly<Record<string, Body | false>>

export const ask = <A extends Api>(
  api: A,
  version: number,
  questions: Questions,
  part?: (answer: ResponseOf<A>, isOwn: (name: string | null) => boolean) => unknown
): Steps =>
  Object.entries(questions).flatMap(([what, body]) =>
    body === false ? [] : [{ api, version, what, body, ...(part === undefined ? {} : { part }) }]
  )

/** Returns one step for each entry of `changes`, with that entry's fields merged into `body`. */
export const askOf = (api: Api, version: number, body: Body, changes: Questions): Steps =>
  Object.entries(changes).flatMap(([what, change]) =>
    change === false ? [] : [{ api, version, what, body: { ...body, ...change } }]
  )

/** Builds requests that differ in one value. */
export const each = <T>(values: ReadonlyArray<T>, question: (value: T) => readonly [string, Body]): Questions =>
  Object.fromEntries(values.map(question))

/** Fields that a body may have even if its API does not. Steps give a topic's name and id, even to name-only APIs. */
const spare = new Set(["slot", "topicId"])

/** Returns the body without the fields and null values that the version does not support. */
export const fit = (fields: Fields, version: number, body: Body): Body => {
  const unknown = Object.keys(body).filter((name) => fields[name] === undefined && !spare.has(name))
  assert(unknown.length === 0, `no version has ${unknown.join(", ")}`)
  const fitted: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(fields)) {
    const value = body[name]
    if (value === undefined || !isIn(field.versions, version)) continue
    if (value === null && !isIn(field.nullable, version)) continue
    const inner = field.kind === "array" ? field.element?.fields : field.fields
    if (inner === undefined || value === null) fitted[name] = value
    else if (Array.isArray(value)) fitted[name] = value.map((each) => fit(inner, version, each as Body))
    else fitted[name] = fit(inner, version, value as Body)
  }
  return fitted
}

/** Formats a step for a report, with unresolved references and only the fields of the step's version. */
export const describe = ({ api, version, body }: Step): string =>
  `${api.name} v${version} ${JSON.stringify(fit(api.request.fields, version, body), (_, value: unknown) =>
    isReference(value)
      ? `<${Object.values(value).flat().join(" ")}>`
      : typeof value === "string"
        ? shortened(value)
        : value
  )}`

const shortened = (text: string): string => (text.length < 50 ? text : `${text.slice(0, 5)}… (${text.length})`)
