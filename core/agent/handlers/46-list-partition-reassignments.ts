/** ListPartitionReassignments (key 46), v0 (KIP-455). The list is always empty, because partitions are never moved. */
import { Effect } from "effect"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

const NONE = Effect.succeed({ throttleTimeMs: 0, errorCode: errorCodes.NONE, errorMessage: null, topics: [] })

const PERMISSION = onCluster<typeof ListPartitionReassignments>("Describe", (denial, { topics }) => ({
  throttleTimeMs: 0,
  ...denial,
  topics: (topics ?? []).map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({
      partitionIndex,
      replicas: [],
      addingReplicas: [],
      removingReplicas: []
    }))
  }))
}))

export const listPartitionReassignments = defineHandler(ListPartitionReassignments, PERMISSION, () => () => NONE)
