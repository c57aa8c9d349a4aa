/** The requests of `meridian topic create`. The simulation sends them too. */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { ClusterError } from "#core/client/cluster-error.ts"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { createTopic } from "#core/client/admin/topics.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { programLimits } from "../../limits.ts"

/** An existing topic is left unchanged, so this function reads the placement back and returns it. */
export const createWithPlacement = Effect.fnUntraced(function* (
  cluster: Cluster,
  { name, partitions, placement }: { readonly name: string; readonly partitions: number; readonly placement: string }
): Effect.fn.Return<string, ClusterError> {
  const timeoutMs = programLimits.topicCommandMs
  yield* createTopic(cluster, { name, partitions, configs: { [PLACEMENT_CONFIG]: placement } }, timeoutMs)
  const configs = (yield* topicConfigs(cluster, [name], timeoutMs)).get(name) ?? []
  if (configs instanceof ClusterError) return yield* configs
  return configs.find((config) => config.name === PLACEMENT_CONFIG)?.value ?? "quorum"
})
