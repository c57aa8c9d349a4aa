/**
 * Changes configs of topics, brokers and groups, for AlterConfigs and IncrementalAlterConfigs.
 *
 * Each resource changes atomically and independently of the others. The checks and messages match Kafka's and run in
 * the same order: the form of the request, the permission, the operation, names and values, and whether the topic
 * exists.
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { brokerConfigsProblem, dynamicConfigByName } from "#core/config/broker-config.ts"
import { type ConfigType } from "#core/config/config-definition.ts"
import { groupConfigByName, groupConfigsProblem } from "#core/config/group-config.ts"
import { ignoredProtectionProblem } from "#core/config/ignored-protections.ts"
import { topicConfigByName } from "#core/config/topic-config.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { type AgentServices } from "../handler.ts"
import { mirrorConfigProblem } from "./mirrored-topics.ts"
import { DONE, errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { dynamicConfigsOf } from "./resource-configs.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { type Certainty, confirmState, repeatedOf, UNCONFIRMED } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { type Actor, auditChange } from "#core/security/authorization/change-audit.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { DEFAULT_PLACEMENT_CONFIG, lowersDurability, withDefaultPlacement } from "#core/config/placement-config.ts"
import { isHeldForRollback, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { PLACEMENT_CONFIG, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type ConfigChange, placementProblem, topicChangeProblem } from "./placement-check.ts"
import { configDenial } from "#core/security/requests/access-checks.ts"
import { ALL_BROKERS, type ConfigResource } from "#core/log/format/resource.ts"

type ConfigMap = ReadonlyMap<string, string>

/** A change of one resource. */
export interface Alteration {
  readonly resourceType: number
  readonly resourceName: string
  readonly values: ReadonlyArray<{ readonly name: string; readonly value: string | null; readonly mayBeNull: boolean }>
  /** Returns all configs of the resource after the change, or an error if the change is rejected. */
  readonly change: (current: ConfigMap, kind: ResourceKind) => ConfigMap | Outcome
}

export interface ResourceKind {
  readonly type: ConfigResource["type"]
  readonly configOf: (name: string) => { readonly type: ConfigType; readonly defaultValue?: string } | undefined
}

interface Resource extends ResourceKind {
  /** The resource as the log identifies it, or undefined if it does not exist. */
  readonly logged: ConfigResource | undefined
  /** Returns the configs to store, given the current ones and those that the client asks for. */
  readonly check: (change: ConfigChange) => ConfigMap | Outcome
}

interface AlterOptions {
  readonly validateOnly: boolean
  readonly actor: Actor
}

/**
 * The length of the longest string that the protocol allows. Only an APPEND operation can create a longer value, and
 * DescribeConfigs would be unable to encode that value.
 */
const VALUE_BYTES_MAX = 32_767
const TOO_LONG = refusal(
  errorCodes.INVALID_CONFIG,
  `The configuration value cannot be added because it exceeds the maximum value size of ${VALUE_BYTES_MAX} bytes.`
)

/** Applies the alterations, and returns the response, which has one result for each in the same order. */
export const alterResources = Effect.fnUntraced(function* (
  services: AgentServices,
  access: Access,
  alterations: ReadonlyArray<Alteration>,
  options: AlterOptions
) {
  const certainty = yield* confirmState(services.log)
  const keyOf = ({ resourceType, resourceName }: Alteration): string => `${resourceType} ${resourceName}`
  const repeated = repeatedOf(alterations.map(keyOf))
  const respond = Effect.fnUntraced(function* (alteration: Alteration) {
    const refused = repeated.has(keyOf(alteration))
      ? invalidRequest("Each resource must appear at most once.")
      : (malformed(alteration) ?? configDenial(access, "AlterConfigs", alteration))
    const outcome = refused ?? (yield* alter(services, alteration, { ...options, certainty }))
    return { ...outcome, resourceType: alteration.resourceType, resourceName: alteration.resourceName }
  })
  return { responses: yield* changeItems(alterations.map(respond)) }
})

const malformed = ({ values }: Alteration): Outcome | undefined => {
  if (new Set(values.map(({ name }) => name)).size < values.length) {
    return invalidRequest("Error due to duplicate config keys")
  }
  const nulls = values.filter(({ value, mayBeNull }) => value === null && !mayBeNull).map(({ name }) => name)
  return nulls.length === 0 ? undefined : invalidRequest(`Null value not supported for : ${nulls.join(", ")}`)
}

const alter = (
  services: AgentServices,
  alteration: Alteration,
  { certainty, validateOnly, actor }: AlterOptions & { readonly certainty: Certainty }
): Effect.Effect<Outcome> => {
  const resource = resourceOf(services, alteration)
  if ("errorCode" in resource) return Effect.succeed(resource)
  const { logged, check } = resource
  const change = (current: ConfigMap): ConfigMap | Outcome => {
    const changed = alteration.change(current, resource)
    if ("errorCode" in changed) return changed
    for (const value of changed.values()) if (Buffer.byteLength(value) > VALUE_BYTES_MAX) return TOO_LONG
    return check({ before: current, after: changed })
  }
  const current = logged === undefined ? new Map<string, string>() : services.log.state.configsOf(logged)
  const changed = change(current)
  if ("errorCode" in changed) return Effect.succeed(changed)
  if (logged !== undefined) {
    if (validateOnly) return Effect.succeed(DONE)
    const audited = { ...logged, name: alteration.resourceName }
    return changeConfigs(services, logged, change, (before, after) => auditConfigs(actor, audited, before, after))
  }
  return Effect.succeed(
    certainty === "unconfirmed"
      ? UNCONFIRMED
      : refusal(errorCodes.UNKNOWN_TOPIC_OR_PARTITION, `The topic '${alteration.resourceName}' does not exist.`)
  )
}

