/**
 * DescribeClientQuotas (key 48), v0-1 (KIP-546).
 *
 * Returns the entities that match the filter, with all their quotas. An invalid filter fails the whole request.
 */
import { Effect } from "effect"
import { matchesQuotaFilter, parseQuotaFilter, quotaEntityOf, quotasIn } from "#core/config/client-quota.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { errorCodes, refusal, type Outcome } from "#core/protocol/error-codes.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { confirmState, UNCONFIRMED } from "#core/server/topic-lookup.ts"

const refused = (outcome: Outcome) => ({ ...outcome, entries: null })

const PERMISSION = onCluster<typeof DescribeClientQuotas>("DescribeConfigs", (denial) =>
  refused({ ...denial, errorMessage: null })
)

export const describeClientQuotas = defineHandler(DescribeClientQuotas, PERMISSION, ({ log }) =>
  Effect.fnUntraced(function* ({ components, strict }) {
    const filter = parseQuotaFilter(components, strict)
    if ("kind" in filter) {
      const errorCode = filter.kind === "invalid" ? errorCodes.INVALID_REQUEST : errorCodes.UNSUPPORTED_VERSION
      return refused(refusal(errorCode, filter.text))
    }
    if ((yield* confirmState(log)) === "unconfirmed") return refused(UNCONFIRMED)
    const matching = log.state.configured("quota").filter(({ name }) => matchesQuotaFilter(filter, quotaEntityOf(name)))
    const entries = matching.map((resource) => ({
      entity: [...quotaEntityOf(resource.name)].map(([entityType, entityName]) => ({ entityType, entityName })),
      values: quotasIn(log.state.configsOf(resource))
    }))
    return { errorCode: errorCodes.NONE, errorMessage: "", entries }
  })
)
