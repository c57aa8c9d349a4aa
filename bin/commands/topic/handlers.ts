/** Handles the cluster command `topic`. */
import { Effect } from "effect"
import { implement, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { didYouMean, showValue } from "#core/config/problem.ts"
import { changeItems, CommitLog } from "#core/log/commit-log.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { inlineModeOf } from "#core/log/features/inline/inline-mode.ts"
import { bucketSetOfTopic, isInline, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { sizeOfTopic } from "#replication/garbage-collection/storage-report.ts"
import { movesOf } from "#replication/rewrite/move/move-progress.ts"
import { AgentStatus } from "#reports/status/agent-status.ts"
import { buildVacancyChange, vacanciesOf } from "#core/log/features/ownership/reserved-names.ts"
import { FREE, restrictionsOf } from "#core/model/ownership.ts"
import { matchesGlob } from "#core/model/text/glob.ts"
import { programLimits } from "../../limits.ts"
import { TopicCommand } from "./requests.ts"

export const topicHandlers = Effect.gen(function* () {
  const [log, status] = [yield* CommitLog, yield* AgentStatus]
  return implement(TopicCommand, {
    describe: Effect.fnUntraced(function* ({ name }) {
      yield* Effect.mapError(log.barrier, unavailable)
      const cluster = yield* status.cluster
      const names = log.state.topics().flatMap((each) => (isInternalTopic(each.name) ? [] : each.name))
      const topic = log.state.topicByName(name)
      if (topic === undefined) return yield* invalid(`there is no topic ${showValue(name)}${didYouMean(name, names)}`)
      const { topicId, configs } = topic
      return {
        name,
        topicId,
        partitions: topic.partitions.length,
        bytes: sizeOfTopic(topic),
        placement: placementText(placementOf(configs)),
        bucketSet: bucketSetOfTopic(configs),
        isInline: isInline(configs),
        isAutoInline: inlineModeOf(log.state, configs) === "auto",
        state: stateIn(cluster, name, names),
        move: movesOf(log.state).find((move) => move.topicId === topicId) ?? null
      }
    }),
    // A reserved name stays, because its mirror's next copy needs the restrictions. A retired name stays
    // retired, because its source may still own it.
    release: Effect.fnUntraced(function* ({ pattern, isDryRun }) {
      yield* Effect.mapError(log.barrier, unavailable)
      const matched = vacanciesOf(log.state).filter(
        (each) => each.kind !== "reserved" && restrictionsOf(each).size > 0 && matchesGlob(pattern, each.name!)
      )
      const page = matched.slice(0, programLimits.namesReleasedAtOnce)
      const names = page.map((each) => ({ name: each.name!, restrictions: Object.fromEntries(restrictionsOf(each)) }))
      const commands = (isDryRun ? [] : page).map(({ kind, name }) =>
        buildVacancyChange(log.state, name!, kind === "retired" ? { kind, name: name! } : FREE)
      )
      const results = yield* Effect.mapError(changeItems(commands.map(log.submit)), unavailable)
      if (results.some(({ result }) => result !== "configured"))
        return yield* unavailable("a name has changed meanwhile: run the command again")
      return { names, matched: matched.length }
    })
  })
})

/**
 * The status lists the topics that have a problem first, so the topics that it omits after an available one are
 * available too. That holds only while the cached status counts all current `names`, which exclude internal topics.
 */
const stateIn = (
  { topics: { total, shown } }: ClusterStatus,
  name: string,
  names: ReadonlyArray<string>
): string | null => {
  const listed = shown.find((topic) => topic.name === name)
  if (listed !== undefined) return listed.state ?? null
  const isCounted = total === names.length && names.includes(name)
  return isCounted && shown.length < total && shown.at(-1)?.state === "available" ? "available" : null
}
