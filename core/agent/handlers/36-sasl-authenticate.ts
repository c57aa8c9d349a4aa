/**
 * SaslAuthenticate (key 36), v0-2. See core/server/sasl-session.ts. As in Kafka, a listener without SASL returns
 * ILLEGAL_SASL_STATE.
 */
import { Effect } from "effect"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { NO_TOKEN_EXPECTED } from "#core/server/sasl-session.ts"
import { defineHandler, OPEN } from "../handler.ts"

export const saslAuthenticate = defineHandler(
  SaslAuthenticate,
  OPEN,
  () => (request, context) =>
    context.login?.authenticate(request.authBytes, context) ?? Effect.succeed(NO_TOKEN_EXPECTED)
)
