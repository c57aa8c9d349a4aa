/**
 * DescribeClientQuotas (key 48), v0-1 (KIP-546).
 *
 * Returns the entities that match the filter, with all their quotas. An invalid filter fails the whole request.
 */
import { Effect } from "effect"
import { matchesQuotaFilter, parseQuotaFilter, quotaEntityOf, quotasIn } from "#core/config/client-quota.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { confirmState } from "#core/server/topic-lookup.ts"

const PERMISSION = onCluster<typeof DescribeClientQuotas>("DescribeConfigs", ({ errorCode }) => ({
  errorCode,
  errorMessage: null,
  entries: null
}))

const refused = (errorCode: number, text: string) => ({ ...refusal(errorCode, text), entries: null })

export const describeClientQuotas = defineHandler(DescribeClientQuotas, PERMISSION, ({ log }) =>
  Effect.fnUntraced(function* ({ components, strict }) {
    const filter = parseQuotaFilter(components, strict)
    if ("kind" in filter) {
      return refused(
        filter.kind === "invalid" ? errorCodes.INVALID_REQUEST : errorCodes.UNSUPPORTED_VERSION,
        filter.text
      )
    }
    if ((yield* confirmState(log)) === "unconfirmed")
      return refused(ERROR_UNCONFIRMED, "the metadata database is not responding")
    const matching = log.state.configured("quota").filter(({ name }) => matchesQuotaFilter(filter, quotaEntityOf(name)))
    const entries = matching.map((resource) => ({
      entity: [...quotaEntityOf(resource.name)].map(([entityType, entityName]) => ({ entityType, entityName })),
      values: quotasIn(log.state.configsOf(resource))
    }))
    return { errorCode: errorCodes.NONE, errorMessage: "", entries }
  })
)
