/**
 * SaslHandshake (key 17), v0-1. See core/server/sasl-session.ts. As in Kafka, a listener without SASL returns
 * ILLEGAL_SASL_STATE.
 */
import { Effect } from "effect"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { NO_HANDSHAKE_EXPECTED } from "#core/server/sasl-session.ts"
import { defineHandler, OPEN } from "../handler.ts"

export const saslHandshake = defineHandler(SaslHandshake, OPEN, () => ({ mechanism }, { login, apiVersion, park }) => {
  // Park the request, which releases its memory while it waits, because a rejection is sent only after a delay.
  park()
  return login?.handshake(mechanism, apiVersion) ?? Effect.succeed(NO_HANDSHAKE_EXPECTED)
})
