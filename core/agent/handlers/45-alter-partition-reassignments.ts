/**
 * AlterPartitionReassignments (key 45), v0-1 (KIP-455).
 *
 * Records are in buckets and not on brokers, so nothing moves, and there is never a reassignment to cancel. The handler
 * stores the new assignment like one of CreateTopics, for the tools that manage their own topics (declare-replicas.ts).
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { declareReplicas } from "../topics/declare-replicas.ts"
import { brokersProblem } from "../topics/replicas.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type Certainty, confirmIfMissingByName, UNCONFIRMED } from "#core/server/topic-lookup.ts"

type Topics = RequestOf<typeof AlterPartitionReassignments>["topics"]
type RequestedPartition = Topics[number]["partitions"][number]

const checkReassignment = (
  state: LogState,
  { name, certainty }: { readonly name: string; readonly certainty: Certainty },
  requested: RequestedPartition,
  /** Returns the number of replicas that the partition must keep, if any. */
  replicaCountOf: (topicId: string) => number | undefined
): Outcome => {
  const { partitionIndex, replicas } = requested
  const topic = state.topicByName(name)
  if (topic?.partitions[partitionIndex] === undefined) {
    if (certainty === "unconfirmed") return UNCONFIRMED
    const what = topic === undefined ? `a topic named ${name}` : `partition ${name}:${partitionIndex}`
    return refusal(errorCodes.UNKNOWN_TOPIC_OR_PARTITION, `Unable to find ${what}.`)
  }
  if (replicas === null) {
    return { errorCode: errorCodes.NO_REASSIGNMENT_IN_PROGRESS, errorMessage: null }
  }
  const malformed = brokersProblem(replicas)
  if (malformed !== undefined) return refusal(errorCodes.INVALID_REPLICA_ASSIGNMENT, malformed)
  const count = replicaCountOf(topic.topicId) ?? replicas.length
  const change = `The replication factor is changed from ${count} to ${replicas.length}`
  return count === replicas.length ? DONE : refusal(errorCodes.INVALID_REPLICATION_FACTOR, change)
}

const responseOf = ({ name, partitions }: Topics[number], outcomeAt: (index: number) => Outcome) => ({
  name,
  partitions: partitions.map(({ partitionIndex }, index) => ({ partitionIndex, ...outcomeAt(index) }))
})

const PERMISSION = onCluster<typeof AlterPartitionReassignments>("Alter", (denial, { topics }) => ({
  ...denial,
  responses: topics.map((topic) => responseOf(topic, () => denial))
}))

export const alterPartitionReassignments = defineHandler(AlterPartitionReassignments, PERMISSION, ({ log, cluster }) =>
  Effect.fnUntraced(function* ({ topics, allowReplicationFactorChange }, context) {
    const certainty = yield* confirmIfMissingByName(log, topics)
    const routes = cluster.routesFor(context)
    const reassign = Effect.fnUntraced(function* ({ name, partitions }: Topics[number]) {
      const outcomes = partitions.map((each) =>
        checkReassignment(log.state, { name, certainty }, each, (topicId) =>
          allowReplicationFactorChange ? undefined : routes.replicasOf(topicId, each.partitionIndex).nodeIds.length
        )
      )
      const accepted = partitions.filter((_, index) => outcomes[index] === DONE)
      if (accepted.length === 0) return responseOf({ name, partitions }, (index) => outcomes[index]!)
      const { topicId } = log.state.topicByName(name)!
      const assignment = new Map(accepted.map(({ partitionIndex, replicas }) => [partitionIndex, replicas!]))
      yield* auditChange("audit.reassign_partitions", context, { topic: name, partitions: assignment.size })
      const stored = yield* declareReplicas({ log }, topicId, Infinity, assignment)
      return responseOf({ name, partitions }, (index) => (outcomes[index] === DONE ? stored : outcomes[index]!))
    })
    const responses = yield* changeItems(topics.map(reassign))
    return { allowReplicationFactorChange, ...DONE, errorMessage: topics.length === 0 ? "" : null, responses }
  })
)
