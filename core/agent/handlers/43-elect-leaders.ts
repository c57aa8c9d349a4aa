/**
 * ElectLeaders (key 43), v0-2 (KIP-460).
 *
 * There is nothing to elect, because any agent serves any partition and leaders are computed from the live agents. Each
 * listed partition gets ELECTION_NOT_NEEDED. A request for all partitions gets an empty list, as from a Kafka that
 * needs no election.
 */
import { Effect } from "effect"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type ResponseInput, type RequestOf } from "#core/protocol/schema.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { type Certainty, confirmIfMissing, confirmState, referenceTo, UNCONFIRMED } from "#core/server/topic-lookup.ts"

type Request = RequestOf<typeof ElectLeaders>
type Response = ResponseInput<typeof ElectLeaders>

const ELECTION_TYPES = [0, 1]

const elect = (state: LogState, name: string, partitionId: number, certainty: Certainty): Outcome => {
  const topic = state.topicByName(name)
  if (topic?.partitions[partitionId] !== undefined) {
    return refusal(errorCodes.ELECTION_NOT_NEEDED, "Leader election not needed for topic partition.")
  }
  if (certainty === "unconfirmed") return UNCONFIRMED
  const what = topic === undefined ? `topic as ${name}` : `partition as ${name}-${partitionId}`
  return refusal(errorCodes.UNKNOWN_TOPIC_OR_PARTITION, `No such ${what}`)
}

const resultsOf = ({ topicPartitions }: Request, outcomeOf: (topic: string, partitionId: number) => Outcome) =>
  (topicPartitions ?? []).map(({ topic, partitions }) => ({
    topic,
    partitionResult: partitions.map((partitionId) => ({ partitionId, ...outcomeOf(topic, partitionId) }))
  }))

const refused = (outcome: Outcome, request: Request, apiVersion: number): Response => ({
  ...(apiVersion === 0 ? {} : { errorCode: outcome.errorCode }),
  replicaElectionResults: resultsOf(request, () => outcome)
})

const success = (replicaElectionResults: Response["replicaElectionResults"]): Response => ({ replicaElectionResults })

export const electLeaders = defineHandler(ElectLeaders, onCluster("Alter", refused), ({ log }) =>
  Effect.fnUntraced(function* (request, { apiVersion }) {
    const { electionType, topicPartitions } = request
    if (topicPartitions?.length === 0) return success([])
    if (apiVersion > 0 && !ELECTION_TYPES.includes(electionType)) {
      return refused(invalidRequest(`Unknown election type ${electionType}`), request, apiVersion)
    }
    if (topicPartitions === null) {
      yield* confirmState(log)
      return success(log.state.topics().map(({ name }) => ({ topic: name, partitionResult: [] })))
    }
    const references = topicPartitions.map(({ topic, partitions }) => ({ ...referenceTo(topic), partitions }))
    const certainty = yield* confirmIfMissing(log, references)
    return success(resultsOf(request, (topic, partitionId) => elect(log.state, topic, partitionId, certainty)))
  })
)
