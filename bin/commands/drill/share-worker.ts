/**
 * One *worker* of a drill: a share consumer that accepts every job, and retries after any error.
 *
 * Each fetch opens a share session, and the acknowledgement closes it. The worker therefore has no session to recover
 * after an error, and it learns the outcome of an acceptance before it waits for further jobs.
 */
import { Effect } from "effect"
import { type Address } from "#core/client/address-book.ts"
import { type ClientError } from "#core/client/client-error.ts"
import { type Cluster, type ClusterError, type View } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { checkErrorCode, leaderIn, noLeader } from "#core/client/leaders.ts"
import { clientLimits } from "#core/client/limits.ts"
import { eachRecord } from "#core/client/reading/consumer.ts"
import { takeValidBatches } from "#core/client/reading/valid-batches.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { ACCEPT } from "#core/groups/shares/acknowledgements.ts"
import { failureText } from "../shared/failure-text.ts"
import { type Job, type JobCheck } from "./job-check.ts"
import { drillLimits } from "./limits.ts"
import { type Client, noteFailure, noteSuccess, PARTITIONS } from "./load.ts"
import { type Screen } from "./screen.ts"

export interface Worker {
  readonly client: Client
  readonly cluster: Cluster
  readonly ids: { readonly groupId: string; readonly memberId: string }
  readonly topic: string
  readonly check: JobCheck
  readonly screen: Pick<Screen, "now" | "report">
  /** The number of jobs whose acceptance was confirmed to this worker. */
  accepted: number
  /** The worker stops after its next successful cycle. */
  isFinishing: boolean
}

type Fetched = ResponseOf<typeof ShareFetch>["responses"][number]["partitions"][number]
type Failure = ClusterError | ClientError

interface Session {
  readonly leader: Address
  readonly topicId: Uuid
}

/** These epochs start and end both a membership and a share session. */
export const [FIRST_EPOCH, LAST_EPOCH] = [0, -1]

/** The worker ignores its assignment, because Meridian assigns all partitions to every member. */
export const sendHeartbeats = Effect.fnUntraced(function* (worker: Worker): Effect.fn.Return<never> {
  const { cluster, ids, topic, screen, client } = worker
  const operation = ShareGroupHeartbeat.name
  const coordinator = { type: "group", key: ids.groupId, operation, timeoutMs: drillLimits.drillTopicMs } as const
  for (let memberEpoch: number = FIRST_EPOCH; ;) {
    const body = { ...ids, memberEpoch, subscribedTopicNames: [topic] }
    const send = (address: Address): Effect.Effect<number, Failure> =>
      Effect.flatMap(cluster.request(address, { api: ShareGroupHeartbeat, body }), (response) =>
        Effect.as(checkErrorCode(response.errorCode, operation), response.memberEpoch)
      )
    const sent = yield* Effect.result(atCoordinator(cluster, coordinator, send))
    if (sent._tag === "Failure") noteFailure(screen, client, `rejoins after an error: ${failureText(sent.failure)}`)
    memberEpoch = sent._tag === "Success" ? sent.success : FIRST_EPOCH
    yield* Effect.sleep(drillLimits.drillHeartbeatMs)
  }
})

export const runWorker = Effect.fnUntraced(function* (worker: Worker): Effect.fn.Return<void> {
  const { client, cluster, screen, topic } = worker
  for (let staleView = 0; ;) {
    const startedMs = screen.now()
    const cycle = yield* Effect.result(
      Effect.flatMap(cluster.viewAfter(staleView, topic), (view) => runCycle(worker, view))
    )
    if (cycle._tag === "Success") {
      noteSuccess(screen, client, cluster, topic)
      if (worker.isFinishing) return
    } else {
      noteFailure(screen, client, `request failed: ${failureText(cycle.failure)}`)
      staleView = cluster.view()?.number ?? 0
    }
    yield* Effect.sleep(Math.max(0, startedMs + drillLimits.drillBatchMs - screen.now()))
  }
})

