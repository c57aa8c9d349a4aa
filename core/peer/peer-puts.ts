/** Sends relayed PUTs to another agent, and handles the relayed PUTs of other agents (docs/internals/decisions/0002). */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { type RelayedPut, type RelayedPuts } from "#core/ports/relayed-puts.ts"
import { type RelayedPutOutcome } from "#core/ports/segment-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { PeerPut } from "./api/10013-peer-put.ts"
import { type PeerLink } from "./peer-link.ts"
import { type PeerHandlers } from "./peer-session.ts"

export const relayPut = (link: PeerLink, put: RelayedPut, timeoutMs: number): Effect.Effect<RelayedPutOutcome> =>
  Effect.match(link.request(PeerPut, put, { timeoutMs }), {
    onSuccess: outcomeOf,
    onFailure: ({ outcome, message }) => ({ kind: outcome === "definite" ? "refused" : "failed", why: message })
  })

export const makePutHandler =
  ({ put }: RelayedPuts): PeerHandlers["put"] =>
  (request) =>
    Effect.map(put(request), (outcome) => ({
      errorCode: ERROR_CODES[outcome.kind],
      errorMessage: outcome.kind === "stored" ? null : outcome.why.slice(0, limits.errorMessageLengthMax)
    }))

const ERROR_CODES = {
  stored: errorCodes.NONE,
  refused: errorCodes.BROKER_NOT_AVAILABLE,
  failed: errorCodes.KAFKA_STORAGE_ERROR
} as const

const outcomeOf = ({ errorCode, errorMessage }: ResponseOf<typeof PeerPut>): RelayedPutOutcome => {
  if (errorCode === ERROR_CODES.stored) return { kind: "stored" }
  return { kind: errorCode === ERROR_CODES.failed ? "failed" : "refused", why: errorMessage ?? `error ${errorCode}` }
}
