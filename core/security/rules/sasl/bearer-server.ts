/**
 * The server's side of OAUTHBEARER (RFC 7628). Extensions (KIP-342) are not signed, and are ignored.
 *
 *   n,a=NAME,^Aauth=Bearer TOKEN^AKEY=VALUE^A^A           the name and the extensions are optional
 */
import { Effect } from "effect"
import { type VerifyToken } from "#core/ports/token-verifier.ts"
import { unescapedName } from "../scram.ts"
import { IMPERSONATION, MALFORMED, NO_TOKEN, type SaslStep, type TakeToken } from "./mechanism.ts"

const INVALID_TOKEN = JSON.stringify({ status: "invalid_token" })

export const bearerServer =
  (verify: VerifyToken): TakeToken =>
  (token) => {
    const [header = "", ...pairs] = token.toString().split("\u0001")
    const [wellFormed, authorizationId] = /^[ny],(?:a=([^,]*))?,$/.exec(header) ?? []
    const bearer = /^auth=bearer +(\S+)$/i.exec(pairs.find((pair) => pair.startsWith("auth=")) ?? "")?.[1]
    if (wellFormed === undefined || bearer === undefined) return Effect.succeed(MALFORMED)
    return Effect.map(verify(bearer), (verdict): SaslStep => {
      if (verdict.kind === "unavailable") return verdict
      if (verdict.kind === "invalid")
        return { kind: "refused", reason: verdict.reason, message: INVALID_TOKEN, isChallenge: true }
      const { subject: user, lifetimeMs } = verdict
      if (authorizationId && unescapedName(authorizationId) !== user) return { ...IMPERSONATION, user }
      return { kind: "accepted", user, lifetimeMs, token: NO_TOKEN }
    })
  }
