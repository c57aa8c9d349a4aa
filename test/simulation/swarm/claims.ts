/** Tries what the commands claim. The cluster is quiet by now, so nothing can change between a claim and its test. */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { placementOf, placementText } from "#core/model/topic-placement.ts"
import { type ClientList } from "#reports/clients/client-list.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type MirrorStatus } from "#replication/mirror/status/mirror-status.ts"
import { problemsOf } from "#replication/mirror/status/problems.ts"
import { type SnapshotRanges, type SnapshotSummary } from "#replication/snapshots/snapshot-requests.ts"
import { type TopicDescription } from "../../../bin/commands/topic/requests.ts"
import { readStatus } from "../../../bin/commands/metadata/status-text.ts"
import { REGIONS } from "../cluster/regions.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { readPartition } from "./audit.ts"
import { MIRROR_ACTIONS, promote, rollBack } from "./mirror-actions.ts"
import { insist, send, sendMirror, within, write } from "./requests.ts"
import { testScrub } from "./scrub.ts"
import { testDenials } from "./security.ts"
import { type SwarmUser } from "./swarm.ts"

const WRITE_MS_MAX = 30_000
/** A status is built from reports, which may be some seconds old. A wrong claim counts only if it lasts this long. */
const STALE_MS_MAX = 15_000
const RETRY_MS = 1_500

/** `refute` returns the facts that contradict the claim, or undefined if the claim is true or is not made. */
const challenge = Effect.fnUntraced(function* (
  { world, swarm }: SwarmUser,
  topic: string,
  message: string,
  refute: Effect.Effect<object | undefined>
) {
  for (const untilMs = world.nowMs + STALE_MS_MAX; ; yield* Effect.sleep(RETRY_MS)) {
    const facts = yield* refute
    if (facts === undefined) return
    if (world.nowMs > untilMs) return swarm.model.violate("claimed", message, topic, facts)
  }
})

export const testClaims = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm } = user
  const hasMirror = swarm.has("mirror") && (yield* insist(sendMirror(user, "list"))).length > 0
  for (const topic of hasMirror ? swarm.source.topics.keys() : []) {
    yield* challenge(
      user,
      topic,
      "the mirror reports no problem and no lag, but the clusters differ",
      refuteStatus(user, topic)
    )
    yield* challenge(user, topic, "verify finds no difference, but the clusters differ", refuteVerify(user, topic))
    yield* challenge(
      user,
      topic,
      "the plan or a dry run finds no obstacle, but the command fails",
      refuteDryRun(user, topic)
    )
    // Few seeds have the time to end a feed after a rollback and a second promotion, except here.
    if (!swarm.has("end-feed")) continue
    if (swarm.coverage.featuresOf(topic).includes("rollback")) yield* promote(user, topic)
    yield* MIRROR_ACTIONS["end-feed"](user, topic)
  }
  if (swarm.has("snapshot")) yield* testSnapshots(user)
  const written = yield* testWrites(user)
  yield* challenge(user, "", "the list of clients lacks an agent, or a writer", refuteClients(user, written))
  for (const topic of swarm.has("move") ? swarm.topics : [])
    yield* challenge(user, topic, "the description of a topic is wrong", refuteDescription(user, topic))
  if (swarm.has("shadow-acls")) yield* testDenials(user, written)
  if (swarm.has("scrub")) yield* testScrub(user)
  // A fenced agent has no membership. Hung PUTs can keep it fenced for a minute after the faults have healed.
  while (swarm.cluster.agents.some(({ running }) => running?.isFenced())) yield* Effect.sleep(RETRY_MS)
  yield* challenge(user, "", "the status of the database differs from the cluster", refuteMetadataStatus(user))
})

/** `meridian clients` must get the part of every agent, and list a client of the topic that was written last. */
const refuteClients = Effect.fnUntraced(function* (user: SwarmUser, written: ReadonlyArray<string>) {
  const list = yield* send<ClientList>(user, "clients list", { topics: written.slice(-1) })
  const isTrue = list?.gaps.length === 0 && (written.length === 0 || list.applications.total > 0)
  if (isTrue) user.swarm.coverage.used.add("clients")
  return isTrue ? undefined : { list }
})

