/**
 * The client's side of one SASL token exchange [pure].
 *
 * The exchange has succeeded when `next` returns undefined. If the mechanism authenticates the broker, its proof has
 * been checked by then. `next` throws SaslRefused if the broker's token is invalid.
 */

export interface SaslExchange {
  readonly first: Buffer
  /** Returns the reply to the broker's token, or undefined if the exchange is complete. */
  readonly next: (challenge: Buffer) => Buffer | undefined
}

/** The message is shown to users, so it must not contain a secret. */
export class SaslRefused extends Error {
  override readonly name = "SaslRefused"
}

/** Builds the exchange of a mechanism that sends a single token. */
export const oneToken = (first: Buffer): SaslExchange => ({ first, next: () => undefined })

/** SASL PLAIN (RFC 4616). It sends the name and password in clear text, so it needs TLS. */
export const plainExchange = (login: { readonly username: string; readonly password: string }): SaslExchange =>
  oneToken(Buffer.from(`\0${login.username}\0${login.password}`))
