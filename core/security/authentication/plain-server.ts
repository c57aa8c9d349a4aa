/**
 * The server's side of PLAIN (RFC 4616). It accepts the password of the user's SCRAM credential that was set last.
 *
 * Checking it requires PBKDF2, so any client can make the agent spend milliseconds of CPU time. Hashing runs off the
 * event loop, with limited concurrency. A password that was correct before is recognised by a cheap keyed hash, so
 * applications can reconnect even while an attacker fills the queue with guesses.
 */
import { createHmac, pbkdf2 } from "node:crypto"
import { Effect, Semaphore } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { areSameKeys, credentialOf, SCRAM, SCRAM_MECHANISMS } from "../rules/scram.ts"
import { type CredentialLookup, type PlainCandidate } from "./credential-lookup.ts"
import { saslLimits } from "../rules/sasl/limits.ts"
import { IMPERSONATION, MALFORMED, NO_TOKEN, type SaslStep, type TakeToken } from "../rules/sasl/mechanism.ts"

/** Kafka's text, which applications look for. */
const WRONG_PASSWORD = "Authentication failed: Invalid username or password"

const BUSY: SaslStep = { kind: "unavailable", reason: "too many passwords are waiting to be checked" }

/** `secret` must be random, and must never be stored. */
export const plainServer = (credentials: CredentialLookup, secret: string): TakeToken => {
  const hashing = Semaphore.makeUnsafe(saslLimits.hashesAtOnce)
  const verified = new BoundedMap<string, Buffer>(saslLimits.passwordsRemembered)
  let waiting = 0

  return Effect.fnUntraced(function* (token): Effect.fn.Return<SaslStep> {
    const parts = token.toString().split("\0", 4)
    const [authorizationId, user, password] = parts
    if (parts.length !== 3)
      return { ...MALFORMED, message: `Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}` }
    if (!user) return missing("username")
    if (!password) return missing("password")
    if (authorizationId !== "" && authorizationId !== user) return IMPERSONATION
    yield* credentials.catchUp
    const candidates = SCRAM_MECHANISMS.map((mechanism) => credentials.findLatest({ user, mechanism }))
    // The fingerprint includes the stored keys, so it becomes invalid when the password changes.
    const storedKeys = Buffer.concat(candidates.map(({ storedKey }) => storedKey))
    const fingerprint = createHmac("sha256", secret).update(storedKeys).update(password).digest()
    const isVerified = (): boolean => areSameKeys(fingerprint, verified.get(user) ?? NO_TOKEN)
    if (!isVerified()) {
      if (waiting >= saslLimits.hashesWaiting) return BUSY
      const check = Effect.suspend(() => (isVerified() ? Effect.succeed(true) : matches(candidates, password)))
      const isCorrect = yield* Effect.acquireUseRelease(
        Effect.sync(() => waiting++),
        // A running hash cannot be cancelled, so a client that disconnects must not release its permit early.
        () => hashing.withPermit(Effect.uninterruptible(check)),
        () => Effect.sync(() => waiting--)
      )
      if (!isCorrect) return { ...credentials.refusalOf({ user }), message: WRONG_PASSWORD }
      verified.set(detached(user), fingerprint)
    }
    return { kind: "accepted", user: detached(user), token: NO_TOKEN }
  })
}

const missing = (field: string): SaslStep => ({
  kind: "refused",
  reason: `the ${field} is empty`,
  message: `Authentication failed: ${field} not specified`
})

/** Copies a substring, which would otherwise keep the whole string in memory, including the password. */
const detached = (part: string): string => Buffer.from(part).toString()

/** An import does not say which of two separate credentials is newer, so a password must then match both. */
const matches = Effect.fnUntraced(function* (candidates: ReadonlyArray<PlainCandidate>, password: string) {
  let missingMatches = candidates.every(({ isSeparate }) => isSeparate) ? candidates.length : 1
  for (const candidate of candidates) {
    const { hash, keyBytes } = SCRAM[candidate.mechanism]
    const salted = yield* Effect.callback<Buffer>((resume) =>
      pbkdf2(password, candidate.salt, candidate.iterations, keyBytes, hash, (error, key) =>
        resume(error ? Effect.die(error) : Effect.succeed(key))
      )
    )
    if (areSameKeys(credentialOf(candidate, salted).storedKey, candidate.storedKey)) missingMatches -= 1
    if (missingMatches === 0) return true
  }
  return false
})
