/**
 * Real clients keep running while the cluster loses the last rows of its log, with the records in them. The test copies
 * the playground's buckets, lets the clients continue, and then rebuilds the database from the copy.
 *
 * Each library has a topic with one partition for each case:
 *
 *     partition                       0          1             2          3
 *     the consumer's position is      at the     inside the    at the     inside the
 *                                     gap        gap           gap        gap
 *     the partition then              gets records             stays idle at first
 *
 * - Consumers and share consumers get every later record, and no offset has two values.
 * - If the log lacks its last batch, an idempotent producer recovers by itself, or gets an error and continues after a restart.
 * - A group that starts later continues from a committed offset before, inside and at the end of the gap.
 * - A mirror of the cluster keeps the lost records, and copies the later ones. A snapshot spans the gap.
 * - A transactional producer commits nothing under its forgotten id, and a new one with that id does.
 */
import { strict as assert } from "node:assert"
import { cpSync, renameSync, rmSync } from "node:fs"
import { join } from "node:path"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { clusterCommand } from "../../integration/requests.ts"
import { stop } from "../../peers/child-process.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { CLIENT_LIBRARIES, type ClientLibrary } from "../../peers/outage-clients/outage-clients.ts"
import { SHARE_LIBRARIES, type ShareLibrary } from "../../peers/share-workers/share-workers.ts"
import { until } from "../../support/until.ts"
import { type Cluster } from "../harness.ts"
import { applyMirror, SOON_READY } from "../mirror/mirror-commands.ts"
import { ClientProcess } from "../outages/client-process.ts"
import { waitAtMost } from "../outages/workload.ts"
import { configureShareGroup, fetchShareLag } from "../shares/group-admin.ts"
import { type Job } from "../shares/job-ledger.ts"
import { WorkerPool } from "../shares/worker-pool.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { metadata } from "./metadata-command.ts"
import { batchOf, configOf, skippedOffsetsOf, untilArchived, withClient } from "./rebuild-steps.ts"
import { deleteSqlite } from "./sqlite-backup.ts"

const deadlineMs = 120_000
/** A library that commits its position behind the gap does so within this time. The others wait for a record. */
const COMMIT_WAIT_MS = 12_000
const LATEST = -1
const MIRRORED = "mirrored"
const PARTITIONS = [0, 1, 2, 3]
const [WITH_LOST_RECORDS, BUSY, IDLE] = [
  [1, 3],
  [0, 1],
  [2, 3]
] as const
/** The values of the records, in the order in which they are written. */
const [KEPT, LOST, FIRST_NEW, SECOND_NEW] = [1, 2, 3, 4] as const

/** The Java client and franz-go begin a new epoch after a gap in their sequences. kafka-go has no sequences. */
const NEVER_RESTARTED = ["Java", "franz-go", "kafka-go"]

/** The newest version of each library. */
const LIBRARIES = [...new Map(CLIENT_LIBRARIES.map((library) => [library.name.split(" ")[0], library])).values()]

export const clientsAfterLostRows: SystemTest = {
  name: "rebuild: running clients continue after the last rows are lost",
  needs: ["meridian", "kcat", "kafka", "franz-go", "newest-confluent-kafka", "pip"],
  deadlineMs: 900_000,
  run: async (context) => {
    const cluster = await context.startCluster({ settings: { "group.initial.rebalance.delay.ms": "0" } })
    const applications = await Promise.all([
      ...LIBRARIES.map((library) => startApplication(context, cluster, library)),
      ...SHARE_LIBRARIES.map((library) => startWorkers(context, cluster, library)),
      startMirror(context, cluster)
    ])
    const inAll = async (step: (application: Application) => Promise<void>): Promise<void> => {
      const results = await Promise.allSettled(applications.map(step))
      assert.deepEqual(
        results.flatMap((result) => (result.status === "rejected" ? [String(result.reason)] : [])),
        []
      )
    }
    await inAll(({ deliver }) => deliver(KEPT, PARTITIONS))
    const [buckets, copy] = [join(cluster.dir, "buckets"), join(context.dir, "copy")]
    await untilArchived(cluster)
    await cluster.killEverything()
    cpSync(buckets, copy, { recursive: true })
    await cluster.startAgain()
    await inAll(({ deliver }) => deliver(LOST, WITH_LOST_RECORDS))

    await cluster.killEverything()
    deleteSqlite(cluster.dir)
    rmSync(buckets, { recursive: true })
    renameSync(copy, buckets)
    const { text } = await metadata(["rebuild", "--config", configOf(cluster), "--accept", "--accept-gaps"])
    await cluster.startAgain()

    await inAll(({ deliver }) => deliver(FIRST_NEW, BUSY))
    await inAll(({ checkIdle }) => checkIdle())
    await inAll(({ deliver }) => deliver(SECOND_NEW, PARTITIONS))
    await inAll(({ finish }) => finish(skippedOffsetsOf(text)))
    const request = { action: "create", name: "nightly", topics: [MIRRORED] }
    await withClient(cluster, async (client) => {
      const { offset } = await client.listOffset(MIRRORED, LATEST)
      const snapshot = JSON.stringify(await clusterCommand(client, "snapshot", request))
      assert(snapshot.includes(`"startOffset":0,"endOffset":${offset}`), snapshot)
    })
  }
}

