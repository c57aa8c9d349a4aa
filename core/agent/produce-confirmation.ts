/**
 * Checks the outcomes of batches whose producer id another producer may have too (`SharedIds`).
 *
 * If a check fails, the handler must close the connection. After a retriable error, librdkafka would take the success
 * of its next batch as proof that this one is stored.
 */
import { Effect } from "effect"
import { copyChunks } from "#core/model/copy-bytes.ts"
import { type BatchOutcome } from "#core/produce/lanes.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { type AgentServices } from "./handler.ts"
import { type Accepted } from "./produce-response.ts"

type Outcomes = ReadonlyArray<BatchOutcome>
type Confirm = (outcomes: Outcomes) => Effect.Effect<Outcomes, { readonly message: string }>

/** Returns undefined if no batch needs the check. Call it before the append, which releases the request's bytes. */
export const prepareConfirmation = (
  services: AgentServices,
  accepted: ReadonlyArray<Accepted>
): Confirm | undefined => {
  const { sharedIds } = services.buffer
  if (sharedIds === undefined || !accepted.some(({ summary }) => sharedIds.mayBeShared(summary))) return undefined
  const copies = accepted.map(({ summary, batch }) =>
    sharedIds.mayBeShared(summary) ? copyChunks([batch]) : undefined
  )
  return (outcomes) =>
    Effect.forEach(
      outcomes,
      (outcome, index) => {
        const copy = copies[index]
        return copy === undefined
          ? Effect.succeed(outcome)
          : sharedIds.confirm(services, accepted[index]!.state, copy, outcome)
      },
      { concurrency: produceLimits.confirmationsAtOnce }
    )
}
