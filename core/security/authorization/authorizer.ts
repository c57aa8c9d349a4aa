/**
 * The single authorizer of an agent. With `acl.mode: off` there is no authorizer.
 *
 * Invariant: the authorizer's ACLs always equal the ACLs in the log state. The authorizer is created after the agent
 * has read the whole log and before any listener opens. It is updated in the same turn of the event loop as the log
 * state.
 */
import { Clock, Effect, FiberSet } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { type TopicFilter } from "#core/groups/rules/consumer/consumer-types.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { AclIndex, type Client, clientOf } from "#core/security/rules/acl-index.ts"
import { type AclPolicy, allowedOperations, hasSubstitute, permits } from "#core/security/rules/acl-policy.ts"
import { type Operation, type Resource, topicResource } from "#core/security/rules/acl.ts"
import { hasOperation, type OperationSet, SUPPORTED_OPERATIONS } from "#core/security/rules/operation-set.ts"
import { observeAll } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { principalItems } from "#core/config/config-definition.ts"
import { type Access, FULL_ACCESS } from "./access.ts"
import { DenialAudit } from "./denial-audit.ts"
import { authorizationLimits } from "./limits.ts"

type Mode = Exclude<Settings["aclMode"], "off">

interface Requester extends Caller {
  readonly clientId: string | null
}

export class Authorizer {
  readonly mode: Mode
  readonly policy: AclPolicy
  readonly audit: DenialAudit
  readonly decisions: DecisionCache

  constructor(mode: Mode, policy: AclPolicy, audit: DenialAudit) {
    this.mode = mode
    this.policy = policy
    this.audit = audit
    this.decisions = new DecisionCache(policy)
  }

  /** Returns the access for one request. It reflects ACL changes that happen while the request waits. */
  accessOf(requester: Requester, api: string): Access {
    return this.policy.superUsers.has(requester.principal) ? FULL_ACCESS : new RequestAccess(this, requester, api)
  }

  /** Returns a filter for the topics that this client's regular expression subscription may match. */
  topicFilterOf(client: Client): TopicFilter {
    const allows = (name: string): boolean => permits(this.policy, client, "Describe", topicResource(name))
    return { key: permissionsKeyOf(this.policy, client), allows }
  }
}

const AUDIT_EVENTS = { shadow: "acl.would_be_denied", enforce: "acl.denied" } as const
const AUDITED_TYPES = ["Topic", "Group", "Cluster", "TransactionalId"] as const

/** Creates the authorizer, which follows the log until the scope closes. */
export const makeAuthorizer = Effect.fnUntraced(function* (
  log: Pick<CommitLog["Service"], "state" | "onApplied">,
  settings: Settings
) {
  const { aclMode: mode, allowsWithoutAcl } = settings
  const { rows } = log.state.security.acls
  yield* observeAll({ meridian_acls: () => rows.size })
  if (mode === "off") {
    if (rows.size > 0) yield* logEvent("acl.not_enforced", { fix: "set acl.mode" })
    return undefined
  }
  const superUsers = new Set(principalItems(settings.superUsers))
  if (mode === "enforce" && rows.size === 0 && superUsers.size === 0 && !allowsWithoutAcl) {
    yield* logEvent("acl.everyone_denied", { fix: "name an administrator in super.users" })
  }
  const index = new AclIndex()
  yield* Effect.acquireRelease(
    Effect.sync(() => follow(log, index)),
    (stop) => Effect.sync(stop)
  )
  const clock = yield* Clock.Clock
  const fork = yield* FiberSet.makeRuntime<never, void>()
  const audit = new DenialAudit({
    wallMs: () => clock.currentTimeMillisUnsafe(),
    monotonicMs: () => monotonicMsOf(clock),
    log: (event) => void fork(logEvent(AUDIT_EVENTS[mode], event))
  })
  yield* observeAll({
    meridian_acl_denials: () =>
      AUDITED_TYPES.map((resource) => ({
        value: audit.countByType.get(resource) ?? 0,
        attributes: { mode, resource }
      })),
    meridian_acl_audit_events_dropped: () => audit.droppedEventCount
  })
  return new Authorizer(mode, { index, superUsers, allowsWithoutAcl }, audit)
})

/** Keeps the index up to date with the log. Returns a function that stops the updates. */
const follow = (log: Pick<CommitLog["Service"], "state" | "onApplied">, index: AclIndex): (() => void) => {
  const { rows } = log.state.security.acls
  for (const key of rows.keys()) index.add(key)
  return log.onApplied(({ effects }) => {
    for (const effect of effects) {
      if (effect.kind !== "security-changed" || effect.table !== "acls") continue
      for (const [key] of effect.rows) {
        if (rows.has(key)) index.add(key)
        else index.delete(key)
      }
    }
  })
}

