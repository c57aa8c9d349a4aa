/**
 * The requests of one member of the share group. It subscribes to all topics, fetches them from whichever agent it is
 * connected to, and reports every response to the model (jobs.ts). It retries no acknowledgement, like Kafka's clients.
 */
import { Effect } from "effect"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { ACCEPT, GAP, REJECT, RENEW } from "#core/groups/shares/acknowledgements.ts"
import { type Job, type SentFetch } from "./jobs.ts"
import { decodeBatch } from "./records.ts"
import { type SwarmUser } from "./swarm.ts"

export const SHARE_GROUP = "workers"
const HEARTBEAT_MS = 5_000
const CLOSING_EPOCH = -1

/** Returns the type of a job's acknowledgement. */
export type Verdicts = (job: Job) => number
type FetchLimits = Pick<RequestInput<typeof ShareFetch>, "maxRecords" | "maxBytes" | "maxWaitMs">
type Fetched = TopicPartition & ResponseOf<typeof ShareFetch>["responses"][number]["partitions"][number]
type Assignment = ReadonlyArray<{ readonly topicId: string; readonly partitions: ReadonlyArray<number> }>

interface Acknowledgement {
  readonly job: Job
  readonly type: number
}

const isFinal = ({ type }: Acknowledgement): boolean => type === ACCEPT || type === REJECT

const acknowledgementsIn = (place: TopicPartition, all: ReadonlyArray<Acknowledgement>) =>
  all.filter(({ job }) => job.topicId === place.topicId && job.partition === place.partition)

const partitionsOf = <Partition extends { readonly partitionIndex: number }>(
  topics: ReadonlyArray<{ readonly topicId: string; readonly partitions: ReadonlyArray<Partition> }> = []
): ReadonlyArray<Partition & TopicPartition> =>
  topics.flatMap(({ topicId, partitions }) =>
    partitions.map((each) => ({ ...each, topicId, partition: each.partitionIndex }))
  )

export class ShareConsumer {
  /** The jobs of the last response. An acquired offset without a record is a gap. */
  held: Array<{ readonly job: Job; readonly isGap: boolean }> = []
  readonly #user: SwarmUser
  readonly #ids: { readonly groupId: string; readonly memberId: string }
  #assignment: Assignment = []
  #inSession: Assignment = []
  #heartbeatDueMs = 0
  #memberEpoch = 0
  #sessionEpoch = 0

  constructor(user: SwarmUser) {
    this.#user = user
    this.#ids = { groupId: SHARE_GROUP, memberId: user.client.process.entropy.uuid() }
  }

  /** The next request goes to another agent. */
  readonly disconnect: Effect.Effect<void> = Effect.suspend(() => {
    this.held = []
    this.#sessionEpoch = 0
    return this.#user.client.close
  })

  /** Sends a heartbeat if one is due, or if the topics have changed. Returns whether the member may fetch. */
  readonly join = Effect.fnUntraced(function* (this: ShareConsumer): Effect.fn.Return<boolean> {
    const { world, swarm } = this.#user
    const topics = swarm.model.state.topics()
    const counts = new Map(this.#assignment.map(({ topicId, partitions }) => [topicId, partitions.length]))
    const isAssigned = topics.every(({ topicId, partitions }) => counts.get(topicId) === partitions.length)
    if (isAssigned && world.nowMs < this.#heartbeatDueMs) return true
    const response = yield* this.#ask(ShareGroupHeartbeat, 1, {
      ...this.#ids,
      memberEpoch: this.#memberEpoch,
      subscribedTopicNames: topics.map(({ name }) => name)
    })
    this.#memberEpoch = response?.memberEpoch ?? 0
    if (response === undefined) return false
    this.#assignment = response.assignment?.topicPartitions ?? this.#assignment
    this.#heartbeatDueMs = world.nowMs + HEARTBEAT_MS
    return true
  })

  readonly leave = Effect.fnUntraced(function* (this: ShareConsumer) {
    if (this.#sessionEpoch > 0)
      yield* this.#ask(ShareAcknowledge, 2, { ...this.#ids, shareSessionEpoch: CLOSING_EPOCH, topics: [] })
    yield* this.#ask(ShareGroupHeartbeat, 1, { ...this.#ids, memberEpoch: CLOSING_EPOCH })
  })

  /** Acknowledges the held jobs, and fetches further ones. Returns the keys of the partitions without an error. */
  readonly fetch = Effect.fnUntraced(function* (this: ShareConsumer, verdicts: Verdicts, limits: FetchLimits) {
    const { world, swarm, random, client } = this.#user
    if (!(yield* Effect.isSuccess(client.session))) return new Set<string>()
    const sent = { sentAtMs: world.nowMs }
    const acknowledgements = this.#decide(verdicts)
    const forgottenTopicsData = this.#inSession.filter(
      ({ topicId }) => this.#sessionEpoch > 0 && !this.#assignment.some((each) => each.topicId === topicId)
    )
    this.#inSession = this.#assignment
    const request = this.#nextRequest(acknowledgements)
    swarm.jobs.unanswered.add(sent)
    const options = { minBytes: 1, batchSize: limits.maxRecords, shareAcquireMode: random.below(2) }
    const response = yield* this.#ask(ShareFetch, 2, { ...request, ...limits, ...options, forgottenTopicsData }, sent)
    const served = new Set(partitionsOf(response && request.topics).map(partitionKeyOf))
    for (const fetched of partitionsOf(response?.responses)) {
      this.#confirm(acknowledgementsIn(fetched, acknowledgements), fetched.acknowledgeErrorCode)
      if (fetched.errorCode === errorCodes.NONE) this.#receive(fetched, sent)
      else served.delete(partitionKeyOf(fetched))
    }
    return served
  })

