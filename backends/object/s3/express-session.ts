/**
 * Manages the session that signs requests to one directory bucket (S3 Express One Zone).
 *
 * All waiting calls share one `CreateSession` request. The session is renewed in the background long before it expires,
 * and is dropped if the store rejects it. Its age is measured from the arrival of the response, so a wrong local clock
 * does not matter.
 *
 * The SDK's own session provider is not used, for two reasons. If its renewal fails, the process exits with an
 * unhandled rejection (client-s3 3.1175). And its errors do not show that the storage request was never sent.
 */
import { objectStoreLimits } from "#backends/object/limits.ts"

export interface SessionCredentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken: string
}

/** A session could not be created, so the request that needed it was not sent. */
export class SessionFailed extends Error {
  override readonly name = "SessionFailed"
}

export class ExpressSession {
  readonly #create: () => Promise<SessionCredentials>
  #held: { readonly credentials: SessionCredentials; readonly madeAtMs: number } | undefined
  #creating: Promise<SessionCredentials> | undefined
  #failedAtMs = Number.NEGATIVE_INFINITY

  constructor(create: () => Promise<SessionCredentials>) {
    this.#create = create
  }

  async credentials(): Promise<SessionCredentials> {
    const nowMs = performance.now()
    const held = this.#held
    const ageMs = nowMs - (held?.madeAtMs ?? -Infinity)
    if (held === undefined || ageMs >= objectStoreLimits.expressSessionMs) return await this.#renew()
    const isPaused = nowMs - this.#failedAtMs < objectStoreLimits.expressSessionRetryMs
    // A failed renewal is reported only after the old session has expired.
    if (ageMs >= objectStoreLimits.expressSessionRenewMs && !isPaused) this.#renew().catch(() => {})
    return held.credentials
  }

  /** Drops the session after the store has rejected it. */
  drop(): void {
    this.#held = undefined
  }

  #renew(): Promise<SessionCredentials> {
    return (this.#creating ??= this.#make().finally(() => (this.#creating = undefined)))
  }

  async #make(): Promise<SessionCredentials> {
    try {
      const credentials = await this.#create()
      this.#held = { credentials, madeAtMs: performance.now() }
      return credentials
    } catch (cause) {
      this.#failedAtMs = performance.now()
      throw new SessionFailed("cannot create a session for the directory bucket", { cause })
    }
  }
}