interface Application {
  /** Writes the value to the partitions, and waits until the running consumer has it. */
  readonly deliver: (value: number, partitions: readonly number[]) => Promise<void>
  /** Looks at the group's lag while some partitions end with the gap. */
  readonly checkIdle: () => Promise<void>
  /** `skipped` is the number of offsets that the rebuild has skipped. */
  readonly finish: (skipped: number) => Promise<void>
}

const topicOf = ({ name }: { readonly name: string }): string => name.split(" ")[0]!

async function startApplication(context: Context, cluster: Cluster, library: ClientLibrary): Promise<Application> {
  const [topic, bootstrap] = [topicOf(library), cluster.bootstrapOfAll]
  const transactions = `${topic}-transactions`
  await cluster.createTopic(topic, PARTITIONS.length)
  await cluster.createTopic(transactions, 1)
  const read: Array<{ readonly partition: number; readonly offset: number; readonly number: number }> = []
  const committed: number[] = []
  const problems: string[] = []
  const command = await library.install()
  const startProcess = (name: string, records: typeof read): ClientProcess => {
    const onRead = (from: string, record: (typeof read)[number]) =>
      from === topic ? records.push(record) : committed.push(record.number)
    const started = new ClientProcess(command, join(context.dir, `${name}.txt`), onRead, {})
    context.onEnd(async () => void (await stop(started.running)))
    return started
  }
  const consume = (process: ClientProcess, group: string, topics: string): void =>
    void process.call("consumer", "consume", bootstrap, group, topics).catch((error) => problems.push(String(error)))
  const untilRead = (records: typeof read, value: number, partitions: readonly number[]) =>
    until(
      () => `${library.name} reads ${value}, and not only ${JSON.stringify(records)} ${problems.join()}`,
      deadlineMs,
      () => partitions.every((each) => records.some(({ partition, number }) => partition === each && number === value))
    )

  const process = startProcess(topic, read)
  const transact = async (value: number): Promise<void> => {
    await process.call("transactor", "begin")
    await process.call("transactor", "write", transactions, value, 0)
    await process.call("transactor", "flush")
    await process.call("transactor", "commit")
  }
  const errors: string[] = []
  const write = async (value: number, partition: number): Promise<void> => {
    const attempt = async (): Promise<void> => {
      await process.call("producer", "write", topic, value, partition)
      await process.call("producer", "flush")
    }
    await attempt().catch(async (error: Error) => {
      if (value <= LOST || !WITH_LOST_RECORDS.some((each) => each === partition)) throw error
      errors.push(error.message)
      await process.call("producer", "open", bootstrap)
      await attempt()
    })
  }
  await process.call("producer", "open", bootstrap)
  if (library.isExactlyOnce) {
    await process.call("transactor", "open", bootstrap, topic)
    await transact(KEPT)
  }
  consume(process, topic, `${topic},${transactions}`)

  return {
    deliver: async (value, partitions) => {
      for (const partition of partitions) await write(value, partition)
      await untilRead(read, value, partitions)
    },
    checkIdle: async () => {
      let lags: number[] = []
      await waitAtMost(COMMIT_WAIT_MS, async () =>
        (lags = await fetchIdleLags(cluster, topic)).every((lag) => lag === 0)
      )
      context.say(`${library.name}: the lag in idle partitions is ${lags.join(" and ")}`)
    },
    finish: async (skipped) => {
      assert.equal(errors.length, NEVER_RESTARTED.includes(topic) ? 0 : 1, `${library.name}: ${errors.join("; ")}`)
      for (const error of errors) assert.match(error, /out.?of.?order/i)
      if (library.isExactlyOnce) {
        const outcome = await transact(FIRST_NEW).then(() => "no error", String)
        context.say(`${library.name}: a forgotten transactional id gets: ${outcome}`)
        await process.call("transactor", "open", bootstrap, topic)
        await transact(SECOND_NEW)
        await until(`${library.name} reads its transaction`, deadlineMs, () => committed.includes(SECOND_NEW))
        assert.equal(committed.includes(FIRST_NEW), outcome === "no error", library.name)
      }
      for (const { partition, offset, number } of read) {
        const other = read.find((each) => each.partition === partition && each.offset === offset)!
        assert.equal(number, other.number, `${library.name} has read two values at offset ${offset}`)
      }
      await stop(process.running)

      const firstOffsetOf = (partition: number): number =>
        read.find((each) => each.partition === partition && each.number > LOST)!.offset
      assert.equal(firstOffsetOf(0), 1 + skipped, "the first offset after the skipped ones")
      await commitOffsets(cluster, `${topic}-later`, topic, [0, 2, firstOffsetOf(2) - 1, firstOffsetOf(3)])
      const later: typeof read = []
      consume(startProcess(`${topic}-later`, later), `${topic}-later`, topic)
      await untilRead(later, SECOND_NEW, PARTITIONS)
      const values = PARTITIONS.map((each) =>
        later.filter(({ partition }) => partition === each).map(({ number }) => number)
      )
      assert.deepEqual(
        values,
        [[KEPT, FIRST_NEW, SECOND_NEW], [FIRST_NEW, SECOND_NEW], [SECOND_NEW], [SECOND_NEW]],
        library.name
      )
      assert.deepEqual(problems, [])
    }
  }
}

