/**
 * The drill's test of share groups. One worker in each region (share-worker.ts) takes jobs from the drill's topic.
 *
 * A share group never expires, so the drill creates one only if its user may also delete it.
 */
import { Effect, Fiber, type Scope } from "effect"
import { alterStartOffsets, fetchStartOffsets } from "#core/client/admin/share-offsets.ts"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { checkErrorCode, unavailable } from "#core/client/leaders.ts"
import { type Connector } from "#core/ports/connector.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { failureText } from "../shared/failure-text.ts"
import { JobCheck } from "./job-check.ts"
import { drillLimits } from "./limits.ts"
import { clientOf, clientReportOf, connectCluster, type LoadOptions, PARTITIONS } from "./load.ts"
import { endOffsetsOf } from "./processors.ts"
import { type ShareGroupReport } from "./report.ts"
import { LAST_EPOCH, runWorker, sendHeartbeats, type Worker } from "./share-worker.ts"

interface Options extends Omit<LoadOptions, "recordsPerSecond"> {
  /** Opens another client like `steady`, because a client in a closing scope cannot reconnect. */
  readonly connect: Effect.Effect<Cluster, never, Scope.Scope | Connector>
}

const { drillTopicMs: timeoutMs } = drillLimits

const memberIdOf = (index: number): string => `worker-${index + 1}`

/**
 * Starts the workers if the cluster allows it. Returns an effect that waits until the group has finished all jobs, stops
 * the workers, and reports the result. Run that effect after the producers have stopped.
 */
export const startShareGroup = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<Effect.Effect<ShareGroupReport>, CommandFailed, Scope.Scope | Connector> {
  const { regions, topic, steady, screen } = options
  const groupId = `${topic}-share-group`
  const why = yield* Effect.catch(createGroup(options, groupId), explainRefusal)
  if (why !== undefined) {
    screen.report("drill", `does not test share groups, because ${why}`)
    return Effect.succeed({ wasRun: false, why })
  }
  screen.report("drill", "runs a share consumer (a worker) in each region")
  const check = new JobCheck()
  const workers: Array<RunningWorker> = []
  for (const [index, region] of regions.entries()) {
    const client = clientOf("worker", region.name, drillLimits.drillProcessorPauseMs)
    client.pauses.start(screen.now())
    const cluster = yield* connectCluster(region, client)
    const ids = { groupId, memberId: memberIdOf(index) }
    const worker: Worker = { client, cluster, ids, topic, check, screen, accepted: 0, isFinishing: false }
    workers.push({
      worker,
      fiber: yield* Effect.forkScoped(Effect.raceFirst(runWorker(worker), sendHeartbeats(worker)))
    })
  }
  return Effect.gen(function* (): Effect.fn.Return<ShareGroupReport> {
    const endOffsets = yield* Effect.orElseSucceed(endOffsetsOf(steady, topic), () => [])
    const finishing = Effect.timeout(awaitOffsets(options, groupId, endOffsets), drillLimits.drillJobsDrainMs)
    const isFinished = endOffsets.length > 0 && (yield* Effect.isSuccess(finishing))
    yield* Effect.forEach(workers, stopWorker, { concurrency: "unbounded" })
    const clients = workers.map(({ worker }) => clientReportOf(worker.client, worker.accepted))
    return { wasRun: true, group: groupId, isFinished, jobs: check.result(endOffsets), clients }
  })
})

/** Creates the group at the start of the topic, until the scope closes. */
const createGroup = Effect.fnUntraced(function* (
  { regions, topic, steady, connect }: Options,
  groupId: string
): Effect.fn.Return<undefined, ClusterError, Scope.Scope | Connector> {
  // The group does not exist yet, so this only tests the permission.
  yield* deleteGroup(steady, groupId, 0)
  yield* Effect.addFinalizer(() =>
    Effect.catch(
      Effect.scoped(Effect.flatMap(connect, (cluster) => deleteGroup(cluster, groupId, regions.length))),
      (error) =>
        Effect.sync(() =>
          process.stderr.write(`could not delete share group ${groupId}; delete it by hand: ${failureText(error)}\n`)
        )
    )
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
): Effect.fn.Return<void, ClusterError> {
  while (true) {
    const starts = yield* fetchStartOffsets(steady, { groupId, timeoutMs }, new Set([topic]))
    if (starts.filter(({ partition, offset }) => offset >= endOffsets[partition]!).length === endOffsets.length) return
    yield* Effect.sleep(drillLimits.drillWatchMs)
  }
})

interface RunningWorker {
  readonly worker: Worker
  readonly fiber: Fiber.Fiber<void>
}

/** The worker completes its cycle, because the confirmation of the last jobs may still be on its way. */
const stopWorker = Effect.fnUntraced(function* ({ worker, fiber }: RunningWorker): Effect.fn.Return<void> {
  worker.isFinishing = true
  if (yield* Effect.isSuccess(Effect.timeout(Fiber.join(fiber), drillLimits.drillDrainMs))) return
  worker.client.problem = "its requests still failed at the end of the drill"
  worker.client.pauses.finish(worker.screen.now())
  yield* Fiber.interrupt(fiber)
})
