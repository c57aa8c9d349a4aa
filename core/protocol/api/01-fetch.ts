/**
 * 1 Fetch, versions 4-18, flexible from 12.
 *
 * Consumers send replica_id -1; replica_state, replica_directory_id, high_watermark and snapshot_id are for brokers.
 */
import { api, array, int16, int32, int64, int8, records, string, struct, uuid } from "../schema.ts"
import { nodeEndpoint } from "../shared-fields.ts"

/** The double that the largest int64 rounds to. The encoder writes it as exactly the largest int64. */
const INT64_MAX = 2 ** 63

export const Fetch = api({
  key: 1,
  name: "Fetch",
  versions: "4-18",
  flexible: "12+",
  request: {
    clusterId: string("12+", { nullable: true, default: null, tag: 0, ignorable: true }),
    replicaId: int32("0-14", { default: -1 }),
    replicaState: struct(
      "15+",
      { tag: 1 },
      {
        replicaId: int32({ default: -1 }),
        replicaEpoch: int64({ default: -1 })
      }
    ),
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32({ default: 0x7fffffff, ignorable: true }),
    isolationLevel: int8({ default: 0, ignorable: true }),
    sessionId: int32("7+", { default: 0, ignorable: true }),
    sessionEpoch: int32("7+", { default: -1, ignorable: true }),
    topics: array({
      topic: string("0-12", { ignorable: true }),
      topicId: uuid("13+", { ignorable: true }),
      partitions: array({
        partition: int32(),
        currentLeaderEpoch: int32("9+", { default: -1, ignorable: true }),
        fetchOffset: int64(),
        lastFetchedEpoch: int32("12+", { default: -1 }),
        logStartOffset: int64("5+", { default: -1, ignorable: true }),
        partitionMaxBytes: int32(),
        replicaDirectoryId: uuid("17+", { tag: 0, ignorable: true }),
        highWatermark: int64("18+", { default: INT64_MAX, tag: 1, ignorable: true })
      })
    }),
    forgottenTopicsData: array("7+", {
      topic: string("7-12", { ignorable: true }),
      topicId: uuid("13+", { ignorable: true }),
      partitions: array(int32())
    }),
    rackId: string("11+", { default: "", ignorable: true })
  },
  response: {
    throttleTimeMs: int32({ ignorable: true }),
    errorCode: int16("7+", { ignorable: true }),
    sessionId: int32("7+", { default: 0 }),
    responses: array({
      topic: string("0-12", { ignorable: true }),
      topicId: uuid("13+", { ignorable: true }),
      partitions: array({
        partitionIndex: int32(),
        errorCode: int16(),
        highWatermark: int64(),
        lastStableOffset: int64({ default: -1, ignorable: true }),
        logStartOffset: int64("5+", { default: -1, ignorable: true }),
        divergingEpoch: struct(
          "12+",
          { tag: 0 },
          {
            epoch: int32({ default: -1 }),
            endOffset: int64({ default: -1 })
          }
        ),
        currentLeader: struct(
          "12+",
          { tag: 1 },
          {
            leaderId: int32({ default: -1 }),
            leaderEpoch: int32({ default: -1 })
          }
        ),
        snapshotId: struct(
          "12+",
          { tag: 2 },
          {
            endOffset: int64({ default: -1 }),
            epoch: int32({ default: -1 })
          }
        ),
        abortedTransactions: array(
          { nullable: true, ignorable: true },
          {
            producerId: int64(),
            firstOffset: int64()
          }
        ),
        preferredReadReplica: int32("11+", { default: -1 }),
        records: records({ nullable: true })
      })
    }),
    nodeEndpoints: array("16+", { tag: 0 }, nodeEndpoint)
  }
})
