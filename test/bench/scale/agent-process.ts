/** Starts the agents of measure-costs.ts (measured-agent.ts) with their buckets, and acts as their clients. */
import { fork } from "node:child_process"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { assert } from "#core/model/assert.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { REGIONS } from "../../integration/cluster.ts"
import { connected } from "../../integration/connected-clients.ts"
import { fetchOf } from "../../integration/region-reads.ts"
import { startS3Fake } from "../../peers/object-stores/s3-fake.ts"
import { openFetchConnection } from "../fetch-connection.ts"
import { BRIEF } from "../storage/merge-agent.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"
import { type MeasuredAgentOptions, type Order, type Report } from "./measured-agent.ts"

/** A topic's data. A segment has one run for each partition, and each run is `batch`, which has `records` records. */
export interface TopicData {
  readonly topic: string
  readonly partitions: number
  readonly segments: number
  readonly records: number
  readonly batch: Buffer
}

export interface AgentProcess {
  readonly order: (order: Order) => Promise<Report>
  readonly createTopic: (data: TopicData) => Promise<unknown>
  readonly produce: (data: TopicData) => Promise<void>
  /** Reads one segment with each fetch, like a consumer at the end of the log. `choose` selects that segment. */
  readonly consume: (data: TopicData, choose: (fetch: number) => number) => Promise<void>
}

/** With `isSecure`, clients use TLS, and the buckets are on an S3 server with HTTPS in this process. */
export const startAgentProcess = async (
  started: AsyncDisposableStack,
  { isSecure, ...given }: Omit<MeasuredAgentOptions, "tls"> & { readonly isSecure: boolean }
): Promise<AgentProcess> => {
  const identity = TEST_AUTHORITY.identity()
  const caFile = join(given.dir, "ca.pem")
  writeFileSync(caFile, identity.ca)
  const server = isSecure ? await startS3Fake({ buckets: REGIONS, tls: identity }) : undefined
  started.defer(() => server?.http.close())
  const options: MeasuredAgentOptions = { ...given, ...(server && { tls: { endpoint: server.endpoint, identity } }) }
  const child = fork(join(import.meta.dirname, "measured-agent.ts"), [JSON.stringify(options)], {
    execArgv: NODE_FLAGS,
    env: { ...process.env, ...ENVIRONMENT, NODE_EXTRA_CA_CERTS: caFile }
  })
  const closed = once(child, "close")
  started.defer(async () => void (child.kill("SIGKILL"), await closed))
  const nextReport = async (): Promise<Report> => {
    const exited = closed.then(() => Promise.reject(new Error("the measured agent has exited")))
    return (await Promise.race([once(child, "message"), exited]))[0] as Report
  }
  const { port, tlsPort } = await nextReport()
  const address = { port: tlsPort ?? port, ca: isSecure ? identity.ca : undefined }
  return {
    order: (order) => (child.send(order), nextReport()),
    createTopic: ({ topic, partitions }) =>
      Effect.flatMap(connected(port), (admin) =>
        Effect.promise(() => admin.createTopic(topic, { partitions, configs: BRIEF }))
      ).pipe(Effect.scoped, Effect.runPromise),
    produce: (data) => produce(address, data),
    consume: (data, choose) => consume(address, data, choose)
  }
}

interface Address {
  readonly port: number
  readonly ca: string | undefined
}

const produce = async ({ port, ca }: Address, { topic, partitions, segments, batch }: TopicData): Promise<void> => {
  const frame = produceFrame(
    topic,
    Array.from({ length: partitions }, (_, partition) => ({ partition, batch }))
  )
  const connection = await RawConnection.open(`127.0.0.1:${port}`, ca)
  for (let sent = 0; sent < segments; sent++) checkProduced(await connection.request(frame))
  connection.close()
}

const consume = async ({ port, ca }: Address, data: TopicData, choose: (fetch: number) => number): Promise<void> => {
  const { topic } = data
  const connection = await openFetchConnection(port, ca)
  for (let fetch = 0; fetch < data.segments; fetch++) {
    const offset = choose(fetch) * data.records
    const request = fetchOf(topic, offset, data.batch.length)
    const wanted = request.topics[0]!.partitions[0]!
    const partitions = Array.from({ length: data.partitions }, (_, partition) => ({ ...wanted, partition }))
    const { responses } = await connection.fetch({ ...request, topics: [{ topic, partitions }] })
    for (const { records } of responses[0]!.partitions) {
      const isNext = records?.length === data.batch.length && batchHeader.baseOffset(records, 0) === offset
      assert(isNext, "each partition must return exactly its next batch")
    }
  }
  connection.close()
}
