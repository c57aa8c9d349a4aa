/** The rows about configs, quotas, users, ACLs and the cluster itself [pure]. */
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { DescribeLogDirs } from "#core/protocol/api/35-describe-log-dirs.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { DescribeUserScramCredentials } from "#core/protocol/api/50-describe-user-scram-credentials.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { DescribeQuorum } from "#core/protocol/api/55-describe-quorum.ts"
import { UpdateFeatures } from "#core/protocol/api/57-update-features.ts"
import { DescribeCluster } from "#core/protocol/api/60-describe-cluster.ts"
import { UnregisterBroker } from "#core/protocol/api/64-unregister-broker.ts"
import { ListConfigResources } from "#core/protocol/api/74-list-config-resources.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { type Body, type Step, brokerName, topic } from "../differential/step.ts"
import { timeoutMs } from "../differential/written/set-up.ts"
import { LITERAL, aclOf } from "./rights.ts"
import { EXISTING, NAMES, type Row, setUp } from "./row.ts"
import { SALTED } from "./secured-broker.ts"
import { byName, topicsExist } from "./topic-rows.ts"

const given = [topicsExist]
/** A name for a user, a client or an ACL resource that no other cell uses. */
const unique = topic("unique")

const configRows = (
  kind: "Topic" | "Group" | "Cluster",
  resourceType: number,
  config: { name: string; value: string }
): Row[] => {
  const names = { Topic: NAMES.map(topic), Group: EXISTING.map(topic), Cluster: [brokerName] }[kind]
  const resources = (rest: Body, of: ReadonlyArray<unknown> = names) =>
    of.map((resourceName) => ({ resourceType, resourceName, ...rest }))
  const values = {
    body: { resources: resources({ configurationKeys: [config.name] }) },
    part: ({ results }: ResponseOf<typeof DescribeConfigs>) =>
      results.map((result) => ({ ...result, configs: result.configs.map(({ value }) => value) }))
  }
  const common = { what: `of a ${kind.toLowerCase()}`, given: kind === "Topic" ? given : [] }
  // All cells share the cluster's configs, so changes to them are only validated.
  const change = (configs: ReadonlyArray<Body>) =>
    kind === "Cluster"
      ? { body: { resources: resources({ configs }, [""]), validateOnly: true } }
      : {
          body: { resources: resources({ configs }), validateOnly: false },
          check: { api: DescribeConfigs, version: 4, ...values }
        }
  return [
    { ...common, api: DescribeConfigs, needs: [`DescribeConfigs ${kind}`], ...values },
    { ...common, api: AlterConfigs, needs: [`AlterConfigs ${kind}`], ...change([config]) },
    {
      ...common,
      api: IncrementalAlterConfigs,
      needs: [`AlterConfigs ${kind}`],
      ...change([{ ...config, configOperation: 0 }])
    }
  ]
}

const creations = [
  { ...aclOf("Read Topic", { user: "somebody", prefix: "" }), resourceName: unique, resourcePatternType: LITERAL }
]
const filter = {
  resourceTypeFilter: 1,
  resourceNameFilter: unique,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1
}
const aclExists = [setUp(CreateAcls, { creations })]
const acls: Step = { api: DescribeAcls, version: 3, body: filter }

const quota = {
  entries: [
    {
      entity: [{ entityType: "user", entityName: unique }],
      ops: [{ key: "producer_byte_rate", value: 1e6, remove: false }]
    }
  ],
  validateOnly: false
}
const quotas: Step = {
  api: DescribeClientQuotas,
  version: 1,
  body: { components: [{ entityType: "user", matchType: 0, match: unique }], strict: false }
}

const upsertions = [{ name: unique, ...SALTED["SCRAM-SHA-512"] }]
const users: Step = {
  api: DescribeUserScramCredentials,
  version: 0,
  body: { users: byName({}, ["unique", "missing"]) }
}

const partitions = ["own", "own-missing"].map((name) => ({ topic: topic(name), partitions: [0] }))
const errorCode = (answer: { readonly errorCode: number }) => ({ errorCode: answer.errorCode })