async function startWorkers(context: Context, cluster: Cluster, library: ShareLibrary): Promise<Application> {
  const [topic, bootstrap] = [`${topicOf(library)}-jobs`, cluster.bootstrapOfAll]
  await cluster.createTopic(topic, PARTITIONS.length)
  await configureShareGroup(bootstrap, topic)
  const logFile = join(context.dir, `${topic}.txt`)
  const pool = new WorkerPool({
    command: await library.install(),
    topic,
    options: ["explicit"],
    bootstraps: [bootstrap],
    logFile
  })
  context.onEnd(() => pool.kill())
  pool.start()
  const jobs: Job[] = []
  const untilNoLag = async (): Promise<void> =>
    void (await until(`${topic} has no lag`, deadlineMs, async () => (await fetchShareLag(bootstrap, topic)) === 0))
  return {
    deliver: async (value, partitions) => {
      const jobOf = (partition: number): string => `${value}${partition}:0:accept`
      for (const partition of partitions) {
        const offset = await produce(cluster, topic, partition, jobOf(partition))
        jobs.push({ partition, offset, value: jobOf(partition) })
      }
      await until(`${topic} delivers ${value}`, deadlineMs, () =>
        partitions.every((partition) => pool.ledger.deliveryCountsOf(jobOf(partition)).length > 0)
      )
      // An acknowledgement that the copy lacks would cause a second delivery.
      await untilNoLag()
    },
    checkIdle: untilNoLag,
    finish: async () => assert.deepEqual(await pool.verify(jobs, deadlineMs), [])
  }
}

async function startMirror(context: Context, source: Cluster): Promise<Application> {
  const topic = MIRRORED
  await source.createTopic(topic, PARTITIONS.length)
  const copy = await context.startCluster({ settings: SOON_READY })
  await applyMirror(copy, source.bootstrapOfAll, { topics: { include: [topic] } })
  const untilCopied = async (partition: number): Promise<void> => {
    const endOf = (cluster: Cluster) => withClient(cluster, (client) => client.listOffset(topic, LATEST, partition))
    const { offset } = await endOf(source)
    await until(`the mirror reaches ${offset}`, deadlineMs, async () => (await endOf(copy)).offset === offset)
  }
  return {
    deliver: async (value, partitions) => {
      for (const partition of partitions) await produce(source, topic, partition, String(value))
      for (const partition of partitions) await untilCopied(partition)
    },
    checkIdle: async () => void (await Promise.all(IDLE.map(untilCopied))),
    finish: async () => {
      const records = await kcatConsume({ bootstrap: copy.bootstrapOfAll, topic, deadlineMs })
      const values = PARTITIONS.map((each) =>
        records
          .filter(({ partition }) => partition === each)
          .map(({ value }) => value)
          .join()
      )
      assert.deepEqual(values, ["1,3,4", "1,2,3,4", "1,4", "1,2,4"])
    }
  }
}

/** Returns the record's offset. */
const produce = (cluster: Cluster, topic: string, partition: number, value: string): Promise<number> =>
  withClient(cluster, (client) =>
    until(`${topic} accepts ${value}`, async () => {
      const { errorCode, baseOffset } = await client.produce(topic, buildBatch(batchOf(value)), partition)
      return errorCode === 0 && baseOffset
    })
  )

/** The group has the topic's name. */
const fetchIdleLags = (cluster: Cluster, topic: string): Promise<number[]> =>
  withClient(cluster, async (client) => {
    const request = { groupId: topic, topics: [{ name: topic, partitionIndexes: [...IDLE] }] }
    const { topics } = await client.request(OffsetFetch, 7, request)
    const lags = topics[0]!.partitions.map(async ({ partitionIndex, committedOffset }) => {
      return (await client.listOffset(topic, LATEST, partitionIndex)).offset - committedOffset
    })
    return await Promise.all(lags)
  })

const commitOffsets = (cluster: Cluster, groupId: string, name: string, offsets: readonly number[]): Promise<void> =>
  withClient(cluster, async (client) => {
    const partitions = offsets.map((committedOffset, partitionIndex) => ({
      partitionIndex,
      committedOffset,
      committedMetadata: ""
    }))
    const request = { groupId, generationIdOrMemberEpoch: -1, memberId: "", topics: [{ name, partitions }] }
    await until(`${groupId} has its offsets`, async () => {
      const { topics } = await client.request(OffsetCommit, 8, request)
      return topics[0]!.partitions.every(({ errorCode }) => errorCode === 0)
    })
  })
