/** Runs the cases of list-cases.ts over sockets, on real agents or on Apache Kafka. */
import { setTimeout as delay } from "node:timers/promises"
import { chunksOf } from "effect/Array"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { errorCodesOf, ListCluster, SETUP_CLIENTS } from "../../simulation/workload/list-cluster.ts"
import { RawConnection, send, withConnection } from "../raw-connection.ts"
import { awaitMetadata } from "./broker.ts"
import { type Cost, measureCost, type Servers, settle } from "./servers.ts"

/** A server returns these errors until it has finished an earlier change, and every client retries them. */
const RETRIED: ReadonlyArray<number> = [
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.NOT_COORDINATOR,
  errorCodes.NOT_LEADER_OR_FOLLOWER,
  errorCodes.CONCURRENT_TRANSACTIONS
]
const [ATTEMPTS_MAX, RETRY_MS] = [200, 100]
const CHANGES_METADATA = /Topics|Create|Alter(?!Share|Partition)|DeleteAcls|creating/
const PAGES_POLL_MS = 500
const PAGED = `SELECT count(*) FROM index_pages
  WHERE topic_id = ANY($1::uuid[]) AND partition_index = ANY($2::int[]) AND next_offset = $3`

export class RealCluster extends ListCluster {
  readonly startMs = Date.now()
  readonly isKafka: boolean
  readonly servers: Servers
  readonly #costs: Map<string, Cost>
  /** A share session ends with its connection, so all measured requests use the same one. */
  #remote: RawConnection | undefined

  /** The costs are added to `costs` by name. */
  constructor(servers: Servers, subject: string, size: number, costs: Map<string, Cost>) {
    super(size, `${subject}-${size}-`)
    this.servers = servers
    this.isKafka = servers.meridian === undefined
    this.#costs = costs
  }

  [Symbol.dispose](): void {
    this.#remote?.close()
  }

  async awaitPages(names: ReadonlyArray<string>, partitions: ReadonlyArray<number>, runs: number): Promise<boolean> {
    if (this.servers.meridian === undefined) return true
    const topicIds = await this.findTopicIds(names)
    const { rows } = await this.servers.meridian.database.query(PAGED, [topicIds, partitions, runs])
    // The agents drop their resident runs shortly after the pages are written.
    await delay(PAGES_POLL_MS)
    return Number(rows[0].count) === names.length * partitions.length
  }

  /** The requests share a few segments, because a segment for each would take a minute. */
  override async produceApart(requests: ReadonlyArray<RequestInput<typeof Produce>>): Promise<void> {
    await this.prepare(Produce, 9, requests)
  }

  /** Records the cost of any operation. */
  async measureOperation<A>(name: string, operation: () => Promise<A>): Promise<A> {
    const [result, cost] = await measureCost(this.servers, operation, () => this.#finish(name))
    this.#costs.set(name, cost)
    return result
  }

  protected async sendAll<A extends Api>(
    api: A,
    version: number,
    requests: ReadonlyArray<RequestInput<A>>
  ): Promise<Array<ResponseOf<A>>> {
    const sendOne = (body: RequestInput<A>) =>
      withConnection(this.servers.home, (connection) => sendUntilReady(connection, api, version, body))
    const responses: Array<ResponseOf<A>> = []
    for (const some of chunksOf(requests, 4 * SETUP_CLIENTS)) responses.push(...(await Promise.all(some.map(sendOne))))
    await this.#finish(api.name)
    await settle(this.servers)
    return responses
  }

  protected async sendMeasured<A extends Api>(
    name: string,
    api: A,
    version: number,
    body: RequestInput<A>
  ): Promise<ResponseOf<A>> {
    const connection = (this.#remote ??= await RawConnection.open(this.servers.remote))
    return await this.measureOperation(name, () => sendUntilReady(connection, api, version, body))
  }

  async #finish(name: string): Promise<void> {
    if (this.isKafka && CHANGES_METADATA.test(name)) await awaitMetadata(this.servers.home)
  }
}

export async function sendUntilReady<A extends Api>(
  connection: RawConnection,
  api: A,
  version: number,
  body: RequestInput<A>
): Promise<ResponseOf<A>> {
  for (let attempt = 1; ; attempt++) {
    const response = await send(connection, api, version, body)
    const isRetried = errorCodesOf(response).some((code) => RETRIED.includes(code))
    if (!isRetried || attempt === ATTEMPTS_MAX) return response
    await delay(RETRY_MS)
  }
}
