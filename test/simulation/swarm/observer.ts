/** Derives from the log's effects which features have really affected a topic. */
import { type LogEffect } from "#core/log/format/effect.ts"
import { piecesOf, type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { INLINE_CONFIG, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Feature } from "./registry.ts"
import type { Swarm } from "./swarm.ts"

const REWRITES = { merge: "merging", compact: "compaction", move: "move" } as const

type InTopics = ReadonlyArray<{ readonly topicId: string }>

export const makeObserver = ({ coverage, model, plan }: Swarm): ((effect: LogEffect) => void) => {
  const plans = new Map<string, RewritePlan>()
  const runsOf = new Map<string, InTopics>()
  const observe = (feature: Feature, parts: InTopics): void => {
    for (const { topicId } of parts) coverage.observe(feature, model.names.get(topicId))
  }
  return (effect) => {
    coverage.used.add(effect.kind)
    switch (effect.kind) {
      case "segment-committed": {
        const runs = effect.runs.filter(({ baseOffset }) => baseOffset >= 0)
        runsOf.set(effect.segmentId, runs)
        if (regionOfLocalSet(effect.bucketSet) !== undefined) observe("local", runs)
        if (plan.cluster.roles !== undefined) observe("pools", runs)
        return observe(
          "mirror",
          runs.filter(({ copied }) => copied !== undefined)
        )
      }
      case "segment-at-risk":
        return observe("async", runsOf.get(effect.segment.segmentId) ?? [])
      case "inline-committed":
        for (const run of effect.runs.filter(({ baseOffset }) => baseOffset >= 0)) {
          const isAskedFor = model.state.topicById(run.topicId)?.configs.get(INLINE_CONFIG) === "true"
          observe(isAskedFor ? "inline" : "auto-inline", [run])
        }
        return
      case "runs-inlined":
        return observe("transactions", effect.runs)
      case "offsets-committed":
        return observe("groups", effect.offsets)
      case "feed-advanced":
        return observe("reverse", effect.updates)
      case "partitions-created":
        return observe("add-partitions", [effect])
      case "topic-restored":
        return observe("undelete", [effect])
      case "topic-created": {
        const isAgain = model.requested.deletedTopicIds
          .values()
          .some((id) => id !== effect.topicId && model.names.get(id) === effect.name)
        return observe("recreated-topic", isAgain ? [effect] : [])
      }
      case "rewrite-stepped": {
        const { step } = effect
        if (step.name === "planned") plans.set(step.planId, step.plan)
        const swapped = step.name === "swapped" ? plans.get(step.planId) : undefined
        return swapped && observe(REWRITES[swapped.kind], piecesOf(swapped))
      }
      default:
    }
  }
}
