/**
 * Stores the replica assignment that a client gives when it creates or reassigns partitions
 * (log/features/topics/declared-replicas.ts).
 *
 * The assignment is stored before its partitions are created, so no client sees them without it. If the topic is then
 * not created, or is deleted later, its assignment stays until it is evicted to make room for another assignment.
 */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import {
  type Assignment,
  assignedTopicIds,
  assignmentOf,
  assignmentResourceOf,
  decodeAssignment,
  encodeAssignment
} from "#core/log/features/topics/declared-replicas.ts"
import { DONE, errorCodes, type Outcome } from "#core/protocol/error-codes.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AgentServices } from "../handler.ts"
import { agentLimits } from "../limits.ts"

type Services = Pick<AgentServices, "log">

/**
 * Replaces the assignment of the partitions in `added`, and of all from `firstPartition` on. An assignment that exceeds
 * a limit is dropped, because the topic works without it. Any other failure is returned, and the caller must then not
 * create the partitions.
 */
export const declareReplicas = Effect.fnUntraced(function* (
  services: Services,
  topicId: string,
  firstPartition: number,
  added: Assignment
): Effect.fn.Return<Outcome> {
  const before = assignmentOf(services.log.state, topicId)
  if (added.size === 0 && before.keys().every((partition) => partition < firstPartition)) return DONE
  if (before.size === 0) yield* makeRoom(services)
  const outcome = yield* changeConfigs(services, assignmentResourceOf(topicId), (current) => {
    const kept = [...decodeAssignment(current)].filter(([partition]) => partition < firstPartition)
    return encodeAssignment(new Map([...kept, ...added]))
  })
  if (outcome.errorCode !== errorCodes.INVALID_CONFIG && outcome.errorCode !== errorCodes.POLICY_VIOLATION)
    return outcome
  const fields = { topicId, why: outcome.errorMessage }
  yield* logEvent("topic.assignment_not_stored", fields)
  return DONE
})

/**
 * Removes the oldest assignments if `agentLimits.assignedTopicsMax` is reached. Assignments of topics that do not exist
 * are removed first.
 */
const makeRoom = Effect.fnUntraced(function* (services: Services) {
  const { state } = services.log
  const topicIds = assignedTopicIds(state)
  const excess = topicIds.length + 1 - agentLimits.assignedTopicsMax
  if (excess <= 0) return
  // Only the older half of the assignments is checked for missing topics, because the topic of a newer assignment may
  // be about to be created.
  const unused = topicIds.slice(0, topicIds.length >> 1).filter((id) => state.storedTopicById(id) === undefined)
  for (const id of [...new Set([...unused, ...topicIds])].slice(0, excess)) {
    yield* changeConfigs(services, assignmentResourceOf(id), () => new Map())
  }
})
