/** Probes with which the test observes the cluster itself, without any of the client libraries. */
import { setTimeout as sleep } from "node:timers/promises"
import pg from "pg"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { sql } from "../../peers/postgres/postgres.ts"

export const PROBE_INTERVAL_MS = 200
const ATTEMPT_DEADLINE_MS = 1_000
const COMMIT_DEADLINE_MS = 5_000

/** Keeps inserting rows through every server. Returns the growing list of the times at which a commit succeeded. */
export async function startCommitProbe(
  urls: readonly string[],
  intervalMs = PROBE_INTERVAL_MS
): Promise<readonly number[]> {
  const timesMs: number[] = []
  const probe = async (connectionString: string): Promise<never> => {
    for (;;) {
      const client = new pg.Client({
        connectionString,
        connectionTimeoutMillis: ATTEMPT_DEADLINE_MS,
        query_timeout: COMMIT_DEADLINE_MS
      })
      client.on("error", () => undefined)
      try {
        for (await client.connect(); ; await sleep(intervalMs)) {
          if ((await client.query("SELECT WHERE pg_is_in_recovery()")).rowCount === 1) continue
          await client.query("INSERT INTO outage_probe DEFAULT VALUES")
          timesMs.push(Date.now())
        }
      } catch {
        client.connection.stream.destroy()
        await sleep(PROBE_INTERVAL_MS)
      }
    }
  }
  await sql(urls[0]!, "CREATE TABLE outage_probe ()")
  for (const url of urls) void probe(url)
  return timesMs
}

/** Sends one request on a new connection. Returns undefined if no response arrives in time. */
export async function tryRequest<A extends Api>(
  address: string,
  api: A,
  version: number,
  body: RequestInput<A>
): Promise<ResponseOf<A> | undefined> {
  const [host, port] = address.split(":")
  const deadline = sleep(ATTEMPT_DEADLINE_MS, undefined)
  const response = KafkaClient.connect(Number(port), host).then((client) => {
    void deadline.then(() => client.close())
    return client.request(api, version, body)
  })
  return await Promise.race([response.catch(() => undefined), deadline])
}

/** Returns a group's committed offset, as soon as the cluster responds and no transaction can change the offset. */
export async function fetchStableOffset(
  bootstrap: string,
  groupId: string,
  name: string,
  partition: number
): Promise<number> {
  const request = { groupId, topics: [{ name, partitionIndexes: [partition] }], requireStable: true }
  for (; ; await sleep(ATTEMPT_DEADLINE_MS)) {
    for (const address of bootstrap.split(",")) {
      const found = await tryRequest(address, FindCoordinator, 2, { key: groupId })
      if (found?.errorCode !== 0) continue
      const response = await tryRequest(`${found.host}:${found.port}`, OffsetFetch, 7, request)
      const result = response?.topics[0]?.partitions[0]
      if (response?.errorCode === 0 && result?.errorCode === 0) return Number(result.committedOffset)
    }
  }
}