/**
 * Audits the validated configs instead of the request, because a rejected request may contain a secret under any name.
 */
export const auditConfigs = Effect.fnUntraced(function* (
  actor: Actor,
  { type: resourceType, name: resourceName }: ConfigResource,
  before: ConfigMap,
  after: ConfigMap
): Effect.fn.Return<void> {
  const set = Object.fromEntries([...after].filter(([name, value]) => before.get(name) !== value))
  const removed = [...before.keys()].filter((name) => !after.has(name))
  yield* auditChange("audit.alter_configs", actor, { resourceType, resourceName, set, removed })
  if (resourceType === "topic" && lowersDurability(before, after)) {
    const [from, to] = [before, after].map((configs) => placementText(placementOf(configs)))
    yield* auditChange("audit.lower_durability", actor, { topic: resourceName, from, to })
  }
})

const resourceOf = (
  services: AgentServices,
  { resourceType, resourceName, values }: Alteration
): Resource | Outcome => {
  switch (resourceType) {
    case RESOURCE_TYPES.topic:
      return topicOf(services, resourceName)
    case RESOURCE_TYPES.broker:
      return brokerOf(services, resourceName, new Set(values.map(({ name }) => name)))
    case RESOURCE_TYPES.group:
      return {
        type: "group",
        configOf: (name) => groupConfigByName.get(name),
        logged: { type: "group", name: resourceName },
        check: ({ after }) =>
          resourceName === ""
            ? invalidRequest("Default group resources are not allowed.")
            : (invalidConfig(groupConfigsProblem(after, services.log.state.configsOf(ALL_BROKERS))) ?? after)
      }
    case RESOURCE_TYPES.clientMetrics:
      return invalidRequest("client metrics subscriptions are not supported")
    case RESOURCE_TYPES.brokerLogger:
      return invalidRequest("an agent's log level is set when it starts: use --log-level")
    default:
      return invalidRequest(`Unknown resource type ${resourceType}`)
  }
}

const invalidConfig = (problem: string | undefined): Outcome | undefined =>
  problem === undefined ? undefined : refusal(errorCodes.INVALID_CONFIG, problem)

const topicOf = (services: AgentServices, name: string): Resource => {
  const topic = services.log.state.topicByName(name)
  return {
    type: "topic",
    configOf: (config) => topicConfigByName.get(config),
    logged: topic === undefined ? undefined : { type: "topic", name: topic.topicId },
    check: ({ before, after: requested }) => {
      if (name === "") return invalidRequest("Default topic resources are not allowed.")
      const mirrored =
        mirrorConfigProblem(topic, { before, after: requested }) ?? unconfirmedProblem({ name, configs: before })
      if (mirrored !== undefined) return refusal(errorCodes.POLICY_VIOLATION, mirrored)
      if (isHeldForRollback({ configs: before })) {
        return refusal(errorCodes.REQUEST_TIMED_OUT, `${name} is being rolled back to its mirror's source: try again`)
      }
      const wrongName = topicNameProblem(name)
      if (wrongName !== undefined) return refusal(errorCodes.INVALID_TOPIC_EXCEPTION, wrongName)
      // A topic whose placement is deleted gets the cluster's default.
      const cluster = dynamicConfigsOf(services).cluster
      const after = before.has(PLACEMENT_CONFIG) ? withDefaultPlacement(requested, cluster) : requested
      return invalidConfig(topicChangeProblem(services, { before, after })) ?? after
    }
  }
}

/** An agent can change its own configs and the cluster-wide ones. Clients send a broker's configs to that broker. */
const brokerOf = (services: AgentServices, name: string, named: ReadonlySet<string>): Resource | Outcome => {
  const { cluster } = services
  if (name !== "" && !/^[+-]?\d+$/.test(name)) {
    return invalidRequest(`Node id must be an integer, but it is: ${name}`)
  }
  if (name !== "" && !cluster.isSelf(Number(name))) {
    return invalidRequest(`Unexpected broker id, expected ${cluster.selfNodeId}, but received ${name}`)
  }
  return {
    type: "broker",
    configOf: (config) => dynamicConfigByName.get(config),
    logged: { type: "broker", name: name === "" ? "" : String(cluster.selfNodeId) },
    check: (change) => {
      const scope = name === "" ? "cluster" : "broker"
      const problem = brokerConfigsProblem(change.after, scope, services.settings)
      if (problem !== undefined) return invalidRequest(problem)
      const set = new Map([...change.after].filter(([config]) => named.has(config)))
      const ignored = ignoredProtectionProblem(set, services.settings)
      return invalidConfig(ignored ?? placementProblem(services, DEFAULT_PLACEMENT_CONFIG, change)) ?? change.after
    }
  }
}
