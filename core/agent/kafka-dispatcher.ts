/** The Kafka APIs that an agent serves, with their handlers. */
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { advertise, type AdvertisedVersions } from "#core/protocol/registry.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { type RequestDispatcher } from "#core/server/request.ts"
import { makeDispatcher, type ServedApi } from "#core/server/dispatcher.ts"
import { type AgentServices, type Handler } from "./handler.ts"
import { withCloseWait } from "./late-requests/close-wait.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { deleteGroups } from "./handlers/42-delete-groups.ts"
import { describeGroups } from "./handlers/15-describe-groups.ts"
import { heartbeat } from "./handlers/12-heartbeat.ts"
import { joinGroup } from "./handlers/11-join-group.ts"
import { leaveGroup } from "./handlers/13-leave-group.ts"
import { listGroups } from "./handlers/16-list-groups.ts"
import { offsetCommit } from "./handlers/08-offset-commit.ts"
import { offsetDelete } from "./handlers/47-offset-delete.ts"
import { offsetFetch } from "./handlers/09-offset-fetch.ts"
import { syncGroup } from "./handlers/14-sync-group.ts"
import { consumerGroupDescribe } from "./handlers/69-consumer-group-describe.ts"
import { consumerGroupHeartbeat } from "./handlers/68-consumer-group-heartbeat.ts"
import { createPartitions } from "./handlers/37-create-partitions.ts"
import { createTopics } from "./handlers/19-create-topics.ts"
import { deleteTopics } from "./handlers/20-delete-topics.ts"
import { deleteRecords } from "./handlers/21-delete-records.ts"
import { describeLogDirs } from "./handlers/35-describe-log-dirs.ts"
import { describeTopicPartitions } from "./handlers/75-describe-topic-partitions.ts"
import { describeCluster } from "./handlers/60-describe-cluster.ts"
import { describeAcls } from "./handlers/29-describe-acls.ts"
import { createAcls } from "./handlers/30-create-acls.ts"
import { deleteAcls } from "./handlers/31-delete-acls.ts"
import { describeConfigs } from "./handlers/32-describe-configs.ts"
import { fetch } from "./handlers/01-fetch.ts"
import { findCoordinator } from "./handlers/10-find-coordinator.ts"
import { initProducerId } from "./handlers/22-init-producer-id.ts"
import { listOffsets } from "./handlers/02-list-offsets.ts"
import { metadata } from "./handlers/03-metadata.ts"
import { offsetForLeaderEpoch } from "./handlers/23-offset-for-leader-epoch.ts"
import { produce } from "./handlers/00-produce.ts"
import { alterClientQuotas } from "./handlers/49-alter-client-quotas.ts"
import { alterConfigs } from "./handlers/33-alter-configs.ts"
import { alterPartitionReassignments } from "./handlers/45-alter-partition-reassignments.ts"
import { describeClientQuotas } from "./handlers/48-describe-client-quotas.ts"
import { describeProducers } from "./handlers/61-describe-producers.ts"
import { describeUserScramCredentials } from "./handlers/50-describe-user-scram-credentials.ts"
import { describeQuorum } from "./handlers/55-describe-quorum.ts"
import { electLeaders } from "./handlers/43-elect-leaders.ts"
import { incrementalAlterConfigs } from "./handlers/44-incremental-alter-configs.ts"
import { listConfigResources } from "./handlers/74-list-config-resources.ts"
import { listPartitionReassignments } from "./handlers/46-list-partition-reassignments.ts"
import { unregisterBroker } from "./handlers/64-unregister-broker.ts"
import { updateFeatures } from "./handlers/57-update-features.ts"
import { saslHandshake } from "./handlers/17-sasl-handshake.ts"
import { saslAuthenticate } from "./handlers/36-sasl-authenticate.ts"
import { alterUserScramCredentials } from "./handlers/51-alter-user-scram-credentials.ts"
import { apiVersions } from "./handlers/18-api-versions.ts"
import { addPartitionsToTxn } from "./handlers/24-add-partitions-to-txn.ts"
import { addOffsetsToTxn } from "./handlers/25-add-offsets-to-txn.ts"
import { endTxn } from "./handlers/26-end-txn.ts"
import { writeTxnMarkers } from "./handlers/27-write-txn-markers.ts"
import { txnOffsetCommit } from "./handlers/28-txn-offset-commit.ts"
import { describeTransactions } from "./handlers/65-describe-transactions.ts"
import { listTransactions } from "./handlers/66-list-transactions.ts"
import { clusterCommand } from "./handlers/20000-cluster-command.ts"

/** The handlers in order of their API keys. An API that is missing here is neither served nor advertised. */
const HANDLERS = [
  produce,
  fetch,
  listOffsets,
  metadata,
  offsetCommit,
  offsetFetch,
  findCoordinator,
  joinGroup,
  heartbeat,
  leaveGroup,
  syncGroup,
  describeGroups,
  listGroups,
  saslHandshake,
  apiVersions(() => advertisedVersions),
  createTopics,
  deleteTopics,
  deleteRecords,
  initProducerId,
  offsetForLeaderEpoch,
  addPartitionsToTxn,
  addOffsetsToTxn,
  endTxn,
  writeTxnMarkers,
  txnOffsetCommit,
  describeAcls,
  createAcls,
  deleteAcls,
  describeConfigs,
  alterConfigs,
  describeLogDirs,
  saslAuthenticate,
  createPartitions,
  deleteGroups,
  electLeaders,
  incrementalAlterConfigs,
  alterPartitionReassignments,
  listPartitionReassignments,
  offsetDelete,
  describeClientQuotas,
  alterClientQuotas,
  describeUserScramCredentials,
  alterUserScramCredentials,
  describeQuorum,
  updateFeatures,
  describeCluster,
  describeProducers,
  unregisterBroker,
  describeTransactions,
  listTransactions,
  consumerGroupHeartbeat,
  consumerGroupDescribe,
  listConfigResources,
  describeTopicPartitions
] as const

/** These APIs are served but not advertised. */
const PRIVATE_HANDLERS = [clusterCommand] as const

export const servedApis = HANDLERS.map(({ api }) => api)

export const advertisedVersions: ReadonlyArray<AdvertisedVersions> = advertise(servedApis)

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
  const handlers = [...HANDLERS, ...PRIVATE_HANDLERS] as unknown as ReadonlyArray<Handler<Api>>
  const served = handlers.map(({ api, make }): ServedApi => {
    const handle = withCloseWait(services, api, make(services) as ServedApi["handle"])
    return {
      api,
      overlaps: api.key === Produce.key,
      holdsUntilDurable: api.key === Produce.key,
      handle: api.key === Fetch.key ? withinQuota(services, handle) : handle
    }
  })
  return makeDispatcher({
    served,
    counters,
    clock: services.clock,
    quotas: services.quotas,
    appliedSeq: () => services.log.state.seq,
    onResponse: ({ key }, tookMs) => {
      if (key !== Produce.key) return
      record.produceLatencyMs(tookMs)
      services.traffic.produceLatencies.add(tookMs)
    }
  })
}
