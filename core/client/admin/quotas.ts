/** Lists all client quotas of a cluster. It works with brokers since Kafka 2.6. */
import { Effect } from "effect"
import { type QuotaEntity } from "#core/config/client-quota.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { checkErrorCode, retrying } from "../leaders.ts"

export interface EntityQuotas {
  readonly entity: QuotaEntity
  readonly values: ReadonlyArray<{ readonly key: string; readonly value: number }>
}

export const describeQuotas = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<EntityQuotas>, ClusterError> => {
  const operation = DescribeClientQuotas.name
  const request = { api: DescribeClientQuotas, body: { components: [], strict: false }, items: "all" } as const
  return retrying(cluster, { operation, timeoutMs }, ({ from }) =>
    Effect.tap(cluster.request(from, request), ({ errorCode }) => checkErrorCode(errorCode, operation))
  ).pipe(
    Effect.map(({ entries }) =>
      (entries ?? []).map(({ entity, values }) => ({
        entity: new Map(entity.map(({ entityType, entityName }) => [entityType, entityName])),
        values
      }))
    )
  )
}
