/**
 * 3 Metadata, versions 0-13, flexible from 9.
 *
 *   request  => [topics] allow_auto_topic_creation(4+) include_cluster_authorized_operations(8-10)
 *               include_topic_authorized_operations(8+)
 *     topics => topic_id(10+) name
 *   response => throttle_time_ms(3+) [brokers] cluster_id(2+) controller_id(1+) [topics]
 *               cluster_authorized_operations(8-10) error_code(13+)
 *     brokers => node_id host port rack(1+)
 *     topics  => error_code name topic_id(10+) is_internal(1+) [partitions] topic_authorized_operations(8+)
 *       partitions => error_code partition_index leader_id leader_epoch(7+) [replica_nodes] [isr_nodes]
 *                     [offline_replicas](5+)
 *
 * To request all topics, v0 sends an empty array and v1+ sends null. A null name with an id is allowed in requests from
 * v10 on, and in responses from v12 on. The top-level error_code (v13+) is REBOOTSTRAP_REQUIRED or NONE (KIP-1102).
 */
import { api, array, bool, int16, int32, string, uuid } from "../schema.ts"

/** The value that `authorized_operations` fields have if the client did not request them. */
const OPERATIONS_UNKNOWN = -2_147_483_648

export const Metadata = api({
  key: 3,
  name: "Metadata",
  versions: "0-13",
  flexible: "9+",
  request: {
    topics: array(
      { nullable: "1+" },
      {
        topicId: uuid("10+", { ignorable: true }),
        name: string({ nullable: "10+" })
      }
    ),
    allowAutoTopicCreation: bool("4+", { default: true }),
    includeClusterAuthorizedOperations: bool("8-10"),
    includeTopicAuthorizedOperations: bool("8+")
  },
  response: {
    throttleTimeMs: int32("3+", { ignorable: true }),
    brokers: array({
      nodeId: int32(),
      host: string(),
      port: int32(),
      rack: string("1+", { nullable: true, default: null, ignorable: true })
    }),
    clusterId: string("2+", { nullable: true, default: null, ignorable: true }),
    controllerId: int32("1+", { default: -1, ignorable: true }),
    topics: array({
      errorCode: int16(),
      name: string({ nullable: "12+" }),
      topicId: uuid("10+", { ignorable: true }),
      isInternal: bool("1+", { default: false, ignorable: true }),
      partitions: array({
        errorCode: int16(),
        partitionIndex: int32(),
        leaderId: int32(),
        leaderEpoch: int32("7+", { default: -1, ignorable: true }),
        replicaNodes: array(int32()),
        isrNodes: array(int32()),
        offlineReplicas: array("5+", { ignorable: true }, int32())
      }),
      topicAuthorizedOperations: int32("8+", { default: OPERATIONS_UNKNOWN })
    }),
    clusterAuthorizedOperations: int32("8-10", { default: OPERATIONS_UNKNOWN }),
    errorCode: int16("13+", { ignorable: true })
  }
})
