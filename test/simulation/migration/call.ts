import { Effect, Result } from "effect"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { type Api } from "#core/protocol/schema.ts"
import { backOff, type Request } from "../transactions/requests.ts"
import { type Actor } from "../workload/actor.ts"

/** Repeats a request at one agent after another, until it succeeds or fails with an error that a client does not retry. */
export const call = Effect.fnUntraced(function* <A extends Api>(actor: Actor, request: Request<A>) {
  const { name, client, world } = actor
  const { api, version, body, errorOf } = request
  for (;;) {
    const sent = yield* Effect.result(client.ask(api, version, body))
    if (Result.isSuccess(sent)) {
      const { agent, answer: response } = sent.success
      const errorCode = errorOf(response)
      world.trace.add(name, () => `${api.name} at ${agent}: ${errorName(errorCode)}`)
      if (!isRetriable(errorCode) && errorCode !== errorCodes.CONCURRENT_TRANSACTIONS) return { errorCode, response }
      yield* client.close
    }
    yield* backOff(actor)
  }
})
