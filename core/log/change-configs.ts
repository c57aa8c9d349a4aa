/**
 * Changes the configs of a resource in the log.
 *
 * A change is a compare-and-set on all configs of the resource. After a concurrent change the new configs are computed
 * again, so the concurrent change is never overwritten. A change takes effect on an agent as soon as that agent has
 * applied the entry.
 */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type CommitLog, type CommitLogError } from "./commit-log.ts"
import { type ResultOf } from "./format/command.ts"
import { outcomeOfCommand } from "./kafka-error.ts"
import { logLimits } from "./limits.ts"
import { sortedConfigs } from "./state/resource-configs.ts"
import { type Configure } from "./features/configs/format.ts"
import { type ConfigResource, type Configs } from "./format/resource.ts"

type ConfigMap = ReadonlyMap<string, string>

interface ConfigLog extends Pick<CommitLog["Service"], "state"> {
  readonly submit: (command: Configure) => Effect.Effect<ResultOf<Configure>, CommitLogError>
}

/**
 * `change` returns all configs of the resource after the change, or a refusal. It is called again after a concurrent
 * change. `announce` runs before each attempt, because a later attempt may change other configs than the first.
 */
export const changeConfigs = Effect.fnUntraced(function* (
  { log }: { readonly log: ConfigLog },
  resource: ConfigResource,
  change: (current: ConfigMap) => ConfigMap | Outcome,
  announce?: (before: ConfigMap, after: ConfigMap) => Effect.Effect<void>
) {
  for (let attempt = 1; attempt <= logLimits.configAttemptsMax; attempt += 1) {
    const current = log.state.configsOf(resource)
    const changed = change(current)
    if ("errorCode" in changed) return changed
    const [before, after] = [sortedConfigs(current), sortedConfigs(changed)]
    const problem = sizeProblem(after)
    if (problem !== undefined) return refusal(errorCodes.INVALID_CONFIG, problem)
    if (announce !== undefined) yield* announce(current, changed)
    const outcome = yield* Effect.match(log.submit({ kind: "configure", resource, before, after }), {
      onFailure: (error) => outcomeOfCommand(error, "the configs may or may not have been changed"),
      onSuccess: ({ result }) => OUTCOMES[result]
    })
    if (outcome !== undefined) return outcome
  }
  return CONTESTED
})

/** Checks the total size of a resource's configs, which must fit into one command. */
export const sizeProblem = (configs: Iterable<Configs[number]>): string | undefined => {
  let bytes = 0
  for (const [name, value] of configs) bytes += Buffer.byteLength(name) + Buffer.byteLength(value)
  return bytes <= limits.configBytesMax
    ? undefined
    : `the config names and values of one resource must total at most ${limits.configBytesMax} bytes`
}

const CONTESTED: Outcome = {
  errorCode: errorCodes.REQUEST_TIMED_OUT,
  errorMessage: "the same configs are being changed concurrently: nothing was changed, try again"
}

/** The outcome for each result of the command. Undefined means that the change must be retried. */
const OUTCOMES: Readonly<Record<"configured" | "changed" | "unknown" | "full", Outcome | undefined>> = {
  configured: DONE,
  changed: undefined,
  unknown: { errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION, errorMessage: "the topic was deleted meanwhile" },
  full: {
    errorCode: errorCodes.POLICY_VIOLATION,
    errorMessage: `at most ${limits.configResourcesMax} brokers, groups and quotas may have configs of their own, and the total size of all configs is limited: delete some, or give all agents more memory if meridian status shows config_bytes as full`
  }
}
