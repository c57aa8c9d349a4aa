/**
 * DescribeClientQuotas (key 48), v0-1 (KIP-546).
 *
 * Returns the entities that match the filter, with all their quotas. An invalid filter fails the whole request.
 */
import { Effect } from "effect"
import { matchesQuotaFilter, parseQuotaFilter, quotaEntityOf } from "#core/config/client-quota.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { errorCodes, errorMessageOf } from "#core/protocol/error-codes.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { confirmState } from "#core/server/topic-lookup.ts"

const PERMISSION = onCluster<typeof DescribeClientQuotas>("DescribeConfigs", ({ errorCode }) => ({
  throttleTimeMs: 0,
  errorCode,
  errorMessage: null,
  entries: null
}))

export const describeClientQuotas = defineHandler(
  DescribeClientQuotas,
  PERMISSION,
  ({ log }) =>
    ({ components, strict }) => {
      const refused = (errorCode: number, text: string) => ({
        throttleTimeMs: 0,
        errorCode,
        errorMessage: errorMessageOf(text),
        entries: null
      })
      const filter = parseQuotaFilter(components, strict)
      if ("kind" in filter) {
        const errorCode = filter.kind === "invalid" ? errorCodes.INVALID_REQUEST : errorCodes.UNSUPPORTED_VERSION
        return Effect.succeed(refused(errorCode, filter.text))
      }
      return Effect.map(confirmState(log), (certainty) => {
        if (certainty === "unconfirmed") return refused(ERROR_UNCONFIRMED, "the metadata database is not responding")
        const entries = log.state.configured("quota").flatMap((resource) => {
          const entity = quotaEntityOf(resource.name)
          if (!matchesQuotaFilter(filter, entity)) return []
          return [
            {
              entity: [...entity].map(([entityType, entityName]) => ({ entityType, entityName })),
              values: [...log.state.configsOf(resource)].map(([key, value]) => ({ key, value: Number(value) }))
            }
          ]
        })
        return { throttleTimeMs: 0, errorCode: errorCodes.NONE, errorMessage: "", entries }
      })
    }
)