/** The command must name the sequencer, the end of the log, and every running agent. */
const refuteMetadataStatus = Effect.fnUntraced(function* ({ swarm: { cluster, model, coverage }, client }: SwarmUser) {
  const seqBefore = model.state.seq
  const store = cluster.database.storeOf(client.process)
  const status = yield* Effect.orElseSucceed(
    readStatus(store, { cluster: "simulated", home: REGIONS[0] }),
    () => undefined
  )
  const { holder, lastSeq } = status?.shards.at(-1) ?? {}
  const isTrue =
    holder === model.state.holder?.name &&
    seqBefore <= Number(lastSeq) &&
    Number(lastSeq) <= model.state.seq &&
    cluster.agents.every(({ name }) => status!.agents.some((agent) => agent.name === name))
  if (isTrue) coverage.used.add("metadata status")
  return isTrue ? undefined : { status }
})

/** `meridian topic describe` must show the topic's placement. */
const refuteDescription = Effect.fnUntraced(function* (user: SwarmUser, name: string) {
  const described = yield* send<TopicDescription>(user, "topic describe", { name })
  const topic = user.swarm.model.state.topicByName(name)
  const placement = topic && placementText(placementOf(topic.configs))
  return described?.placement === placement ? undefined : { described, placement }
})

/** Without faults, the status must come to report every placement as writable, and that must be true. Returns the written topics. */
const testWrites = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm } = user
  const { model } = swarm
  yield* insist(
    Effect.map(send<ClusterStatus>(user, "status"), (status) => status?.placements!.every(({ writes }) => writes.goOn))
  )
  const written: Array<string> = []
  for (const topic of swarm.topics) {
    const state = model.state.topicByName(topic)
    if (state === undefined) continue
    if (model.owners.get(topic) === "source") {
      const planned = (yield* sendMirror(user, "plan"))?.topics.shown.find((each) => each.topic === topic)
      if (planned?.stage !== "forwarded" || planned.blockers.length > 0) continue
    }
    swarm.count("claims that a topic is writable")
    const record = model.newRecord(user, { topic, partition: 0 }, "plain")
    if (yield* within(user, WRITE_MS_MAX, write(user, { record }))) written.push(topic)
    else
      model.violate("claimed", "a topic is reported as writable, but a write fails", topic, {
        placement: placementText(placementOf(state.configs))
      })
  }
  return written
})

const isInSync = (status: MirrorStatus, name: string): boolean =>
  !status.isPaused &&
  problemsOf(status).length === 0 &&
  (status.topics.some(({ topic, lag }) => topic === name && lag?.records === 0) ||
    status.fedBack!.some(
      ({ topic, partitions }) => topic === name && partitions.every(({ lagRecords }) => lagRecords === 0)
    ))

const refuteStatus = Effect.fnUntraced(function* (user: SwarmUser, topic: string) {
  if (!isInSync(yield* insist(sendMirror(user, "status")), topic)) return undefined
  user.swarm.count("claims that a topic is in sync")
  for (const state of user.swarm.model.state.topicByName(topic)?.partitions ?? []) {
    const { onlyHere, onlyAtSource } = yield* compare(user, state)
    if (onlyHere.length + onlyAtSource.length > 0) return { partition: state.partition, onlyHere, onlyAtSource }
  }
  return undefined
})

