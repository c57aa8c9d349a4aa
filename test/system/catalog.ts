/** Lists all system tests, and the selection for CI. */
import { type BackgroundQueue } from "./background.ts"
import { benchmarkSmoke, loadVerification } from "./benchmark-smoke.ts"
import { brokerAliases } from "./clients/broker-aliases.ts"
import { compatibility, differential, generatedReplay, oldVersionsReplay } from "./clients/compatibility.ts"
import { consumerGroups } from "./clients/consumer-groups.ts"
import { hotPartition } from "./clients/hot-partition.ts"
import { messageSchema } from "./clients/message-schema.ts"
import { racks } from "./clients/racks.ts"
import { toolOutputs } from "./clients/tool-outputs.ts"
import { transactionTool } from "./clients/transaction-tool.ts"
import { compactionCases } from "./compaction/compaction-cases.ts"
import { releasedDataRewritten } from "./compaction/compaction-of-released.ts"
import { schemaTopic } from "./compaction/compaction-of-schemas.ts"
import { compactedTransactions } from "./compaction/compaction-of-transactions.ts"
import { compactedChangelog, compactionAsKafka } from "./compaction/compaction.ts"
import { changeDatabase } from "./database/change-database.ts"
import { agentWaits } from "./database/database-agents.ts"
import { cutSequencer, killedDatabase, resetConnections } from "./database/database-outage.ts"
import { readsWithoutDatabase } from "./database/database-reads.ts"
import { cockroachdbContainer, cockroachdbStore, postgresOperations, postgresStore } from "./database/database-store.ts"
import { clientsAfterLostRows } from "./database/lost-rows.ts"
import { oldBackup } from "./database/old-backup.ts"
import {
  rebuildAfterLossOfAgents,
  rebuildAfterRegionLoss,
  rebuildOfDatabaseAlone
} from "./database/rebuild-under-load.ts"
import { sqlGrammar } from "./database/sql-grammar.ts"
import { briefExactlyOnce, exactlyOnceThroughFaults } from "./exactly-once/faults.ts"
import { groupOutage } from "./failover/group-outage.ts"
import { randomKills } from "./failover/outage.ts"
import { frozenSequencer } from "./failover/takeover.ts"
import { randomTests, slowSimulations, slowTests, slowTestsOfStableCode } from "./long-tests.ts"
import { disastersPage } from "./manual/disasters-page.ts"
import { disastersRegions } from "./manual/disasters-regions.ts"
import { securityPage } from "./manual/security-page.ts"
import { tutorialPage } from "./manual/tutorial-page.ts"
import { briefMigration, migrationWithFaults } from "./migration/migration.ts"
import { shareGroupMigration } from "./migration/share-group.ts"
import { throughputForecast } from "./migration/throughput-forecast.ts"
import { mirrorsOfOld } from "./mirror/mirror-of-old.ts"
import { sourceDifferences } from "./migration/differences.ts"
import { mirrorOfKafka } from "./mirror/mirror.ts"
import { secureSource } from "./mirror/source-client.ts"
import { sourceOutage } from "./mirror/source-outage.ts"
import { prometheus } from "./monitoring/prometheus.ts"
import { statusPageStates } from "./monitoring/status-page-states.ts"
import { statusPage } from "./monitoring/status-page.ts"
import { initOnMachines } from "./init/init.ts"
import { briefOutages, nodeStart, outages } from "./outages/outages.ts"
import { composeClusters } from "./packaging/compose.ts"
import { containerFiles } from "./packaging/container-files.ts"
import { chartInKubernetes, chartValues } from "./packaging/helm-chart.ts"
import { image, imageForArm } from "./packaging/image.ts"
import { installedPackage } from "./packaging/installed-package.ts"
import { nodeVersions } from "./packaging/node-versions.ts"
import { otherNetwork } from "./packaging/other-network.ts"
import { releaseFiles } from "./packaging/release-files.ts"
import { abandonedRegion } from "./regions/abandoned-region.ts"
import { drillReport } from "./regions/drill-report.ts"
import { drill, drillOnRunningCluster } from "./regions/drill.ts"
import { nearestRegion } from "./regions/nearest-region.ts"
import { placements } from "./regions/placements.ts"
import { copiedSchemas } from "./schema-registry/copied-schemas.ts"
import { registryMigration } from "./schema-registry/migration.ts"
import { registryInRegions } from "./schema-registry/regions.ts"
import { commandConfig } from "./security/command-config.ts"
import { peerProof } from "./security/peer-proof.ts"
import { securedClients, tlsSwitchedOn } from "./security/secured-clients.ts"
import { securityMatrix, securityTools } from "./security/security-answers.ts"
import { shadowMode } from "./security/shadow-mode.ts"
import { tlsRegionLost } from "./security/tls-region-lost.ts"
import { users } from "./security/users.ts"
import { shareConsumers } from "./shares/share-consumers.ts"
import { azureStore, gcsStore } from "./storage/cloud-stores.ts"
import { fullDisk, fullServer } from "./storage/disk-full.ts"
import { garbageCollection, garbageCollectionOnPostgres } from "./storage/garbage-collection.ts"
import { s3OnS3Proxy } from "./storage/object-store.ts"
import { onExpress, onS3, onThreeClouds } from "./storage/real-stores.ts"
import { segmentInspection } from "./storage/segment-inspection.ts"
import { sparkSnapshot } from "./storage/spark-snapshot.ts"
import { type SystemTest } from "./system-test.ts"
import { openTofuExamples, terraformFolders, terraformModule, terraformRules } from "./terraform/checks.ts"
import { terraformNodeSettings } from "./terraform/node-settings.ts"
import { terraformDeployments } from "./terraform/deployment.ts"
import { rebuildsOfReleases } from "./upgrade/upgrade-and-rebuild.ts"
import { rollingUpgrade } from "./upgrade/upgrade.ts"
import { lostThreads } from "./worker-threads/lost-threads.ts"
import { zones } from "./zones/zones.ts"

