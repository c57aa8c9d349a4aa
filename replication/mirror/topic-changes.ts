/** Changes the configs of several topics of a mirror in one log entry. */
import { Effect } from "effect"
import { sizeProblem } from "#core/log/change-configs.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { commandBytesMax } from "#core/log/format/command-check.ts"
import { type ConfigureTopics } from "#core/log/format/command.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { areSameConfigs, sortedConfigs } from "#core/log/state/resource-configs.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { mirrorLimits } from "./limits.ts"
import { type Failure, MirrorError } from "./mirror-error.ts"

type Changes = ConfigureTopics["changes"]

/** Edits a copy of a topic's configs. It is called again after a concurrent change. */
export type TopicChange = (configs: Map<string, string>, topic: TopicState) => unknown

/** Changes the topics that exist and for which `isDue` is true. By default, a topic that was promoted is left unchanged. */
export const changeTopics = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  topics: ReadonlyArray<TopicState>,
  change: TopicChange,
  isDue: (topic: TopicState) => boolean = ({ configs }) => configs.has(MIRROR_CONFIG)
): Effect.fn.Return<void, Failure> {
  for (let conflicts = 0; conflicts < mirrorLimits.mirrorConflictsMax;) {
    const due = topics.flatMap(({ topicId }): Changes => {
      const topic = log.state.topicById(topicId)
      if (topic === undefined || !isDue(topic)) return []
      const configs = new Map(topic.configs)
      const before = sortedConfigs(configs)
      change(configs, topic)
      const after = sortedConfigs(configs)
      return areSameConfigs(before, after) ? [] : [{ topicId, before, after }]
    })
    if (due.length === 0) return
    const problem = due.map(({ after }) => sizeProblem(after)).find((each) => each !== undefined)
    if (problem !== undefined) return yield* new MirrorError({ message: problem })
    const changes = withinOneEntry(due)
    const { result } = yield* log.submit({ kind: "configure-topics", changes })
    if (result !== "configured") conflicts += 1
    else if (changes.length === due.length) return
  }
  return yield* new MirrorError({ message: "too many concurrent changes to the same topics: try again" })
})

/** Returns the changes that fit into one log entry. All of them fit, unless there are many thousands. */
const withinOneEntry = (changes: Changes): Changes => {
  let bytes = 0
  return changes.filter((change) => {
    // The command also carries the previous configs.
    const both = { ...change, after: [...change.before, ...change.after] }
    bytes += commandBytesMax({ kind: "configure-topics", changes: [both] })
    return bytes <= mirrorLimits.mirrorCommandBytesMax
  })
}
