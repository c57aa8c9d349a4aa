/**
 * Decides the commands that end a segment's risk [pure]. It is part of decide.ts. See format.ts.
 *
 * Invariant: an abandonment is accepted only if its list of lost offsets is still exact, and it stays exact. No later
 * entry commits an abandoned segment, or swaps in a rewrite that has read one: unsealed plans are dropped, and a sealed
 * plan that would bring listed offsets back makes the list outdated. A move can save lost offsets, so the list
 * is also outdated if the move of one of its topics has advanced since `seenSeq`. The sender checks for earlier swaps.
 */
import { type AbandonRegion, type AbandonRegionResult, type ConfirmCopies, type ConfirmCopiesResult } from "./format.ts"
import { logLimits } from "../../limits.ts"
import { outputsOf } from "../rewrites/rewrites.ts"
import { Abandoned, coversLostOffsets, itemsOfAbandonment } from "./segment-risks.ts"
import { isOutputId } from "../rewrites/format.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"

export const confirmCopies = ({ overlay, effects }: DecideContext, command: ConfirmCopies): ConfirmCopiesResult => {
  const segmentIds = command.segmentIds.filter((segmentId) => overlay.risks.end(segmentId))
  if (segmentIds.length > 0) effects.push({ kind: "copies-confirmed", segmentIds })
  return { result: "confirmed" }
}

export const abandonRegion = (
  { overlay, effects }: DecideContext,
  { abandonment, seenSeq, seenCount, localIdCount = 0 }: AbandonRegion
): AbandonRegionResult => {
  const { risks, rewrites } = overlay
  const lost = new Abandoned([abandonment])
  const idsAtRisk = abandonment.segmentIds.slice(0, abandonment.segmentIds.length - localIdCount)
  const isLocalOutput = ({ segmentId, bucketSet }: SegmentAddress): boolean =>
    isOutputId(segmentId) && bucketSet === localSetOf(abandonment.region)
  const isOutdated =
    risks.abandoned.all.length !== seenCount ||
    !idsAtRisk.every((segmentId) => risks.isAtRisk(segmentId)) ||
    abandonment.topics.some(({ topicId }) => (overlay.moves.get(topicId)?.changedSeq ?? 0) > seenSeq) ||
    [...rewrites.open, ...rewrites.swapped].some(
      (rewrite) =>
        outputsOf(rewrite).some((output) => !lost.has(output)) && coversLostOffsets(rewrite.plan, abandonment)
    ) ||
    // The region still runs, so a merge may have read a segment just before it was lost.
    (localIdCount > 0 && overlay.mayHaveAddedSince(seenSeq, isLocalOutput)) ||
    (abandonment.localThroughMs >= 0 && overlay.mayHaveAddedSince(seenSeq, (segment) => lost.has(segment)))
  if (isOutdated) return { result: "changed" }
  const items = [...risks.abandoned.all, abandonment].reduce((sum, each) => sum + itemsOfAbandonment(each), 0)
  if (items > logLimits.abandonedItemsMax) return { result: "full" }
  for (const { planId } of rewrites.open) {
    const step = { name: "dropped", planId } as const
    if (rewrites.take(step) === "due") effects.push({ kind: "rewrite-stepped", step })
  }
  risks.abandon(abandonment)
  effects.push({ kind: "region-abandoned", abandonment })
  return { result: "abandoned" }
}