  readonly acknowledge = Effect.fnUntraced(function* (this: ShareConsumer, verdicts: Verdicts) {
    if (this.held.length === 0) return
    const acknowledgements = this.#decide(verdicts)
    const isRenewAck = acknowledgements.some(({ type }) => type === RENEW)
    const response = yield* this.#ask(ShareAcknowledge, 2, { ...this.#nextRequest(acknowledgements), isRenewAck })
    for (const each of partitionsOf(response?.responses))
      this.#confirm(acknowledgementsIn(each, acknowledgements), each.errorCode)
  })

  /** Returns undefined, and disconnects, if the whole request fails. */
  #ask<A extends Api>(
    api: A,
    version: number,
    body: RequestInput<A>,
    sent?: SentFetch
  ): Effect.Effect<ResponseOf<A> | undefined> {
    const { name, world, client, swarm } = this.#user
    const failed = Effect.as(this.disconnect, undefined)
    return Effect.matchEffect(client.ask(api, version, body), {
      onFailure: () => failed,
      onSuccess: ({ agent, answer }) => {
        const { errorCode } = answer as { readonly errorCode: number }
        if (sent !== undefined) swarm.jobs.unanswered.delete(sent)
        world.trace.add(name, () => `${api.name} at ${agent}: ${errorName(errorCode)}`)
        return errorCode === errorCodes.NONE ? Effect.succeed(answer) : failed
      }
    })
  }

  #decide(verdicts: Verdicts): ReadonlyArray<Acknowledgement> {
    const acknowledgements = this.held.map(({ job, isGap }) => ({ job, type: isGap ? GAP : verdicts(job) }))
    this.held = this.held.filter((_, at) => acknowledgements[at]!.type === RENEW)
    for (const { job } of acknowledgements.filter(isFinal)) job.isProcessed = true
    return acknowledgements
  }

  #nextRequest(acknowledgements: ReadonlyArray<Acknowledgement>) {
    const batchesOf = (place: TopicPartition) =>
      acknowledgementsIn(place, acknowledgements).map(({ job: { offset }, type }) => ({
        firstOffset: offset,
        lastOffset: offset,
        acknowledgeTypes: [type]
      }))
    const topics = this.#assignment.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map((partition) => ({
        partitionIndex: partition,
        acknowledgementBatches: batchesOf({ topicId, partition })
      }))
    }))
    return { ...this.#ids, shareSessionEpoch: this.#sessionEpoch++, topics }
  }

  #confirm(acknowledgements: ReadonlyArray<Acknowledgement>, errorCode: number): void {
    const { name, world, swarm } = this.#user
    const place = acknowledgements[0]?.job
    // The request has not listed a topic that is no longer assigned.
    if (place === undefined || !this.#assignment.some(({ topicId }) => topicId === place.topicId)) return
    world.trace.add(name, () => {
      const list = acknowledgements.map(({ job, type }) => `${job.offset}=${type}`).join(" ")
      return `acknowledges ${swarm.model.names.get(place.topicId)}/${place.partition} ${list}: ${errorName(errorCode)}`
    })
    if (errorCode !== errorCodes.NONE) return swarm.count(`acknowledgements that fail with ${errorName(errorCode)}`)
    if (acknowledgements.some(({ type }) => type === RENEW)) swarm.count("renewals of locks")
    for (const { job } of acknowledgements.filter(isFinal)) swarm.jobs.confirmed(job)
  }

  #receive(fetched: Fetched, sent: SentFetch): void {
    const { name, world, swarm } = this.#user
    const { model, jobs, plan } = swarm
    const { topicId, partition, records, acquiredRecords } = fetched
    if (acquiredRecords.length === 0) return
    const topic = model.names.get(topicId)!
    const batches = batchHeader.splitBatches(records!).filter((bytes) => !batchHeader.isControl(bytes, 0))
    const [names, checked] = [new Map(batches.flatMap((bytes) => decodeBatch(bytes, 0))), new Map<number, string>()]
    for (const { firstOffset, lastOffset, deliveryCount } of acquiredRecords) {
      world.trace.add(name, () => `acquires ${topic}/${partition} ${firstOffset}-${lastOffset}#${deliveryCount}`)
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        const job = jobs.at(fetched, offset)
        const record = names.get(offset)
        jobs.delivered(job, sent, deliveryCount)
        this.held.push({ job, isGap: record === undefined })
        if (record !== undefined && (plan.shares.isCommittedOnly || !model.records.get(record)?.transaction))
          checked.set(offset, record)
      }
    }
    model.fetched({ topic, partition }, checked)
  }
}
