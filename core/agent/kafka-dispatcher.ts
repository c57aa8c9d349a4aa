/** The Kafka APIs that an agent serves, with their handlers. */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { FETCH_APIS } from "./quotas/request-quotas.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { advertise, type AdvertisedVersions } from "#core/protocol/registry.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { type RequestDispatcher } from "#core/server/request.ts"
import { makeDispatcher, type ServedApi } from "#core/server/dispatcher.ts"
import { type AgentServices, type Handler } from "./handler.ts"
import { withCloseWait } from "./late-requests/close-wait.ts"
import { CUT_OFF } from "../security/requests/cut-off.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { apiVersions } from "./handlers/18-api-versions.ts"
import * as all from "./handlers/all.ts"
import { unlessInZooKeeper } from "./zookeeper-offsets.ts"
import { clusterCommand } from "./handlers/20000-cluster-command.ts"
import { type GroupApi } from "#core/groups/coordinator/group-api.ts"

/** The handlers in order of their API keys. An API that is missing here is neither served nor advertised. */
const HANDLERS = [...Object.values(all), apiVersions(() => advertisedVersions)].toSorted(
  (left, right) => left.api.key - right.api.key
)

export const servedApis = HANDLERS.map(({ api }) => api)

/** The APIs that the group coordinator serves. Other agents proxy these requests to it. */
export const groupApis = HANDLERS.flatMap(({ groupApi }): unknown => groupApi ?? []) as ReadonlyArray<GroupApi>

export const advertisedVersions: ReadonlyArray<AdvertisedVersions> = advertise(servedApis)

/** These requests do not add a connection to the table of clients. They precede authentication, or come from an operator. */
const UNLISTED_APIS: ReadonlySet<number> = new Set(
  [ApiVersions, SaslHandshake, SaslAuthenticate, clusterCommand.api].map(({ key }) => key)
)

/**
 * These APIs change topics, configs, access or the start offsets of share groups, and respond only when the archive has
 * the change. A cluster command and the first fetch of a share partition wait in their own handlers.
 * Requests that applications send all the time never wait, even if they create a topic.
 */
const ARCHIVED_APIS: ReadonlySet<string> = new Set([
  "CreateTopics",
  "DeleteTopics",
  "CreatePartitions",
  "DeleteRecords",
  "AlterConfigs",
  "IncrementalAlterConfigs",
  "AlterClientQuotas",
  "CreateAcls",
  "DeleteAcls",
  "AlterUserScramCredentials",
  "AlterShareGroupOffsets",
  "DeleteShareGroupOffsets"
])

const withArchiveWait = ({ archive }: AgentServices, api: Api, handle: ServedApi["handle"]): ServedApi["handle"] =>
  ARCHIVED_APIS.has(api.name) ? (request, context) => Effect.tap(handle(request, context), archive.forChanges) : handle

/** ApiVersions is exempt, because some clients take a closed connection at that point for a very old broker. */
const unlessCutOff = ({ isCutOff }: AgentServices, api: Api, handle: ServedApi["handle"]): ServedApi["handle"] =>
  isCutOff === undefined || api.key === ApiVersions.key
    ? handle
    : (request, context) => (isCutOff() ? Effect.succeed(CUT_OFF) : handle(request, context))

/** Limits the size of fetch responses to the client's quota, as Kafka does. */
const withinQuota = ({ quotas }: AgentServices, handle: ServedApi["handle"]): ServedApi["handle"] => {
  const fetch = handle as (request: RequestOf<typeof Fetch>, context: RequestContext) => ReturnType<typeof handle>
  return (request: RequestOf<typeof Fetch>, context) => {
    const bytesMax = quotas.fetchBytesMax(context)
    return fetch(request.maxBytes <= bytesMax ? request : { ...request, maxBytes: bytesMax }, context)
  }
}

/**
 * Builds the dispatcher. The Produce requests of a connection run concurrently, because a client with five requests in
 * flight would otherwise wait for five quorum writes in a row.
 */
export const makeKafkaDispatcher = (services: AgentServices): RequestDispatcher => {
  const { counters, record } = services.metrics
  // The private API is served, but not advertised.
  const handlers = [...HANDLERS, clusterCommand] as unknown as ReadonlyArray<Handler<Api>>
  const served = handlers.map(({ api, make }): ServedApi => {
    const own = unlessInZooKeeper(services, api, make(services) as ServedApi["handle"])
    const handle = withCloseWait(services, api, withArchiveWait(services, api, own))
    const limited = FETCH_APIS.has(api.key) ? withinQuota(services, handle) : handle
    return {
      api,
      overlaps: api.key === Produce.key,
      holdsUntilDurable: api.key === Produce.key,
      handle: services.drill.intercept(api, unlessCutOff(services, api, limited))
    }
  })
  return makeDispatcher({
    served,
    counters,
    clock: services.clock,
    quotas: services.quotas,
    telemetry: services.telemetry,
    appliedSeq: () => services.log.state.seq,
    onUnsupported: (sender, apiName, apiVersion) => services.clients.noteRefusal(sender, apiName, apiVersion),
    onResponse: ({ key }, tookMs, context) => {
      services.clients.noteOpening(context, key)
      const client = UNLISTED_APIS.has(key) ? undefined : services.clients.rowOf(context)
      if (key !== Produce.key) return
      client?.noteProduceResponse(tookMs)
      record.produceLatencyMs(tookMs)
      services.traffic.produceLatencies.add(tookMs)
    }
  })
}
