/** The server's side of a SASL mechanism. It takes a client's token and returns the next step of the authentication. */
import { type Effect } from "effect"

/** The token is a copy, so the mechanism may keep it. */
export type TakeToken = (token: Buffer) => Effect.Effect<SaslStep>

export type SaslStep =
  | { readonly kind: "challenge"; readonly token: Buffer; readonly next: TakeToken }
  /** `lifetimeMs` is how long the client's credential remains valid. */
  | { readonly kind: "accepted"; readonly token: Buffer; readonly user: string; readonly lifetimeMs?: number }
  | Refused
  /**
   * The credential cannot be checked now. The connection closes without an error code, because clients do not retry
   * after an authentication error.
   */
  | { readonly kind: "unavailable"; readonly reason: string }

export interface Refused {
  readonly kind: "refused"
  /** The reason appears only in the agent's log. It must not contain a secret. */
  readonly reason: string
  /** Set only for a user that exists, because an unknown name may be a password typed into the wrong field. */
  readonly user?: string | undefined
  /**
   * The message for the client, in Kafka's wording if Kafka has one. By default it says that the credentials are
   * invalid.
   */
  readonly message?: string
  /** The message is first sent as a challenge, and authentication fails at the client's next token (RFC 7628). */
  readonly isChallenge?: true
}

export const NO_TOKEN = Buffer.alloc(0)

export const MALFORMED: Refused = { kind: "refused", reason: "the client's token is malformed for this mechanism" }

export const IMPERSONATION: Refused = {
  kind: "refused",
  reason: "the client wants to act as another user",
  message: "Authentication failed: Client requested an authorization id that is different from username"
}
