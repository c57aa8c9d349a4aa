/** ListPartitionReassignments (key 46), v0 (KIP-455). The list is always empty, because partitions are never moved. */
import { Effect } from "effect"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { DONE } from "#core/protocol/error-codes.ts"

const NONE = Effect.succeed({ ...DONE, topics: [] })

const PERMISSION = onCluster<typeof ListPartitionReassignments>("Describe", (denial, { topics }) => ({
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
