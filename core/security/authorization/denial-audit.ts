/**
 * Counts and logs the denials of one agent, and keeps them for `meridian acls denials`.
 *
 * Memory and log events are limited both in total and per principal, so one client in a retry loop cannot hide the
 * denials of others.
 */
import { type Client } from "#core/security/rules/acl-index.ts"
import { type Operation, type Resource, type ResourceType } from "#core/security/rules/acl.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { authorizationLimits } from "./limits.ts"

export interface Denial extends Pick<Client, "principal" | "host">, Resource {
  readonly operation: Operation
  readonly api: string
  readonly clientId: string
}

/** A denial with its count. `api` and `clientId` are from the most recent occurrence. */
export interface CountedDenial extends Denial {
  readonly count: number
  readonly lastAtMs: number
}

interface Entry {
  readonly denial: CountedDenial
  readonly loggedAtMs: number
}

interface AuditOptions {
  readonly wallMs: () => number
  readonly monotonicMs: () => number
  /** Logs a denial. `count` is how often it has occurred on this agent. */
  readonly log: (event: Denial & { readonly count: number }) => void
}

export class DenialAudit {
  readonly sinceMs: number
  readonly countByType = new Map<ResourceType, number>()
  /** The number of distinct denials that were evicted to make room. */
  evictedCount = 0
  /** The number of log events that the rate limit suppressed. */
  droppedEventCount = 0
  readonly #options: AuditOptions
  /**
   * The denials by principal. The outer and inner maps are ordered by last denial, oldest first. No inner map is empty.
   */
  readonly #byPrincipal = new Map<string, Map<string, Entry>>()
  #size = 0
  #second = { number: -1, events: 0, byPrincipal: new Map<string, number>() }

  constructor(options: AuditOptions) {
    this.#options = options
    this.sinceMs = options.wallMs()
  }

  record(whole: Denial): void {
    const denial = { ...whole, resourceName: shorten(whole.resourceName), clientId: shorten(whole.clientId) }
    const { principal, host, operation, resourceType, resourceName } = denial
    this.countByType.set(resourceType, (this.countByType.get(resourceType) ?? 0) + 1)
    const own = this.#byPrincipal.get(principal) ?? new Map<string, Entry>()
    const key = `${host} ${operation} ${resourceType} ${resourceName}`
    const known = own.get(key)
    const count = (known?.denial.count ?? 0) + 1
    const nowMs = this.#options.monotonicMs()
    let loggedAtMs = known?.loggedAtMs ?? -Infinity
    if (nowMs - loggedAtMs >= authorizationLimits.auditPauseMs && this.#admitsEvent(principal, nowMs)) {
      loggedAtMs = nowMs
      this.#options.log({ ...denial, count })
    }
    setLast(own, key, { denial: { ...denial, count, lastAtMs: this.#options.wallMs() }, loggedAtMs })
    setLast(this.#byPrincipal, principal, own)
    if (known === undefined) this.#size += 1
    if (own.size > authorizationLimits.denialsPerPrincipalMax) this.#evictOldestOf(principal)
    if (this.#size > authorizationLimits.denialsMax) this.#evictOldestOf(this.#byPrincipal.keys().next().value!)
  }

  /** Returns all remembered denials, newest first. */
  denials(): ReadonlyArray<CountedDenial> {
    return [...this.#byPrincipal.values()]
      .flatMap((own) => Array.from(own.values(), ({ denial }) => denial))
      .sort((a, b) => b.lastAtMs - a.lastAtMs)
  }

  #evictOldestOf(principal: string): void {
    const own = this.#byPrincipal.get(principal)!
    own.delete(own.keys().next().value!)
    if (own.size === 0) this.#byPrincipal.delete(principal)
    this.#size -= 1
    this.evictedCount += 1
  }

  #admitsEvent(principal: string, nowMs: number): boolean {
    const number = Math.floor(nowMs / 1_000)
    if (number !== this.#second.number) this.#second = { number, events: 0, byPrincipal: new Map() }
    const { auditEventsPerSecond, auditEventsPerPrincipalPerSecond } = authorizationLimits
    const own = this.#second.byPrincipal.get(principal) ?? 0
    if (this.#second.events >= auditEventsPerSecond || own >= auditEventsPerPrincipalPerSecond) {
      this.droppedEventCount += 1
      return false
    }
    this.#second.events += 1
    this.#second.byPrincipal.set(principal, own + 1)
    return true
  }
}

const setLast = <Value>(map: Map<string, Value>, key: string, value: Value): void => {
  map.delete(key)
  map.set(key, value)
}

const shorten = (text: string): string => truncate(text, authorizationLimits.auditedTextBytesMax)
