/** `meridian mirror rollback`: repeats the rollback request until the source owns the topics again, or the agent refuses. */
import { Effect } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { isRollbackInProgress, type Rollback, type RollbackTopic } from "#replication/mirror/ownership/rollback.ts"
import { programLimits } from "../../limits.ts"
import { dryRunNote, linesText, listed, progressPrinter, report } from "../shared/output.ts"
import { patternsOf, type Selection, type Send, type TopicFlags, withCluster } from "./mirror.ts"
import { type Detail, refusalText, shortened } from "./text.ts"

type RollbackFlags = Selection & Detail & { readonly dryRun: boolean }

export const rollback = (flags: TopicFlags & RollbackFlags) => withCluster(flags, (send) => rollBackTopics(send, flags))

export const rollBackTopics = Effect.fnUntraced(function* (send: Send, flags: RollbackFlags) {
  const { name, dryRun } = flags
  const request = { name, topics: patternsOf(flags), isDryRun: dryRun }
  const showProgress = progressPrinter()
  let response = yield* send("rollback", request)
  while (isRollbackInProgress(response, dryRun)) {
    yield* showProgress(progressText(response))
    yield* Effect.sleep(programLimits.mirrorPromoteCheckMs)
    response = yield* send("rollback", request)
  }
  const { pending, rolledBack, refusals } = response
  const problem = refusalText("rollback", refusals, dryRun)
  const nothing =
    pending.length + rolledBack.length === 0 ? "no selected topic is promoted, so the source owns them all\n" : ""
  const end = problem === undefined ? nothing + dryRunNote(dryRun) : ""
  return yield* report({ ...response, isDryRun: dryRun }, () => rollbackText(response, flags) + end, problem)
})

const progressText = ({ pending }: Rollback): string => {
  const behind = pending.reduce((sum, topic) => sum + topic.behind, 0)
  return behind === 0
    ? "waiting for another command that holds the topics"
    : `waiting for ${plural(behind, "record")} to reach the source`
}

const rollbackText = ({ pending, rolledBack, warnings }: Rollback, detail: Detail): string => {
  const lines = [
    ...pending.map((each) => `${each.topic}: ${plural(each.behind, "record")} to wait for; ${offsetsText(each)}`),
    ...rolledBack.map((each) => `${each.topic} is a mirror topic again; ${offsetsText(each)}`)
  ]
  return linesText(shortened(lines, detail), listed("warnings", shortened(warnings, detail)))
}

const offsetsText = ({ isTranslated, why }: RollbackTopic): string =>
  isTranslated
    ? `its offsets differ at the source, so committed offsets are translated (${why})`
    : "its offsets are the same at the source"
