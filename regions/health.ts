/**
 * A circuit breaker for one bucket and one kind of call [pure]: (state, event, now) -> state.
 *
 * A bucket is `suspended` after `limits.bucketStrikesMax` consecutive failures or slow responses, or immediately if it
 * is certainly unavailable. It then gets one real call at a time as a probe, with backoff. One timely, successful
 * response makes it `healthy` again.
 *
 * A bucket's health is used only to avoid waiting for a failing bucket. It never decides whether a write is durable:
 * only acknowledgements do.
 */
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { regionLimits } from "./limits.ts"

export interface Health {
  readonly status: "healthy" | "suspended"
  /** The number of failures and slow responses since the last good response. */
  readonly strikes: number
  /** The earliest time of the next probe, while the bucket is suspended. */
  readonly probeAtMs: number
  /** The number of probes that have failed since the last good response. */
  readonly failedProbes: number
  /** The start time of the running probe, or undefined if no probe is running. */
  readonly probingSinceMs: number | undefined
}

export type HealthEvent =
  /** A call starts. If the bucket is suspended, this call is the probe. */
  | { readonly kind: "started" }
  /** `durationMs` excludes the extra time that very large calls are allowed. */
  | { readonly kind: "responded"; readonly durationMs: number }
  /** The bucket returned an error other than "no such key", or the call timed out, or the response came too late. */
  | { readonly kind: "failed" }
  /** The bucket is full or unreachable, so it will certainly fail for a while. This suspends it immediately. */
  | { readonly kind: "gone" }
  /** The caller cancelled the call for its own reasons, which says nothing about the bucket. */
  | { readonly kind: "abandoned" }

export const healthy: Health = {
  status: "healthy",
  strikes: 0,
  probeAtMs: 0,
  failedProbes: 0,
  probingSinceMs: undefined
}

/**
 * Whether a call should go to the bucket now. A probe that has been running for `limits.putStuckMs` no longer blocks
 * the next probe.
 */
export const mayTry = (health: Health, nowMs: number): boolean =>
  health.status === "healthy" ||
  (nowMs >= health.probeAtMs &&
    (health.probingSinceMs === undefined || nowMs - health.probingSinceMs >= limits.putStuckMs))

export const nextHealth = (health: Health, event: HealthEvent, nowMs: number): Health => {
  switch (event.kind) {
    case "started":
      return health.status === "suspended" ? { ...health, probingSinceMs: nowMs } : health
    case "responded":
      return event.durationMs <= limits.bucketSlowMs ? healthy : struck(health, nowMs)
    case "failed":
      return struck(health, nowMs)
    case "gone":
      return struck({ ...health, strikes: limits.bucketStrikesMax }, nowMs)
    case "abandoned":
      return { ...health, probingSinceMs: undefined }
  }
}

const struck = (health: Health, nowMs: number): Health => {
  const strikes = Math.min(health.strikes + 1, limits.bucketStrikesMax)
  if (health.status === "healthy") {
    return strikes < limits.bucketStrikesMax
      ? { ...health, strikes }
      : { ...health, status: "suspended", strikes, probeAtMs: nowMs + probeDelayMs(0), probingSinceMs: undefined }
  }
  // Failures of calls that started before the suspension also reach this line. They must not delay the first probe.
  if (health.probingSinceMs === undefined) return health
  const failedProbes = health.failedProbes + 1
  return { ...health, strikes, failedProbes, probeAtMs: nowMs + probeDelayMs(failedProbes), probingSinceMs: undefined }
}

const probeDelayMs = (failedProbes: number): number =>
  pauseAfter(failedProbes + 1, { firstMs: regionLimits.bucketProbeDelayMs, maxMs: limits.bucketProbeDelayMaxMs })
