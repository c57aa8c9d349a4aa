/** The routing functions of a fake `ClusterView` whose clients all see the same replicas. */
import { type ClusterView, type Routes } from "#core/ports/cluster-view.ts"

export const fixedRoutes = (
  replicasOf: Routes["replicasOf"]
): Pick<ClusterView["Service"], "routesFor" | "replicasOf"> => ({
  routesFor: () => ({ key: () => "", leaderEpochOf: () => 0, replicasOf, readerNear: () => undefined }),
  replicasOf: (_listener, topicId, partition) => replicasOf(topicId, partition)
})
