/**
 * 3 Metadata, versions 0-13, flexible from 9.
 *
 * To request all topics, v0 sends an empty array and v1+ sends null. A null name with an id is allowed in requests from
 * v10 on, and in responses from v12 on. The top-level error_code (v13+) is REBOOTSTRAP_REQUIRED or NONE (KIP-1102).
 */
import { api, array, bool, int16, int32, string, uuid } from "../schema.ts"
import { OPERATIONS_UNKNOWN } from "../shared-fields.ts"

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
