/** The routing functions of a fake `ClusterView` whose clients all see the same brokers and replicas. */
import { type Broker, type ClusterView, type Routes } from "#core/ports/cluster-view.ts"
import { type ProducerSpreading } from "#core/produce/producer-spreading.ts"

export const fixedRoutes = (
  brokers: () => ReadonlyArray<Broker>,
  replicasOf: Routes["replicasOf"]
): Pick<ClusterView["Service"], "brokers" | "routesFor" | "replicasOf"> => ({
  brokers,
  routesFor: () => ({ key: () => "", brokers, leaderEpoch: 0, replicasOf, readerNear: () => undefined }),
  replicasOf: (_listener, topicId, partition) => replicasOf(topicId, partition)
})

export const NO_SPREADING: Pick<ProducerSpreading, "brokerIdsOf" | "observe"> = {
  brokerIdsOf: () => 1,
  observe: () => "append"
}
