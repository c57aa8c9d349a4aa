/** A `read_committed` consumer. It follows the end of every partition, and sometimes seeks to an older offset. */
import { Effect, Result } from "effect"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { type Actor } from "../workload/actor.ts"
import { followLeader } from "../workload/leaders.ts"
import { type TransactionHistory } from "./history.ts"
import { checkCommittedRead, checkLastStableOffset, READ_COMMITTED } from "./read-committed.ts"
import { backOff } from "./requests.ts"

const LATEST = -1
const WAIT_MS = 500
const SEEK_CHANCE = 0.3

export const consumeCommitted = Effect.fnUntraced(function* (actor: Actor, history: TransactionHistory, pace: number) {
  const { random, truth } = actor
  const positions = new Map<PartitionTruth, number>()
  while (!actor.isOver()) {
    for (const { partitions, isDeleted, isMirrored } of truth.topics.values()) {
      for (const partition of partitions) {
        if (isDeleted || isMirrored || !partition.spans.isUsed) positions.delete(partition)
        else positions.set(partition, Math.max(positions.get(partition) ?? 0, partition.logStartOffset))
      }
    }
    if (positions.size > 0) {
      const partition = random.pick([...positions.keys()])
      if (random.chance(SEEK_CHANCE))
        positions.set(partition, random.whole(partition.logStartOffset, partition.records.length))
      if (random.chance(0.1)) yield* listLastStableOffset(actor, partition)
      yield* fetchCommitted(actor, history, positions, WAIT_MS)
    }
    yield* Effect.sleep(random.between(0, 200 * pace))
  }
})

/** Sends one fetch, checks the response, and advances the positions. A partition with an error keeps its position. */
export const fetchCommitted = Effect.fnUntraced(function* (
  actor: Actor,
  history: TransactionHistory,
  positions: Map<PartitionTruth, number>,
  maxWaitMs: number
) {
  const { client, random, reads, truth } = actor
  const partitionMaxBytes = random.pick([1, 400, 100_000])
  const topics = [...Map.groupBy(positions, ([{ topic }]) => topic.topicId)].map(([topicId, ofTopic]) => ({
    topicId,
    partitions: ofTopic.map(([{ partition }, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes }))
  }))
  const body = { maxWaitMs, minBytes: 1, isolationLevel: READ_COMMITTED, topics, forgottenTopicsData: [] }
  const sent = yield* Effect.result(client.ask(Fetch, 13, body))
  if (Result.isFailure(sent)) return yield* backOff(actor)
  const { agent, answer } = sent.success
  const refused: Array<PartitionTruth> = []
  for (const { topicId, partitions } of answer.responses) {
    for (const fetched of partitions) {
      const partition = truth.topics.get(topicId)!.partitions[fetched.partitionIndex]!
      if (fetched.errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER) refused.push(partition)
      if (fetched.errorCode !== errorCodes.NONE) continue
      const fetchOffset = positions.get(partition)!
      const { highWatermark, records } = fetched
      const next = reads.fetched(partition, agent, { fetchOffset, highWatermark, records: records ?? Buffer.alloc(0) })
      history.count("aborted batches dropped by consumers", checkCommittedRead(partition, fetchOffset, fetched))
      positions.set(partition, next)
    }
  }
  if (refused.length > 0) yield* followLeader(actor, sent.success, random.pick(refused))
})

const listLastStableOffset = Effect.fnUntraced(function* ({ client }: Actor, partition: PartitionTruth) {
  const partitions = [{ partitionIndex: partition.partition, timestamp: LATEST }]
  const topics = [{ name: partition.topic.name, partitions }]
  const sent = yield* Effect.result(
    client.ask(ListOffsets, 7, { replicaId: -1, isolationLevel: READ_COMMITTED, topics })
  )
  const listed = Result.isSuccess(sent) ? sent.success.answer.topics[0]!.partitions[0]! : undefined
  if (listed?.errorCode === errorCodes.NONE) checkLastStableOffset(partition, listed.offset)
})
