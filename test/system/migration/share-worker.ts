/** A member of a share group that sends Kafka's requests itself, so that a test decides which jobs stay unfinished. */
import { strict as assert } from "node:assert"
import { randomBytes } from "node:crypto"
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { checkErrorCode, leaderIn } from "#core/client/leaders.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { isRetriable } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { ACCEPT } from "#core/groups/shares/acknowledgements.ts"
import { stepDeadlineMs } from "../mirror/mirror-source.ts"

export interface Work {
  readonly groupId: string
  /** The topic has one partition. The value of each record is the number of its job. */
  readonly topic: string
  readonly lastJob: number
  readonly accepts: (job: number) => boolean
}

const CLOSING_EPOCH = -1
const FETCH = { maxWaitMs: 500, minBytes: 1, maxRecords: 500, batchSize: 500, forgottenTopicsData: [] }

/** Joins, fetches until it has `lastJob`, accepts some jobs, and leaves. Returns all jobs that were delivered, in order. */
export const work = Effect.fnUntraced(function* (cluster: Cluster, { groupId, topic, lastJob, accepts }: Work) {
  const ids = { groupId, memberId: randomBytes(16).toString("base64url") }
  const heartbeat = (memberEpoch: number) =>
    atCoordinator(
      cluster,
      { type: "group", key: groupId, operation: "heartbeat", timeoutMs: stepDeadlineMs },
      (address) =>
        Effect.tap(
          cluster.request(address, {
            api: ShareGroupHeartbeat,
            body: { ...ids, memberEpoch, subscribedTopicNames: [topic] }
          }),
          ({ errorCode }) => checkErrorCode(errorCode, "heartbeat")
        )
    )
  let member = yield* heartbeat(0)
  while (!member.assignment?.topicPartitions.length) member = yield* Effect.delay(heartbeat(member.memberEpoch), 250)

  const view = yield* cluster.viewAfter(0, topic)
  const [leader, { topicId }] = [leaderIn(view, topic, 0)!, view.topics.get(topic)!]
  const sessionOf = (shareSessionEpoch: number, offsets: ReadonlyArray<number>) => {
    const acknowledgementBatches = offsets.map((offset) => ({
      firstOffset: offset,
      lastOffset: offset,
      acknowledgeTypes: [ACCEPT]
    }))
    return {
      ...ids,
      shareSessionEpoch,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }]
    }
  }
  const delivered: Array<Job> = []
  for (let epoch = 0; !delivered.some(({ job }) => job === lastJob); epoch++) {
    const response = yield* cluster.request(leader, { api: ShareFetch, body: { ...sessionOf(epoch, []), ...FETCH } })
    yield* checkErrorCode(response.errorCode, "ShareFetch")
    for (const { errorCode, records, acquiredRecords } of response.responses.flatMap(({ partitions }) => partitions)) {
      if (!isRetriable(errorCode)) yield* checkErrorCode(errorCode, "ShareFetch")
      const isAcquired = ({ offset }: Job) =>
        acquiredRecords.some((range) => range.firstOffset <= offset && offset <= range.lastOffset)
      delivered.push(...jobsIn(records).filter(isAcquired))
    }
  }
  const accepted = delivered.filter(({ job }) => accepts(job)).map(({ offset }) => offset)
  const closed = yield* cluster.request(leader, { api: ShareAcknowledge, body: sessionOf(CLOSING_EPOCH, accepted) })
  assert.deepEqual([closed.errorCode, closed.responses[0]?.partitions[0]?.errorCode], [0, 0])
  yield* heartbeat(CLOSING_EPOCH)
  return delivered.map(({ job }) => job)
}, Effect.timeout(stepDeadlineMs))

interface Job {
  readonly offset: number
  readonly job: number
}

const jobsIn = (batches: Buffer): ReadonlyArray<Job> => {
  const [cursor, jobs] = [new RecordCursor(), new Array<Job>()]
  batchHeader.walkBatches(batches, (at) => {
    if (batchHeader.isControl(batches, at)) return
    cursor.open(batches, at)
    while (cursor.next()) jobs.push({ offset: cursor.offset, job: Number(String(cursor.value())) })
  })
  return jobs
}
