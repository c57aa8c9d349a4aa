/**
 * DescribeConfigs (key 32), v0-4.
 *
 * Returns every config of a topic, broker or group, with its value, source and synonyms. v3+ adds the type and
 * documentation. The list must be complete, because clients read all configs, change some, and write them all back.
 *
 * A broker describes only itself, and the empty name stands for the cluster-wide dynamic configs. A group need not
 * exist. Client metrics subscriptions have Kafka's defaults. Broker loggers get INVALID_REQUEST, because agents have
 * none. Resources beyond `agentLimits.describedResourcesMax` get the same error, because the response is encoded in one
 * turn of the event loop.
 */
import { Effect } from "effect"
import { brokerConfigs, clusterConfigs } from "#core/config/broker-config.ts"
import { agentLimits } from "../limits.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import {
  type ConfigDescription,
  describeBrokerConfigs,
  describeClientMetrics,
  describeGroupConfigs,
  describeTopicConfigs,
  SOURCE_IDS
} from "../topics/config-description.ts"
import { DONE, errorCodes, refusal, type Outcome, invalidRequest } from "#core/protocol/error-codes.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { defaultReplicationFactor } from "../topics/replicas.ts"
import { dynamicConfigsOf } from "../topics/resource-configs.ts"
import { type Certainty, confirmState, errorOfMissing, referenceTo } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { configDenial } from "#core/security/requests/access-checks.ts"

type Resource = RequestOf<typeof DescribeConfigs>["resources"][number]
type Result = Omit<ResponseInput<typeof DescribeConfigs>["results"][number], "resourceType" | "resourceName">

interface Options {
  readonly includeSynonyms: boolean
  readonly includeDocumentation: boolean
  readonly certainty: Certainty
  readonly listener: string
  readonly access: Access
  /** The results by resource type, requested config names and overrides. Most resources differ in none of these. */
  readonly results: Map<string, Result>
}

const failed = (outcome: Outcome): Result => ({ ...outcome, configs: [] })

const invalid = (text: string): Result => failed(invalidRequest(text))

const found = (configs: ReadonlyArray<ConfigDescription>, options: Options): Result => ({
  ...DONE,
  configs: configs.map((config) => ({
    ...config,
    isDefault: config.configSource === SOURCE_IDS.default,
    synonyms: options.includeSynonyms ? config.synonyms : [],
    documentation: options.includeDocumentation ? config.documentation : null
  }))
})

/** Returns the requested config names, or null for all. An empty list also means all. */
const keysOf = ({ configurationKeys }: Resource): ReadonlyArray<string> | null =>
  configurationKeys === null || configurationKeys.length === 0 ? null : configurationKeys

/** Describes a resource whose config overrides are `own`. */
const foundWith = (
  resource: Resource,
  own: ReadonlyMap<string, string>,
  options: Options,
  describeAll: () => ReadonlyArray<ConfigDescription>
): Result => {
  const key = JSON.stringify([resource.resourceType, keysOf(resource), ...own])
  return options.results.getOrInsertComputed(key, () => found(describeAll(), options))
}

const describeTopic = (services: AgentServices, resource: Resource, options: Options): Result => {
  const { resourceName } = resource
  const wrongName = topicNameProblem(resourceName)
  if (wrongName !== undefined) return failed(refusal(errorCodes.INVALID_TOPIC_EXCEPTION, wrongName))
  const topic = services.log.state.topicByName(resourceName)
  if (topic === undefined)
    return failed(refusal(errorOfMissing(referenceTo(resourceName), options.certainty), "there is no such topic"))
  return foundWith(resource, topic.configs, options, () =>
    describeTopicConfigs(topic.configs, dynamicConfigsOf(services), keysOf(resource))
  )
}

const describeGroup = (services: AgentServices, resource: Resource, options: Options): Result => {
  const { resourceName: name } = resource
  if (name === "") return invalid("Group name must not be empty")
  const configs = services.log.state.configsOf({ type: "group", name })
  const { settings } = services
  return foundWith(resource, configs, options, () =>
    describeGroupConfigs(configs, { dynamic: dynamicConfigsOf(services), settings }, keysOf(resource))
  )
}

const describeBroker = (services: AgentServices, resource: Resource, options: Options): Result => {
  const { resourceName } = resource
  const dynamic = dynamicConfigsOf(services)
  if (resourceName === "") {
    return found(describeBrokerConfigs(clusterConfigs(dynamic), keysOf(resource)), options)
  }
  const { cluster } = services
  const nodeId = cluster.nodeIdAt(options.listener)
  if (!/^[+-]?\d+$/.test(resourceName)) {
    return invalid(`Broker id must be an integer, but it is: ${resourceName}`)
  }
  if (!cluster.isSelf(Number(resourceName))) {
    return invalid(`Unexpected broker id, expected ${nodeId} or empty string, but received ${resourceName}`)
  }
  const self = cluster.brokers(options.listener).find(({ agentId }) => agentId === cluster.selfNodeId)
  const facts = {
    nodeId,
    rack: self?.rack ?? "",
    advertisedListeners:
      self === undefined ? "" : `${cluster.protocolAt(options.listener)}://${self.host}:${self.port}`,
    replicationFactor: defaultReplicationFactor(services, options.listener),
    settings: services.settings
  }
  return found(describeBrokerConfigs(brokerConfigs(facts, dynamic), keysOf(resource)), options)
}

/**
 * Removes duplicates, because a description is hundreds of times as long as the request. Clients index the results by
 * resource.
 */
const distinct = (resources: ReadonlyArray<Resource>): Iterable<Resource> =>
  new Map(resources.map((each) => [`${each.resourceType} ${each.resourceName}`, each])).values()

const TOO_MANY = `at most ${agentLimits.describedResourcesMax} resources can be described in one request: send another request for this one`

const describe = (services: AgentServices, resource: Resource, options: Options): Result => {
  const denial = configDenial(options.access, "DescribeConfigs", resource)
  if (denial !== undefined) return failed(denial)
  switch (resource.resourceType) {
    case RESOURCE_TYPES.topic:
      return describeTopic(services, resource, options)
    case RESOURCE_TYPES.broker:
      return describeBroker(services, resource, options)
    case RESOURCE_TYPES.group:
      return describeGroup(services, resource, options)
    case RESOURCE_TYPES.clientMetrics:
      return resource.resourceName === ""
        ? invalid("Client metrics subscription name must not be empty")
        : found(describeClientMetrics(keysOf(resource)), options)
    case RESOURCE_TYPES.brokerLogger:
      return invalid("an agent's log level is set when it starts: there are no loggers")
    default:
      return invalid(`Unexpected resource type ${resource.resourceType}`)
  }
}

/**
 * The number of resources (about 50 µs each) after which the handler yields to the event loop, so that it does not
 * stall the sequencer.
 */
const RESOURCES_PER_TURN = 200

export const describeConfigs = defineHandler(DescribeConfigs, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, { apiVersion, listener }, access) {
    const options: Options = {
      includeSynonyms: request.includeSynonyms,
      includeDocumentation: apiVersion >= 3 && request.includeDocumentation,
      certainty: yield* confirmState(services.log),
      listener,
      access,
      results: new Map()
    }
    const results = []
    for (const resource of distinct(request.resources)) {
      const isTooMany: boolean = results.length >= agentLimits.describedResourcesMax
      const result: Result = isTooMany ? invalid(TOO_MANY) : describe(services, resource, options)
      results.push({ ...result, resourceType: resource.resourceType, resourceName: resource.resourceName })
      if (results.length % RESOURCES_PER_TURN === 0) yield* Effect.yieldNow
    }
    return { results }
  })
)