/** Returns a cache key. The clients of a principal share one key if the same hosts of ACLs match them. */
const permissionsKeyOf = ({ index }: AclPolicy, client: Client): string =>
  JSON.stringify([index.version, client.principal, index.narrowestHostOf(client)])

class RequestAccess implements Access, Caller {
  readonly isEnforced: boolean
  readonly principal: string
  readonly peer: string
  readonly #clientId: string
  readonly #api: string
  readonly #authorizer: Authorizer
  /** The denials already audited. A topic is audited once, however many of its partitions the request lists. */
  #audited: Set<string> | undefined

  constructor(authorizer: Authorizer, { principal, peer, clientId }: Requester, api: string) {
    this.isEnforced = authorizer.mode === "enforce"
    this.principal = principal
    this.peer = peer
    this.#clientId = clientId ?? ""
    this.#api = api
    this.#authorizer = authorizer
  }

  authorize(operation: Operation, resource: Resource): boolean {
    if (this.holds(operation, resource)) return true
    this.#audit(operation, resource)
    return !this.isEnforced
  }

  allows(operation: Operation, resource: Resource): boolean {
    return !this.isEnforced || this.holds(operation, resource)
  }

  holds(operation: Operation, resource: Resource): boolean {
    const { decisions, policy } = this.#authorizer
    return (
      hasOperation(decisions.operationsOn(this, resource), operation) ||
      hasSubstitute(policy, decisions.clientOf(this), operation)
    )
  }

  operationsOn(resource: Resource): OperationSet {
    const supported = SUPPORTED_OPERATIONS[resource.resourceType]
    return this.isEnforced ? supported & this.#authorizer.decisions.operationsOn(this, resource) : supported
  }

  permissionsKey(): string {
    if (!this.isEnforced) return ""
    const { decisions, policy } = this.#authorizer
    const client = decisions.clientOf(this)
    return (client.permissionsKey ??= permissionsKeyOf(policy, client))
  }

  #audit(operation: Operation, { resourceType, resourceName }: Resource): void {
    const audited = (this.#audited ??= new Set())
    const key = `${operation} ${resourceType} ${resourceName}`
    if (audited.size >= authorizationLimits.denialsPerRequestMax || audited.has(key)) return
    audited.add(key)
    const { audit, decisions } = this.#authorizer
    const { principal, host } = decisions.clientOf(this)
    audit.record({ principal, host, clientId: this.#clientId, api: this.#api, operation, resourceType, resourceName })
  }
}

interface Caller {
  readonly principal: string
  /** The client's address and port. */
  readonly peer: string
}

interface CachedClient extends Client {
  readonly topics: Map<string, OperationSet>
  permissionsKey: string | undefined
}

/**
 * Caches each connection's allowed operations on topics, because a producer needs the same check for every
 * request.
 *
 * Invariant: a cached decision is never used after the ACLs or the connection's principal have changed.
 */
class DecisionCache {
  readonly #policy: AclPolicy
  readonly #byPeer = new Map<string, CachedClient>()
  #version = -1
  /** The number of cached clients and decisions. */
  #count = 0

  constructor(policy: AclPolicy) {
    this.#policy = policy
  }

  operationsOn(caller: Caller, resource: Resource): OperationSet {
    const client = this.clientOf(caller)
    const { resourceType, resourceName } = resource
    if (resourceType !== "Topic" || resourceName.length > authorizationLimits.cachedNameLengthMax) {
      return allowedOperations(this.#policy, client, resource)
    }
    let operations = client.topics.get(resourceName)
    if (operations === undefined) {
      client.topics.set(resourceName, (operations = allowedOperations(this.#policy, client, resource)))
      this.#count += 1
    }
    return operations
  }

  clientOf({ principal, peer }: Caller): CachedClient {
    const { version } = this.#policy.index
    if (version !== this.#version || this.#count >= authorizationLimits.cachedDecisionsMax) {
      this.#byPeer.clear()
      this.#count = 0
      this.#version = version
    }
    let client = this.#byPeer.get(peer)
    if (client?.principal !== principal) {
      client = { ...clientOf(principal, hostOfPeer(peer)), topics: new Map(), permissionsKey: undefined }
      this.#byPeer.set(peer, client)
      this.#count += 1
    }
    return client
  }
}
