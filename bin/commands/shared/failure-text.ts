/** Explains in a few words why a client's request failed [pure]. */
import { ClientError } from "#core/client/client-error.ts"
import { ClusterError } from "#core/client/cluster.ts"
import { ConnectError } from "#core/ports/connector.ts"
import { inPropertyNames } from "./command-config/property-names.ts"

export const failureText = (error: unknown): string => {
  if (error instanceof ClusterError) return failureText(error.cause)
  if (error instanceof ConnectError && error.reason === "Insecure") return inPropertyNames(error.message)
  if (error instanceof ConnectError) return `${error.host}:${error.port}: ${error.why}`
  if (!(error instanceof ClientError)) return error instanceof Error ? error.message : String(error)
  // A request that was queued behind a failed request has that request's error as its cause.
  if (error.cause instanceof ConnectError || error.cause instanceof ClientError) return failureText(error.cause)
  if (error.reason === "Denied") return `${error.peer}: ${inPropertyNames(String(error.cause))}`
  if (error.reason === "TimedOut") return `${error.peer}: request timed out`
  if (error.reason === "Closed") return `${error.peer}: connection closed`
  return `${error.peer}: ${error.reason}`
}