/** A failure at one leader does not interrupt the requests to the others, whose outcomes the check needs. */
const runCycle = Effect.fnUntraced(function* (worker: Worker, view: View): Effect.fn.Return<void, Failure> {
  const { topic } = worker
  const processAt = (leader: Address | undefined, partitions: ReadonlyArray<number>): Effect.Effect<void, Failure> =>
    leader === undefined
      ? Effect.fail(noLeader(view, topic, ShareFetch.name))
      : processJobs(worker, { leader, topicId: view.topics.get(topic)!.topicId }, partitions)
  const results = yield* Effect.forEach(
    Map.groupBy(PARTITIONS, (partition) => leaderIn(view, topic, partition)),
    ([leader, partitions]) => Effect.result(processAt(leader, partitions)),
    { concurrency: "unbounded" }
  )
  for (const result of results) if (result._tag === "Failure") return yield* result.failure
})

const FETCH = {
  shareSessionEpoch: FIRST_EPOCH,
  maxWaitMs: clientLimits.consumerWaitMs,
  minBytes: 1,
  maxBytes: clientLimits.consumerBytesMax,
  maxRecords: drillLimits.drillJobsPerFetch,
  batchSize: drillLimits.drillJobsPerFetch,
  forgottenTopicsData: []
}

const processJobs = Effect.fnUntraced(function* (
  worker: Worker,
  session: Session,
  indexes: ReadonlyArray<number>
): Effect.fn.Return<void, Failure> {
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
  const body = { ...worker.ids, ...FETCH, topics: [{ topicId: session.topicId, partitions }] }
  const response = yield* worker.cluster.request(session.leader, { api: ShareFetch, body, isHeld: true })
  const fetched = response.responses.flatMap((topic) => topic.partitions)
  const acquired = fetched.filter(({ acquiredRecords }) => acquiredRecords.length > 0)
  if (acquired.length > 0) yield* acceptJobs(worker, session, acquired)
  for (const { errorCode } of [response, ...fetched]) yield* checkErrorCode(errorCode, ShareFetch.name)
})

const acceptJobs = Effect.fnUntraced(function* (
  worker: Worker,
  { leader, topicId }: Session,
  acquired: ReadonlyArray<Fetched>
): Effect.fn.Return<void, Failure> {
  const { check, cluster, ids } = worker
  const jobs = acquired.flatMap(jobsOf)
  for (const job of jobs) check.noteDelivery(job)
  const partitions = acquired.map(({ partitionIndex, acquiredRecords }) => ({
    partitionIndex,
    acknowledgementBatches: acquiredRecords.map((range) => ({ ...range, acknowledgeTypes: [ACCEPT] }))
  }))
  const body = { ...ids, shareSessionEpoch: LAST_EPOCH, topics: [{ topicId, partitions }] }
  const sent = yield* Effect.result(cluster.request(leader, { api: ShareAcknowledge, body, isHeld: true }))
  if (sent._tag === "Failure") {
    if (sent.failure.outcome === "indefinite") for (const job of jobs) check.noteAcceptance(job, "unconfirmed")
    return yield* sent.failure
  }
  const results = sent.success.responses.flatMap((topic) => topic.partitions)
  for (const job of jobs) {
    const errorCode = results.find(({ partitionIndex }) => partitionIndex === job.partition)?.errorCode
    if (errorCode === errorCodes.NONE) {
      check.noteAcceptance(job, "confirmed")
      worker.accepted += 1
    } else if (errorCode === errorCodes.REQUEST_TIMED_OUT) check.noteAcceptance(job, "unconfirmed")
  }
  for (const { errorCode } of [sent.success, ...results]) yield* checkErrorCode(errorCode, ShareAcknowledge.name)
})

/** An acquired offset without an intact record is not delivered, so the check reports it as lost. */
const jobsOf = ({ partitionIndex: partition, records, acquiredRecords }: Fetched): ReadonlyArray<Job> => {
  const jobs: Array<Job> = []
  eachRecord({ batches: takeValidBatches(records ?? Buffer.alloc(0), 0).batches, fromOffset: 0 }, ({ offset }) => {
    if (acquiredRecords.some(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset))
      jobs.push({ partition, offset })
  })
  return jobs
}