/** The command compares what has been copied or fed, so its claim does not cover late records at the source. */
const refuteVerify = Effect.fnUntraced(function* (user: SwarmUser, topic: string) {
  const { model } = user.swarm
  for (const state of model.state.topicByName(topic)?.partitions ?? []) {
    const { partition, highWatermark } = state
    // Reading first connects the user to an agent that may read a pinned topic.
    const { onlyHere, onlyAtSource } = yield* compare(user, state)
    const verified = yield* sendMirror(user, "verify", { topic, partition })
    if (verified === undefined || verified.differsAt !== undefined || verified.nextOffset < highWatermark) continue
    if (verified.uncopied !== 0 || verified.goneAtSource > 0) continue
    user.swarm.count("claims that a partition is equal")
    if (onlyHere.length > 0 || (onlyAtSource.length > 0 && model.owners.get(topic) === "source"))
      return { partition, onlyHere, onlyAtSource, verified }
  }
  return undefined
})

/** Returns the acknowledged records that one cluster has, and that the other lacks without an excuse. */
const compare = Effect.fnUntraced(function* (user: SwarmUser, state: PartitionState) {
  const { model } = user.swarm
  const here = new Set((yield* readPartition(user, state))?.values())
  const atSource = model.namesAtSource({ topic: state.topic.name, partition: state.partition })
  model.excuseReplaced()
  const isOwed = (name: string): boolean => {
    const record = model.records.get(name)
    return record?.acknowledgedBy !== undefined && record.excuses.size === 0 && !record.isDeletedAtSource
  }
  return {
    onlyHere: [...here.difference(atSource)].filter(isOwed),
    onlyAtSource: [...atSource.difference(here)].filter(isOwed)
  }
})

/** Changes the topic's owner, if the plan or a dry run says that this is possible. */
const refuteDryRun = Effect.fnUntraced(function* (user: SwarmUser, topic: string) {
  const { swarm } = user
  const owner = swarm.model.owners.get(topic)
  if (!swarm.has(owner === "source" ? "promote" : "rollback")) return undefined
  const run = (
    isDryRun: boolean
  ): Effect.Effect<
    { readonly refusals: ReadonlyArray<string>; readonly pending: ReadonlyArray<unknown> } | undefined
  > => (owner === "source" ? promote : rollBack)(user, topic, isDryRun)
  const planned = (yield* sendMirror(user, "plan"))?.topics.shown.find((each) => each.topic === topic)
  const isPlanned = planned?.blockers.length === 0 && (planned.step === "promote" || planned.stage === "fed-back")
  const dryRun = yield* run(true)
  if (!isPlanned && (dryRun?.refusals.length !== 0 || dryRun.pending.length === 0)) return undefined
  swarm.count("claims that the owner can change")
  const response = yield* run(false)
  return swarm.model.owners.get(topic) === owner ? { owner, isPlanned, dryRun: dryRun?.refusals, response } : undefined
})

/** A listed snapshot must still have its offsets, and must cut no transaction. */
const testSnapshots = Effect.fnUntraced(function* (user: SwarmUser) {
  const { model } = user.swarm
  for (const { name } of (yield* insist(send<{ snapshots: Array<SnapshotSummary> }>(user, "snapshot list")))
    .snapshots) {
    const shown = yield* send<SnapshotRanges>(user, "snapshot show", { name })
    if (shown === undefined || Date.parse(shown.expiresAt) < EPOCH_MS + user.world.nowMs) continue
    user.swarm.count("claims that a snapshot exists")
    const isIncluded = new Map<object, boolean>()
    for (const { topic, isMirror, partitions } of shown.topics) {
      const state = model.state.topicByName(topic)!
      for (const { partition, startOffset, endOffset } of partitions) {
        if (state.partitions[partition]!.logStartOffset > startOffset)
          model.violate("snapshot-kept", "records of a snapshot are deleted", topic, { name, partition })
        for (const { record, offset, isCommitted } of isMirror
          ? []
          : model.stored({ topicId: state.topicId, partition })) {
          if (record.transaction === undefined || !isCommitted) continue
          if (isIncluded.get(record.transaction) === offset >= endOffset)
            model.violate("snapshot-whole", "a snapshot cuts a transaction", topic, { name, partition, offset })
          isIncluded.set(record.transaction, offset < endOffset)
        }
      }
    }
  }
})
