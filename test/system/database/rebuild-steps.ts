/** The steps that the tests of `meridian metadata rebuild` share. */
import { join } from "node:path"
import { type NewBatch } from "#core/records/build-batch.ts"
import { liveDay } from "../../goldens/format-1/history.ts"
import { readAcls, readUsers } from "../../goldens/format-4/agent.ts"
import { addAcls, addUser } from "../../goldens/format-4/writer.ts"
import { type Contents, type PartitionContents, readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { clusterCommand } from "../../integration/requests.ts"
import { until } from "../../support/until.ts"
import { type Cluster } from "../harness.ts"
import { metadata } from "./metadata-command.ts"

/** With these settings, only the resources that have an ACL are protected, so a test's clients need no user. */
export const ENFORCED_ACLS = {
  "acl.mode": "enforce",
  "allow.anonymous.http": "true",
  "allow.everyone.if.no.acl.found": "true"
}

export const batchOf = (value: string): NewBatch => ({
  records: [{ key: null, value: Buffer.from(value) }],
  timestampMs: Date.now()
})

export const configOf = ({ dir }: Pick<Cluster, "dir">): string => join(dir, "topology.yaml")

/** Runs the work on a connection to the first region. */
export async function withClient<A>({ bootstrap }: Cluster, work: (client: KafkaClient) => Promise<A>): Promise<A> {
  const client = await KafkaClient.connect(Number(bootstrap[0]!.split(":")[1]))
  return await work(client).finally(() => client.close())
}

/** Changes topics, records, configs, quotas and groups. Every release supports these changes. Days start at 1. */
export async function writeDay(cluster: Cluster, day: number): Promise<void> {
  const writing = { day, timestampMs: Date.now(), acknowledged: [], bulkRecords: 4 }
  await withClient(cluster, (client) => liveDay({ client, ...writing }))
}

/** Adds a user, an ACL and a snapshot, none of which leaves a trace in a segment. It needs `ENFORCED_ACLS`. */
export async function addAccessAndSnapshot(cluster: Cluster): Promise<void> {
  await withClient(cluster, async (client) => {
    await addUser(client, { user: "ann", password: "ann's password" })
    await addAcls(client, "Allow ann Read Topic secret")
    await clusterCommand(client, "snapshot", { action: "create", name: "nightly", topics: ["bulk"] })
  })
}

/** Reads what clients can see of a cluster to which `addAccessAndSnapshot` was applied. */
export const readVisibleState = (cluster: Cluster, isAsked?: (topic: string) => boolean) =>
  withClient(cluster, async (client) => {
    const contents = await readContents(client, isAsked)
    // The session of this group's member expires after a minute.
    const consumer = { ...contents.groups["consumer"], described: undefined }
    return {
      ...contents,
      groups: { ...contents.groups, consumer },
      acls: await readAcls(client),
      users: await readUsers(client),
      snapshot: await clusterCommand(client, "snapshot", { action: "show", name: "nightly" })
    }
  })

/** Returns the number of offsets that each partition skips, according to the report of an incomplete rebuild. */
export const skippedOffsetsOf = (report: string): number => Number(/^offsets: .* skips (\d+) offsets/m.exec(report)![1])

/** Returns the topics as they would be if no partition had skipped offsets. */
export function removeGaps(topics: Contents["topics"], skipped: number): Contents["topics"] {
  if (skipped === 0) return topics
  const close = (partition: PartitionContents): PartitionContents => ({
    ...partition,
    highWatermark: partition.highWatermark - skipped,
    newest: [partition.newest[0] % skipped, partition.newest[1]],
    // A gap at the end of a partition is served as a control record without a timestamp.
    records: partition.records
      .filter(([offset, timestampMs]) => offset < skipped - 1 || timestampMs !== -1)
      .map(([offset, ...rest]) => [offset % skipped, ...rest])
  })
  return Object.fromEntries(
    Object.entries(topics).map(([name, topic]) => [name, { ...topic, partitions: topic.partitions.map(close) }])
  )
}

/** Waits until `meridian metadata check --archive` proves that the archive has everything that happened so far. */
export async function untilArchived(cluster: Cluster): Promise<void> {
  let text = ""
  await until(
    () => `the archive rebuilds the database:\n${text}`,
    async () => {
      const result = await metadata(["check", "--archive", "--config", configOf(cluster)], [0, 1])
      text = result.text
      // Only an archive that does not exist yet is a reason to wait.
      if (result.code !== 0 && !text.includes("the buckets have no archive")) throw new Error(text)
      return result.code === 0
    }
  )
}
