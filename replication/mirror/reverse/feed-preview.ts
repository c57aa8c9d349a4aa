/** Checks a mirror document's field `reverse` against the promoted topics and the permissions at the source. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type ClusterError } from "#core/client/cluster.ts"
import { requestPartitions } from "#core/client/admin/topics.ts"
import { type Problem } from "#core/config/problem.ts"
import { fedBackTopicsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type PlannedTopic } from "../sync/topic-sync.ts"
import { namesText } from "../mirrored-topic.ts"

export interface FeedPreview {
  readonly problems: ReadonlyArray<Problem>
  readonly warnings: ReadonlyArray<string>
}

export const previewFeed = Effect.fnUntraced(function* (
  { document: { name, reverse }, log, source }: OpenMirror,
  planned: ReadonlyArray<PlannedTopic>
): Effect.fn.Return<FeedPreview, ClusterError> {
  const fed = new Set(fedBackTopicsOf(log.state, name).map(({ topic }) => topic.name))
  if (reverse !== true) {
    const message = `must stay true while topics are fed back (${namesText([...fed].toSorted())}): \`meridian mirror end-feed ${name} --topic '*'\` gives up their way back`
    return { problems: fed.size === 0 ? [] : [{ path: "reverse", message }], warnings: [] }
  }
  const unfed = planned.filter((topic) => topic.plan.kind === "promoted" && !fed.has(topic.name))
  const covered = planned.filter((topic) => topic.plan.kind !== "refuse" && !unfed.includes(topic))
  const results = yield* Effect.forEach(chunksOf(covered, mirrorLimits.mirrorTopicsPerRequest), (some) => {
    const topics = some.map((topic) => ({ name: topic.source.name, count: topic.source.partitions + 1 }))
    return requestPartitions(source, topics, { timeoutMs: mirrorLimits.mirrorQueryMs, validateOnly: true })
  })
  const denied = results.flat().filter(({ errorCode }) => errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED)
  const warning = (topics: ReadonlyArray<{ readonly name: string }>, text: string): ReadonlyArray<string> =>
    topics.length === 0 ? [] : [`${text}: ${namesText(topics.map((topic) => topic.name))}`]
  return {
    problems: [],
    warnings: [
      ...warning(unfed, "`reverse` applies only to later promotions, so these topics have no way back"),
      ...warning(
        denied,
        "the mirror's user lacks the Alter permission, so the reverse feed cannot add partitions to these topics at the source"
      )
    ]
  }
})
