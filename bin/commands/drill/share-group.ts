/**
 * The drill's test of share groups. One worker in each region takes jobs from the drill's topic.
 *
 * A share group never expires, so the drill creates one only if its user may also delete it.
 */
import { Effect, Fiber } from "effect"
import { alterStartOffsets, fetchStartOffsets } from "#core/client/admin/share-offsets.ts"
import { type Cluster, type ClusterError, type View } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { checkErrorCode, unavailable, leaderIn, noLeader } from "#core/client/leaders.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { failureText } from "../shared/failure-text.ts"
import { JobCheck, type Job } from "./job-check.ts"
import { drillLimits } from "./limits.ts"
import {
  type Client,
  type Connect,
  deleteAtEnd,
  isDoneInTime,
  type LoadOptions,
  openClient,
  PARTITIONS,
  type Starting
} from "./load.ts"
import { endOffsetsOf } from "./processors.ts"
import { type ShareGroupReport } from "./report.ts"
import { type Address } from "#core/client/address-book.ts"
import { type ClientError } from "#core/client/client-error.ts"
import { clientLimits } from "#core/client/limits.ts"
import { eachRecord } from "#core/client/reading/consumer.ts"
import { takeValidBatches } from "#core/client/reading/valid-batches.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { ACCEPT } from "#core/groups/shares/acknowledgements.ts"

interface Options extends Omit<LoadOptions, "recordsPerSecond"> {
  /** Opens another client like `steady`, because a client in a closing scope cannot reconnect. */
  readonly connect: Connect
}

const { drillTopicMs: timeoutMs } = drillLimits

const memberIdOf = (index: number): string => `worker-${index + 1}`

/**
 * Starts the workers if the cluster allows it. Returns an effect that waits until the group has finished all jobs, stops
 * the workers, and reports the result. Run that effect after the producers have stopped.
 */
export const startShareGroup = Effect.fnUntraced(function* (
  options: Options
): Starting<Effect.Effect<ShareGroupReport>> {
  const { regions, topic, steady, screen } = options
  const groupId = `${topic}-share-group`
  const why = yield* Effect.catch(createGroup(options, groupId), explainRefusal)
  if (why !== undefined) {
    screen.report("drill", `does not test share groups, because ${why}`)
    return Effect.succeed({ wasRun: false, why })
  }
  screen.report("drill", "runs a share consumer (a worker) in each region")
  const check = new JobCheck()
  const workers = new Map<Worker, Fiber.Fiber<void>>()
  for (const [index, region] of regions.entries()) {
    const client = yield* openClient("worker", region, screen)
    client.pauses.start(screen.now())
    const ids = { groupId, memberId: memberIdOf(index) }
    const worker: Worker = { client, ids, topic, check, screen, accepted: 0, isFinishing: false }
    workers.set(worker, yield* Effect.forkScoped(Effect.raceFirst(runWorker(worker), sendHeartbeats(worker))))
  }
  return Effect.gen(function* (): Effect.fn.Return<ShareGroupReport> {
    const endOffsets = yield* Effect.orElseSucceed(endOffsetsOf(steady, topic), () => [])
    const finishing = Effect.timeout(awaitOffsets(options, groupId, endOffsets), drillLimits.drillJobsDrainMs)
    const isFinished = endOffsets.length > 0 && (yield* Effect.isSuccess(finishing))
    yield* Effect.forEach(workers, (each) => stopWorker(...each), { concurrency: "unbounded" })
    const clients = Array.from(workers.keys(), (worker) => worker.client.reportWith(worker.accepted))
    return { wasRun: true, group: groupId, isFinished, jobs: check.result(endOffsets), clients }
  })
})

/** Creates the group at the start of the topic, until the scope closes. */
const createGroup = Effect.fnUntraced(function* ({ regions, topic, steady, connect }: Options, groupId: string) {
  // The group does not exist yet, so this only tests the permission.
  yield* deleteGroup(steady, groupId, 0)
  yield* Effect.addFinalizer(() =>
    deleteAtEnd(`share group ${groupId}`, connect, (cluster) => deleteGroup(cluster, groupId, regions.length))
  )
  const offsets = PARTITIONS.map((partition) => ({ topic, partition, offset: 0 }))
  yield* alterStartOffsets(steady, { groupId, timeoutMs }, offsets)
  return undefined
})

const explainRefusal = (error: ClusterError): Effect.Effect<string, CommandFailed> => {
  const why = failureText(error)
  if (error.reason !== "Refused")
    return failed(`the drill could not start: it could not create its share group: ${why}`)
  return Effect.succeed(
    why.includes("AUTHORIZATION_FAILED")
      ? `the user needs Read and Delete on the groups meridian-drill-* (${why})`
      : `the cluster refused the group (${why})`
  )
}

/** Removes the members first. If that fails, the group is not empty, and both steps are retried. */
const deleteGroup = (cluster: Cluster, groupId: string, members: number): Effect.Effect<void, ClusterError> =>
  atCoordinator(
    cluster,
    { type: "group", key: groupId, operation: DeleteGroups.name, timeoutMs },
    Effect.fnUntraced(function* (coordinator) {
      for (let index = 0; index < members; index++) {
        const body = { groupId, memberId: memberIdOf(index), memberEpoch: LAST_EPOCH }
        yield* cluster.request(coordinator, { api: ShareGroupHeartbeat, body })
      }
      const { results } = yield* cluster.request(coordinator, { api: DeleteGroups, body: { groupsNames: [groupId] } })
      for (const { errorCode } of results) {
        if (errorCode === errorCodes.NON_EMPTY_GROUP)
          return yield* unavailable(DeleteGroups.name, "the group has members")
        if (errorCode !== errorCodes.GROUP_ID_NOT_FOUND) yield* checkErrorCode(errorCode, DeleteGroups.name)
      }
    })
  )

