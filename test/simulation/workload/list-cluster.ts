/** What the cases of list-cases.ts need from a cluster. Every response is checked, so that a fast error does not count. */
import assert from "node:assert/strict"
import { type Uuid } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { createTopicsRequest } from "./topics.ts"

/** A topic that every cluster has. */
export { TOPIC as SHARED_TOPIC } from "../database-outage/scripted-cluster.ts"

export interface Expected {
  /** The error code of every item. The default is no error. */
  readonly errorCode?: number
  /** The least number of results with that code. The default is the size of the list. */
  readonly count?: number
}

export const TIMEOUT_MS = 600_000
export const SETUP_CLIENTS = 50

/** Returns every error code in a response, at any depth. */
export const errorCodesOf = (value: unknown): ReadonlyArray<number> =>
  typeof value !== "object" || value === null || ArrayBuffer.isView(value)
    ? []
    : Object.entries(value).flatMap(([key, field]) => (/errorCode$/i.test(key) ? [field] : errorCodesOf(field)))

export abstract class ListCluster {
  readonly size: number
  /** The timestamp of the first records. */
  abstract readonly startMs: number
  abstract readonly isKafka: boolean
  readonly #prefix: string

  /** The names of all resources start with `prefix`, so that several runs can share a cluster. */
  constructor(size: number, prefix = "") {
    this.size = size
    this.#prefix = prefix
  }

  /** Waits briefly, and returns whether the first `runs` runs of these partitions have moved to index pages. */
  abstract awaitPages(names: ReadonlyArray<string>, partitions: ReadonlyArray<number>, runs: number): Promise<boolean>

  /** Sends requests from the home region, `SETUP_CLIENTS` at a time. */
  protected abstract sendAll<A extends Api>(
    api: A,
    version: number,
    requests: ReadonlyArray<RequestInput<A>>
  ): Promise<Array<ResponseOf<A>>>

  /** Sends one request from the remote region, and records its cost under the name. */
  protected abstract sendMeasured<A extends Api>(
    name: string,
    api: A,
    version: number,
    body: RequestInput<A>
  ): Promise<ResponseOf<A>>

  nameOf(name: string): string {
    return this.#prefix + name
  }

  namesOf(kind: string, count = this.size): ReadonlyArray<string> {
    return Array.from({ length: count }, (_, index) => this.nameOf(`${kind}-${index}`))
  }

  async createTopics(partitions: number): Promise<ReadonlyArray<string>> {
    const names = this.namesOf("topic")
    const configs = this.isKafka ? {} : { "meridian.inline": "false" }
    await this.prepare(CreateTopics, 7, [createTopicsRequest(names.map((name) => ({ name, partitions, configs })))])
    return names
  }

  async findTopicIds(names: ReadonlyArray<string>): Promise<ReadonlyArray<Uuid>> {
    const [response] = await this.prepare(Metadata, 12, [{ topics: names.map((name) => ({ name })) }])
    return response!.topics.map(({ topicId }) => topicId)
  }

  /** Writes each request to a segment of its own. */
  async produceApart(requests: ReadonlyArray<RequestInput<typeof Produce>>): Promise<void> {
    for (const request of requests) await this.prepare(Produce, 9, [request])
  }

  /** Sends requests without measuring them. */
  async prepare<A extends Api>(
    api: A,
    version: number,
    requests: ReadonlyArray<RequestInput<A>>
  ): Promise<Array<ResponseOf<A>>> {
    const responses = await this.sendAll(api, version, requests)
    const failures = [...new Set(errorCodesOf(responses))].filter(Boolean)
    assert.deepEqual(failures, [], `the preparation with ${api.name} returned the error codes ${failures.join(", ")}`)
    return responses
  }

  /** Measures a request under the API's name and the variant. */
  async measure<A extends Api>(
    api: A,
    version: number,
    variant: string,
    body: RequestInput<A>,
    expected: Expected = {}
  ): Promise<ResponseOf<A>> {
    const { errorCode = errorCodes.NONE, count = this.size } = expected
    const name = variant === "" ? api.name : `${api.name}, ${variant}`
    const response = await this.sendMeasured(name, api, version, body)
    const codes = errorCodesOf(response)
    const unexpected = new Set(codes).difference(new Set([errorCode, errorCodes.NONE]))
    assert.deepEqual([...unexpected], [], `${name} returned the error codes ${[...unexpected].join(", ")}`)
    assert(codes.filter((code) => code === errorCode).length >= count, `${name} returned too few results`)
    return response
  }
}