/** Short tests come first, so that a fundamental failure shows early. */
export const ALL_TESTS: readonly SystemTest[] = [
  messageSchema,
  sqlGrammar,
  slowTests,
  slowTestsOfStableCode,
  agentWaits,
  readsWithoutDatabase,
  postgresStore,
  postgresOperations,
  cockroachdbStore,
  cockroachdbContainer,
  s3OnS3Proxy,
  gcsStore,
  azureStore,
  differential,
  generatedReplay,
  oldVersionsReplay,
  compatibility,
  consumerGroups,
  secureSource,
  sourceOutage,
  mirrorOfKafka,
  ...mirrorsOfOld,
  ...sourceDifferences,
  briefMigration,
  migrationWithFaults,
  shareGroupMigration,
  throughputForecast,
  abandonedRegion,
  compactionAsKafka,
  compactionCases,
  compactedTransactions,
  compactedChangelog,
  schemaTopic,
  releasedDataRewritten,
  brokerAliases,
  nodeVersions,
  installedPackage,
  releaseFiles,
  image,
  imageForArm,
  otherNetwork,
  securityPage,
  disastersPage,
  disastersRegions,
  tutorialPage,
  tlsRegionLost,
  racks,
  hotPartition,
  zones,
  garbageCollection,
  garbageCollectionOnPostgres,
  oldBackup,
  changeDatabase,
  ...rebuildsOfReleases,
  clientsAfterLostRows,
  rebuildOfDatabaseAlone,
  rebuildAfterRegionLoss,
  rebuildAfterLossOfAgents,
  shadowMode,
  prometheus,
  chartValues,
  chartInKubernetes,
  containerFiles,
  ...composeClusters,
  statusPage,
  statusPageStates,
  drillReport,
  fullDisk,
  fullServer,
  toolOutputs,
  transactionTool,
  securityMatrix,
  securityTools,
  securedClients,
  tlsSwitchedOn,
  segmentInspection,
  randomKills,
  lostThreads,
  placements,
  frozenSequencer,
  groupOutage,
  briefExactlyOnce,
  ...exactlyOnceThroughFaults,
  registryMigration,
  copiedSchemas,
  registryInRegions,
  sparkSnapshot,
  users,
  drill,
  drillOnRunningCluster,
  nearestRegion,
  shareConsumers,
  briefOutages,
  ...outages,
  initOnMachines,
  rollingUpgrade,
  peerProof,
  commandConfig,
  killedDatabase,
  cutSequencer,
  resetConnections,
  onS3,
  onThreeClouds,
  onExpress,
  terraformRules,
  terraformModule,
  terraformNodeSettings,
  terraformFolders,
  openTofuExamples,
  ...terraformDeployments,
  benchmarkSmoke,
  loadVerification,
  slowSimulations,
  randomTests
]

export const CI_QUEUES: readonly BackgroundQueue[] = [
  // These tests mostly wait, or use one core.
  {
    tests: [
      disastersPage,
      terraformRules,
      terraformModule,
      terraformNodeSettings,
      chartValues,
      containerFiles,
      messageSchema
    ],
    startsWith: postgresStore,
    niceness: 0
  },
  // `slowTests` leaves no CPU time, so the simulations start after it.
  { tests: [slowSimulations], startsWith: differential, niceness: 10 }
]

/** The tests that `--ci` runs, in the order of their results. */
export const CI_TESTS: readonly SystemTest[] = [
  slowTests,
  differential,
  briefMigration,
  rollingUpgrade,
  placements,
  briefExactlyOnce,
  lostThreads,
  postgresStore,
  cockroachdbStore,
  s3OnS3Proxy,
  prometheus,
  otherNetwork,
  statusPage,
  drillReport,
  segmentInspection,
  mirrorsOfOld[0]!,
  nodeVersions,
  nodeStart,
  briefOutages,
  ...CI_QUEUES.flatMap(({ tests }) => tests)
]
