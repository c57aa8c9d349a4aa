/**
 * Looks up the credentials that an authentication is checked against.
 *
 * A client must not learn which users exist. An unknown user therefore gets a decoy credential that no password
 * matches, with the same salt on every attempt and every agent. Known and unknown users go through the same steps.
 */
import { hkdfSync } from "node:crypto"
import { type Clock, Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import {
  type CredentialId,
  credentialIdsIn,
  credentialIn,
  credentialKeyOf,
  decoySecretIn,
  isReplaced
} from "./credentials.ts"
import { SCRAM, SCRAM_MECHANISMS, type ScramCredential, textSaltOf } from "../rules/scram.ts"
import { saslLimits } from "../rules/sasl/limits.ts"
import { type Refused } from "../rules/sasl/mechanism.ts"

type Log = Pick<CommitLog["Service"], "state" | "barrier">

export type PlainCandidate = ScramCredential & { readonly isSeparate?: true }

const TEXT_SALT = /^[0-9a-z]{20,26}$/

export class CredentialLookup {
  readonly #log: Log
  readonly #clock: Clock.Clock
  /** After a failed log barrier, the time at which to try the next one. Undefined while the database is responding. */
  #retryAtMs: number | undefined
  #models: { readonly version: number; readonly ids: ReadonlyArray<CredentialId> } | undefined

  constructor(log: Log, clock: Clock.Clock) {
    this.#log = log
    this.#clock = clock
  }

  /**
   * Waits until this agent has applied all confirmed changes. While the database is unavailable, authentication uses
   * the local state.
   */
  readonly catchUp: Effect.Effect<void> = Effect.suspend(() => {
    const postpone = (): void => void (this.#retryAtMs = monotonicMsOf(this.#clock) + saslLimits.barrierRetryMs)
    if (this.#retryAtMs !== undefined) {
      if (monotonicMsOf(this.#clock) < this.#retryAtMs) return Effect.void
      postpone()
    }
    return Effect.match(Effect.timeout(this.#log.barrier, saslLimits.barrierWaitMs), {
      onFailure: postpone,
      onSuccess: () => void (this.#retryAtMs = undefined)
    })
  })

  find(id: CredentialId): ScramCredential {
    const decoy = this.#makeDecoy(id)
    return credentialIn(this.#log.state.security.credentials.rows, id) ?? decoy
  }

  /** Like `find`, but a credential counts as missing if the user's other credential was changed after it. */
  findLatest(id: CredentialId): PlainCandidate {
    const decoy = this.#makeDecoy(id)
    const { rows } = this.#log.state.security.credentials
    return (isReplaced(rows, id) ? undefined : credentialIn(rows, id)) ?? decoy
  }

  /**
   * Explains a password mismatch for the agent's log. If `mechanism` is omitted, the password matched none of the
   * user's credentials.
   */
  refusalOf({ user, mechanism }: Pick<CredentialId, "user"> & Partial<CredentialId>): Refused {
    const { rows } = this.#log.state.security.credentials
    const stored = SCRAM_MECHANISMS.filter((each) => rows.has(credentialKeyOf({ user, mechanism: each })))
    if (stored.length === 0) return { kind: "refused", reason: "no such user: `meridian users set` makes one" }
    if (mechanism === undefined && stored.every((each) => isReplaced(rows, { user, mechanism: each })))
      return { kind: "refused", user, reason: "the user's latest password was deleted: `meridian users set` sets one" }
    if (mechanism === undefined || stored.includes(mechanism))
      return { kind: "refused", user, reason: "wrong password" }
    return { kind: "refused", user, reason: `the user has a password for ${stored.join(", ")} only` }
  }

  #makeDecoy(id: CredentialId): ScramCredential {
    const { mechanism } = id
    const { rows, version } = this.#log.state.security.credentials
    const derive = (purpose: string, bytes: number): Buffer =>
      Buffer.from(hkdfSync("sha256", decoySecretIn(rows), credentialKeyOf(id), purpose, bytes))
    if (this.#models?.version !== version) {
      this.#models = { version, ids: [...credentialIdsIn(rows).take(saslLimits.decoyModels)] }
    }
    const models = this.#models.ids.filter((model) => model.mechanism === mechanism)
    const modelId = models[derive("model", 4).readUInt32BE() % models.length]
    const model = modelId === undefined ? undefined : credentialIn(rows, modelId)
    const hasTextSalt = model === undefined || TEXT_SALT.test(model.salt.toString("latin1"))
    const salt = hasTextSalt ? textSaltOf(derive("salt", 17)) : derive("salt", model.salt.length)
    // A stored key is a hash, and it is infeasible to find an input that hashes to zeros.
    const key = Buffer.alloc(SCRAM[mechanism].keyBytes)
    const iterations = model?.iterations ?? saslLimits.iterationsMin
    return { mechanism, salt, iterations, storedKey: key, serverKey: key }
  }
}
