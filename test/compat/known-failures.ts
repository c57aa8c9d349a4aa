/**
 * Scenarios that are known to fail against Meridian, each with its reason. If one of them passes, the run fails, so
 * that its entry gets removed.
 *
 * The list does not apply to runs against Apache Kafka.
 */
import { type Client } from "./scenario.ts"

export interface KnownFailure {
  readonly client: Client
  /** The scenario's full name. */
  readonly name: string
  readonly reason: string
}

export const knownFailures: ReadonlyArray<KnownFailure> = []
