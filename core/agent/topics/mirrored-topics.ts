/** Protects mirror topics from changes by clients, which would make them differ from their source [pure]. */
import { type TopicState } from "#core/log/state/log-state.ts"
import { isSwitching, mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isMirrorConfig } from "#core/model/mirror-config.ts"
import { isClusterSpecific } from "#core/model/topic-placement.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Certainty } from "#core/server/topic-lookup.ts"
import { type ConfigChange } from "./placement-check.ts"

/** Returns why a client may not change the topic, or undefined if it is not a mirror topic. */
export const mirrorProblem = (topic: Pick<TopicState, "name" | "configs"> | undefined): string | undefined => {
  const mirror = mirrorNameOf(topic)
  return mirror === undefined
    ? undefined
    : `${topic!.name} is a mirror topic of mirror ${mirror}: change it in the source cluster, or run \`meridian mirror promote ${mirror}\` first`
}

/** Like `mirrorProblem`, for a change of configs. A mirror never copies the `meridian.*` configs from its source. */
export const mirrorConfigProblem = (
  topic: Pick<TopicState, "name" | "configs"> | undefined,
  { before, after }: ConfigChange
): string | undefined => {
  const mirror = mirrorNameOf(topic)
  if (mirror === undefined) return undefined
  const own = [...after.keys(), ...before.keys()].find(
    (name) => isClusterSpecific(name) && !isMirrorConfig(name) && before.get(name) !== after.get(name)
  )
  return own === undefined
    ? mirrorProblem(topic)
    : `${topic!.name} is a mirror topic of mirror ${mirror}: set ${own} under \`settings\` in the mirror file, and run \`meridian mirror apply\``
}

/**
 * Returns the error for a producer that writes to a mirror topic. The error is retriable if the topic is being
 * promoted, or may already have been promoted.
 */
export const mirroredWriteRefusal = (
  topic: Pick<TopicState, "name" | "configs">,
  { certainty, databaseMs, isForwarded = false }: WriteCircumstances
): readonly [errorCode: number, text: string] =>
  certainty === "unconfirmed" || isSwitching(topic, databaseMs)
    ? [errorCodes.NOT_ENOUGH_REPLICAS, `${topic.name} has not been promoted yet (mirror ${mirrorNameOf(topic)})`]
    : [errorCodes.POLICY_VIOLATION, isForwarded ? transactionProblem(topic) : mirrorProblem(topic)!]

interface WriteCircumstances {
  readonly certainty: Certainty
  readonly databaseMs: number
  /** True if the mirror forwards writes, and this one is refused because it is transactional. */
  readonly isForwarded?: boolean
}

const transactionProblem = (topic: Pick<TopicState, "name" | "configs">): string =>
  `transactional writes to ${topic.name} are not forwarded: a transactional producer stays at the source, and moves at the promotion (\`meridian mirror promote ${mirrorNameOf(topic)}\`)`
