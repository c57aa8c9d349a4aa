/** Turns the failures of a forwarded write into the errors that its producer gets [pure]. */
import { ForwardError } from "#core/produce/produced-batch.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"

/** The batch has not been sent, and the producer will retry it. */
export const notSent = (message: string): ForwardError =>
  new ForwardError({ errorCode: errorCodes.NOT_ENOUGH_REPLICAS, message })

/** The source may have the batch, and the producer will retry it. */
export const unconfirmed = (message: string): ForwardError =>
  new ForwardError({ errorCode: errorCodes.NOT_ENOUGH_REPLICAS_AFTER_APPEND, message })

export const behindFailure = (): ForwardError => notSent("an earlier batch of the same producer was not forwarded")

/** Returns the permission that the mirror's user lacks, or undefined if the error has another cause. */
export const missingPermissionOf = (errorCode: number, sourceTopic: string): string | undefined => {
  if (errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED) return `Write on topic ${sourceTopic}`
  return errorCode === errorCodes.CLUSTER_AUTHORIZATION_FAILED ? "IdempotentWrite on the cluster" : undefined
}

/**
 * Maps an error code of the source.
 *
 * - A denial becomes POLICY_VIOLATION. Clients replace the message of an authorization error with their own, which
 *   would blame the producer's principal.
 * - A retriable code is replaced, because codes such as NOT_LEADER_OR_FOLLOWER would describe this agent. The source
 *   can return most of them after it has appended the batch.
 * - Any other code is about the batch or its sequence, and is passed on.
 */
export const sourceErrorOf = (
  { mirror, sourceTopic }: { readonly mirror: string; readonly sourceTopic: string },
  errorCode: number,
  detail: string | null = null
): ForwardError => {
  const permission = missingPermissionOf(errorCode, sourceTopic)
  if (permission !== undefined) {
    const message = `mirror ${mirror} cannot forward writes: its user needs ${permission} at the source`
    return new ForwardError({ errorCode: errorCodes.POLICY_VIOLATION, message })
  }
  const message = `the source of mirror ${mirror} returned ${errorName(errorCode)} for ${sourceTopic}${detail === null ? "" : `: ${detail}`}`
  return isRetriable(errorCode) ? unconfirmed(message) : new ForwardError({ errorCode, message })
}