/** Waits until the group's start offsets have reached the end offsets. */
const awaitOffsets = Effect.fnUntraced(function* (
  { steady, topic }: Options,
  groupId: string,
  endOffsets: ReadonlyArray<number>
) {
  while (true) {
    const starts = yield* fetchStartOffsets(steady, { groupId, timeoutMs }, new Set([topic]))
    if (starts.filter(({ partition, offset }) => offset >= endOffsets[partition]!).length === endOffsets.length) return
    yield* Effect.sleep(drillLimits.drillWatchMs)
  }
})

/** The worker completes its cycle, because the confirmation of the last jobs may still be on its way. */
const stopWorker = Effect.fnUntraced(function* (worker: Worker, fiber: Fiber.Fiber<void>): Effect.fn.Return<void> {
  worker.isFinishing = true
  if (yield* isDoneInTime(Fiber.join(fiber))) return
  worker.client.giveUp("its requests still failed at the end of the drill")
  yield* Fiber.interrupt(fiber)
})

/**
 * One *worker* of a drill: a share consumer that accepts every job, and retries after any error.
 *
 * Each fetch opens a share session, and the acknowledgement closes it. The worker therefore has no session to recover
 * after an error, and it learns the outcome of an acceptance before it waits for further jobs.
 */
interface Worker {
  readonly client: Client
  readonly ids: { readonly groupId: string; readonly memberId: string }
  readonly topic: string
  readonly check: JobCheck
  readonly screen: Options["screen"]
  /** The number of jobs whose acceptance was confirmed to this worker. */
  accepted: number
  /** The worker stops after its next successful cycle. */
  isFinishing: boolean
}

type Fetched = ResponseOf<typeof ShareFetch>["responses"][number]["partitions"][number]
type Failure = ClusterError | ClientError

type Session = { readonly leader: Address; readonly topicId: Uuid }

/** These epochs start and end both a membership and a share session. */
const [FIRST_EPOCH, LAST_EPOCH] = [0, -1]

/** The worker ignores its assignment, because Meridian assigns all partitions to every member. */
const sendHeartbeats = Effect.fnUntraced(function* ({ ids, topic, client }: Worker): Effect.fn.Return<never> {
  const { cluster } = client
  const operation = ShareGroupHeartbeat.name
  const coordinator = { type: "group", key: ids.groupId, operation, timeoutMs: drillLimits.drillTopicMs } as const
  for (let memberEpoch: number = FIRST_EPOCH; ;) {
    const body = { ...ids, memberEpoch, subscribedTopicNames: [topic] }
    const send = (address: Address): Effect.Effect<number, Failure> =>
      Effect.flatMap(cluster.request(address, { api: ShareGroupHeartbeat, body }), (response) =>
        Effect.as(checkErrorCode(response.errorCode, operation), response.memberEpoch)
      )
    const sent = yield* Effect.result(atCoordinator(cluster, coordinator, send))
    if (sent._tag === "Failure") client.noteFailure("rejoins after an error", sent.failure)
    memberEpoch = sent._tag === "Success" ? sent.success : FIRST_EPOCH
    yield* Effect.sleep(drillLimits.drillHeartbeatMs)
  }
})

const runWorker = Effect.fnUntraced(function* (worker: Worker): Effect.fn.Return<void> {
  const { client, screen, topic } = worker
  for (let staleView = 0; ;) {
    const startedMs = screen.now()
    const attempt = Effect.flatMap(client.cluster.viewAfter(staleView, topic), (view) => runCycle(worker, view))
    const cycle = yield* Effect.result(attempt)
    if (cycle._tag === "Success") {
      client.noteSuccess(topic)
      if (worker.isFinishing) return
    } else {
      client.noteFailure("request failed", cycle.failure)
      staleView = client.cluster.view()?.number ?? 0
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

const processJobs = Effect.fnUntraced(function* (worker: Worker, session: Session, indexes: ReadonlyArray<number>) {
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
  const body = { ...worker.ids, ...FETCH, topics: [{ topicId: session.topicId, partitions }] }
  const response = yield* worker.client.cluster.request(session.leader, { api: ShareFetch, body, isHeld: true })
  const fetched = response.responses.flatMap((topic) => topic.partitions)
  const acquired = fetched.filter(({ acquiredRecords }) => acquiredRecords.length > 0)
  if (acquired.length > 0) yield* acceptJobs(worker, session, acquired)
  for (const { errorCode } of [response, ...fetched]) yield* checkErrorCode(errorCode, ShareFetch.name)
})

const acceptJobs = Effect.fnUntraced(function* (
  worker: Worker,
  { leader, topicId }: Session,
  acquired: ReadonlyArray<Fetched>
) {
  const { check, client, ids } = worker
  const jobs = acquired.flatMap(jobsOf)
  for (const job of jobs) check.noteDelivery(job)
  const partitions = acquired.map(({ partitionIndex, acquiredRecords }) => ({
    partitionIndex,
    acknowledgementBatches: acquiredRecords.map((range) => ({ ...range, acknowledgeTypes: [ACCEPT] }))
  }))
  const body = { ...ids, shareSessionEpoch: LAST_EPOCH, topics: [{ topicId, partitions }] }
  const sent = yield* Effect.result(client.cluster.request(leader, { api: ShareAcknowledge, body, isHeld: true }))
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
