/**
 * Valid admin requests for the fuzzed agent. Requests that would change how the agent serves all clients (configs and
 * quotas) set `validateOnly`.
 */
const TOPIC = "plain"
const PARTITIONS = [0, 1]
const CONFIG = { name: "retention.ms", value: "1000000" }
const RESOURCE = { resourceType: 2, resourceName: TOPIC }

/** A null filter matches any name. */
const NO_NAMES = { resourceNameFilter: null, principalFilter: null, hostFilter: null }
const ACL_FILTER = { ...NO_NAMES, resourceTypeFilter: 1, patternTypeFilter: 1, operation: 1, permissionType: 1 }
const ACL = { resourceType: 2, resourceName: TOPIC, principal: "User:fuzz", host: "*", operation: 3, permissionType: 3 }

const CREDENTIAL = {
  name: "user",
  mechanism: 1,
  iterations: 4_096,
  salt: Buffer.from("salt"),
  saltedPassword: Buffer.alloc(32)
}

/** Returns undefined if the API is not an admin API, or if corpus.ts builds its requests. */
export const adminRequestsOf = (key: number): ReadonlyArray<unknown> | undefined => {
  switch (key) {
    case 17:
      return [{ mechanism: "PLAIN" }]
    case 21:
      return [
        {
          topics: [{ name: TOPIC, partitions: PARTITIONS.map((partitionIndex) => ({ partitionIndex, offset: 0 })) }],
          timeoutMs: 1_000
        }
      ]
    case 29:
      return [ACL_FILTER]
    case 30:
      return [{ creations: [ACL, ACL] }]
    case 31:
      return [{ filters: [ACL_FILTER] }]
    case 33:
      return [{ resources: [{ ...RESOURCE, configs: [CONFIG] }], validateOnly: true }]
    case 35:
      return [{ topics: null }, { topics: [{ topic: TOPIC, partitions: PARTITIONS }] }]
    case 36:
      return [{ authBytes: Buffer.from("\0user\0password") }]
    case 43:
      return [
        { electionType: 0, topicPartitions: [{ topic: TOPIC, partitions: PARTITIONS }] },
        { topicPartitions: null }
      ]
    case 44:
      return [0, 1, 2].map((configOperation) => ({
        resources: [{ ...RESOURCE, configs: [{ ...CONFIG, configOperation }] }],
        validateOnly: true
      }))
    case 45:
      return [{ topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0, replicas: [1] }] }] }]
    case 46:
      return [{ topics: null }, { topics: [{ name: TOPIC, partitionIndexes: PARTITIONS }] }]
    case 48:
      return [{ components: [{ entityType: "client-id", matchType: 0, match: "fuzz" }], strict: false }]
    case 49:
      return [
        {
          entries: [
            {
              entity: [{ entityType: "client-id", entityName: "nobody" }],
              ops: [{ key: "producer_byte_rate", value: 1e9, remove: false }]
            }
          ],
          validateOnly: true
        }
      ]
    case 50:
      return [{ users: null }, { users: [{ name: "user" }] }]
    case 51:
      return [
        { deletions: [{ name: "user", mechanism: 1 }], upsertions: [] },
        { deletions: [], upsertions: [CREDENTIAL] }
      ]
    case 55:
      return [{ topics: [{ topicName: "__cluster_metadata", partitions: [{ partitionIndex: 0 }] }] }]
    case 57:
      return [{ featureUpdates: [{ feature: "metadata.version", maxVersionLevel: 1 }], validateOnly: true }]
    case 60:
      return [{ includeClusterAuthorizedOperations: false, includeFencedBrokers: false }]
    case 61:
      return [{ topics: [{ name: TOPIC, partitionIndexes: PARTITIONS }] }]
    case 64:
      return [{ brokerId: 99 }]
    case 74:
      return [{ resourceTypes: [] }, { resourceTypes: [2, 4] }]
    case 75:
      return [{ topics: [{ name: TOPIC }], responsePartitionLimit: 2, cursor: null }]
    default:
      return undefined
  }
}
