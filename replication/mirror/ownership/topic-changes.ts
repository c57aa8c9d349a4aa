/**
 * Changes the ownership of several topics in one log entry. A change is a compare-and-set on the topic's
 * configs, so it takes effect only in the state for which it was computed. After a conflict, it is computed again.
 */
import { Effect } from "effect"
import { sizeProblem } from "#core/log/change-configs.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { commandBytesMax } from "#core/log/format/command.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { areSameConfigs, sortedConfigs } from "#core/log/state/resource-configs.ts"
import { linkOf, ownershipOf } from "#core/log/features/ownership/topic-ownership.ts"
import { withOwnership } from "#core/model/mirror-config.ts"
import { type LinkNotes, type MirrorLink, type OwnershipEvent, transition } from "#core/model/ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type ConfigureTopics } from "#core/log/features/configs/format.ts"

type Changes = ConfigureTopics["changes"]
type Log = CommitLog["Service"]
type Configs = TopicState["configs"]

/** Returns the event for a topic in its current state, or undefined to leave the topic unchanged. */
export type EventOf = (topic: TopicState) => OwnershipEvent | undefined

/** Returns the topic's configs after the event. An event that is not legal in the topic's state changes nothing. */
export const configsAfter = (topic: Pick<TopicState, "configs">, event: OwnershipEvent | undefined): Configs => {
  const next = event && transition(ownershipOf(topic), event)
  return next === undefined ? topic.configs : withOwnership(topic.configs, next)
}

/** Changes the notes of the topics that are still mirror topics. */
export const updateLinks = (
  log: Log,
  topics: ReadonlyArray<TopicState>,
  notesOf: (link: MirrorLink, topic: TopicState) => Partial<LinkNotes>
): Effect.Effect<void, Failure> =>
  changeOwnership(log, topics, (topic) => {
    const link = linkOf(topic)
    return link && { kind: "note", notes: notesOf(link, topic) }
  })

export const changeOwnership = Effect.fnUntraced(function* (
  log: Log,
  topics: ReadonlyArray<TopicState>,
  eventOf: EventOf
): Effect.fn.Return<void, Failure> {
  for (let conflicts = 0; conflicts < mirrorLimits.mirrorConflictsMax;) {
    const due = topics.flatMap(({ topicId }): Changes => {
      const topic = log.state.topicById(topicId)
      if (topic === undefined) return []
      const [before, after] = [sortedConfigs(topic.configs), sortedConfigs(configsAfter(topic, eventOf(topic)))]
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
