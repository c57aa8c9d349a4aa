/**
 * Submits commands that take effect only while a precondition holds.
 *
 * An agent decides on the basis of a log state that may be stale, and it may freeze before its command reaches the
 * sequencer. The command therefore carries digests of the configs that the decision depends on. The sequencer rejects
 * the command if any of them has changed, and the agent then evaluates the precondition again.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError, unavailable } from "./commit-log.ts"
import { configDigest, type PlainChange } from "./features/conditional/feature.ts"
import { asResent, type ResultOf } from "./format/command.ts"
import { type ConfigResource } from "./format/resource.ts"
import { logLimits } from "./limits.ts"
import { type LogState } from "./state/log-state.ts"
import { sortedConfigs } from "./state/resource-configs.ts"

/** Returns the resources whose configs prove that the precondition holds, or undefined if it does not hold. */
export type Precondition = (state: LogState) => ReadonlyArray<ConfigResource> | undefined

/**
 * Returns undefined if the precondition does not hold. The command may have taken effect even then, if an earlier
 * attempt to submit it succeeded and made the precondition false.
 */
export const submitWhile = Effect.fnUntraced(function* <C extends PlainChange>(
  log: Pick<CommitLog["Service"], "state" | "submit">,
  precondition: Precondition,
  command: C
): Effect.fn.Return<ResultOf<C> | undefined, CommitLogError> {
  for (let conflicts = 0; conflicts < logLimits.configAttemptsMax; conflicts++) {
    const conditions = precondition(log.state)?.map((resource) => {
      return { resource, digest: configDigest(sortedConfigs(log.state.configsOf(resource))) }
    })
    if (conditions === undefined) return undefined
    // An earlier delivery may have taken effect before the conflict. As after any resend, an equal change by another
    // client then counts as a success too.
    const attempt = conflicts === 0 ? command : asResent(command)
    const { inner } = yield* log.submit({ kind: "conditional", conditions, command: attempt })
    if (inner !== undefined) return inner as ResultOf<C>
  }
  return yield* unavailable("indefinite", new Error("too many concurrent changes to the same configs"))
})