export const clusterRows: ReadonlyArray<Row> = [
  {
    api: ApiVersions,
    what: "plain",
    needs: [],
    versions: [0, 4],
    body: { clientSoftwareName: "test", clientSoftwareVersion: "1" },
    part: errorCode
  },
  {
    api: SaslHandshake,
    what: "an unknown mechanism",
    needs: [],
    versions: [1],
    body: { mechanism: "NONE" },
    part: errorCode
  },
  { api: SaslAuthenticate, what: "without a handshake", needs: [], body: { authBytes: Buffer.from("token") } },
  ...configRows("Topic", 2, { name: "retention.ms", value: "77000000" }),
  ...configRows("Group", 32, { name: "consumer.session.timeout.ms", value: "50000" }),
  ...configRows("Cluster", 4, { name: "min.insync.replicas", value: "1" }),
  {
    api: ListConfigResources,
    what: "topics",
    needs: ["DescribeConfigs Cluster"],
    given,
    body: { resourceTypes: [2] },
    part: (answer: ResponseOf<typeof ListConfigResources>, isOwn) => ({
      ...answer,
      configResources: answer.configResources.filter(({ resourceName }) => isOwn(resourceName))
    })
  },
  { api: DescribeAcls, what: "of a name", needs: ["Describe Cluster"], given: aclExists, body: filter },
  { api: CreateAcls, what: "one", needs: ["Alter Cluster"], body: { creations }, check: acls },
  {
    api: DeleteAcls,
    what: "of a name",
    needs: ["Alter Cluster"],
    given: aclExists,
    body: { filters: [filter] },
    check: acls
  },
  {
    api: DescribeClientQuotas,
    what: "of a user",
    needs: ["DescribeConfigs Cluster"],
    given: [setUp(AlterClientQuotas, quota)],
    body: quotas.body
  },
  { api: AlterClientQuotas, what: "of a user", needs: ["AlterConfigs Cluster"], body: quota, check: quotas },
  {
    api: DescribeUserScramCredentials,
    what: "users",
    needs: ["Describe Cluster"],
    given: [setUp(AlterUserScramCredentials, { upsertions, deletions: [] })],
    body: users.body
  },
  {
    api: AlterUserScramCredentials,
    what: "users",
    needs: ["Alter Cluster"],
    body: { upsertions, deletions: byName({ mechanism: 1 }, ["missing"]) },
    check: users
  },
  {
    api: DescribeCluster,
    what: "with operations",
    needs: ["Describe Cluster"],
    body: { includeClusterAuthorizedOperations: true, includeFencedBrokers: false }
  },
  {
    api: DescribeLogDirs,
    what: "topics",
    needs: ["Describe Cluster"],
    given,
    body: { topics: partitions },
    part: (answer: ResponseOf<typeof DescribeLogDirs>) => ({
      ...answer,
      results: answer.results.flatMap(({ topics }) => topics)
    })
  },
  {
    api: ElectLeaders,
    what: "preferred",
    needs: ["Alter Cluster"],
    given,
    body: { electionType: 0, topicPartitions: partitions, timeoutMs }
  },
  {
    api: AlterPartitionReassignments,
    what: "cancelling",
    needs: ["Alter Cluster"],
    given,
    body: { timeoutMs, topics: byName({ partitions: [{ partitionIndex: 0, replicas: null }] }, ["own", "own-missing"]) }
  },
  {
    api: ListPartitionReassignments,
    what: "of topics",
    needs: ["Describe Cluster"],
    given,
    body: { timeoutMs, topics: byName({ partitionIndexes: [0] }) }
  },
  {
    api: DescribeQuorum,
    what: "of the metadata",
    needs: ["Describe Cluster"],
    body: { topics: [{ topicName: "__cluster_metadata", partitions: [{ partitionIndex: 0 }] }] },
    part: errorCode
  },
  {
    api: UpdateFeatures,
    what: "to the present level",
    needs: ["Alter Cluster"],
    body: {
      timeoutMs,
      featureUpdates: [{ feature: "group.version", maxVersionLevel: 1, allowDowngrade: false }],
      validateOnly: true
    }
  },
  { api: UnregisterBroker, what: "an unknown one", needs: ["Alter Cluster"], body: { brokerId: 999_999 } }
]
