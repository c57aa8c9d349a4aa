/**
 * Declares and decides the commands that end a segment's risk [pure]. See segment-risks.ts.
 *
 * Invariant: an abandonment is accepted only if its list of lost offsets is still exact, and it stays exact. No later
 * entry commits an abandoned segment, or swaps in a rewrite that has read one: unsealed plans are dropped, and a sealed
 * plan that would bring listed offsets back makes the list outdated. A move can save lost offsets, so the list
 * is also outdated if the move of one of its topics has advanced since `seenSeq`. The sender checks for earlier swaps.
 */
import { type DecideContext, type LogFeature, type Section, type Sent, type SharedOverlay } from "../feature.ts"
import { isOutputId } from "../rewrites/format.ts"
import { outputsOf } from "../rewrites/rewrites.ts"
import { always, assertTopicId } from "#core/log/format/checks.ts"
import { list, number, record } from "#core/log/format/field.ts"
import { FEATURE_LEVELS, hasFeature } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert, isCount } from "#core/model/assert.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import {
  Abandoned,
  type Abandonment,
  abandonmentField,
  coversLostOffsets,
  itemsOfAbandonment,
  type LostRange,
  NOTHING_ABANDONED,
  type PagedRisk,
  pagedRisk,
  type PutAtRisk,
  putAtRiskField,
  RisksOverlay,
  type RisksState,
  type RisksView,
  type SegmentAtRisk,
  segmentAtRiskField,
  segmentIdsField
} from "./segment-risks.ts"
import { type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/**
 * Reports that these segments have reached a quorum. Segments that are not at risk are ignored, so the command is safe
 * to repeat. The sequencer lets it wait for an entry that other commands cause (command-queue.ts).
 */
const confirmedField = record({ segmentIds: segmentIdsField })
export type ConfirmCopies = Tagged<"confirm-copies", typeof confirmedField>

export interface AbandonRegion {
  readonly kind: "abandon-region"
  /** The seq of the log state from which the lost offsets were listed, and the number of abandonments in that state. */
  readonly seenSeq: number
  readonly seenCount: number
  /** The number of ids at the end of `segmentIds` that belong to the local set. It is absent if there are none. */
  readonly localIdCount?: number
  readonly abandonment: Abandonment
}

/**
 * `changed` means that the list of lost offsets may be outdated, or that an earlier delivery of the command has taken
 * effect. `full` means that the log state has no room for the list.
 */
export type AbandonRegionResult = Verdict<"abandoned" | "changed" | "full">

const regionAbandonedField = record({ abandonment: abandonmentField })
type RegionAbandoned = Tagged<"region-abandoned", typeof regionAbandonedField>

type RiskEffect = PutAtRisk | Tagged<"copies-confirmed", typeof confirmedField> | RegionAbandoned

const abandonRegion = (
  { overlay, emit }: DecideContext<RiskEffect>,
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
    abandonment.topics.some(({ topicId }) => (overlay.applied.moves.get(topicId)?.changedSeq ?? 0) > seenSeq) ||
    [...rewrites.open, ...rewrites.swapped].some(
      (rewrite) =>
        outputsOf(rewrite).some((output) => !lost.has(output)) && coversLostOffsets(rewrite.plan, abandonment)
    ) ||
    // The region still runs, so a merge may have read a segment just before it was lost.
    (localIdCount > 0 && mayHaveAddedSince(overlay, seenSeq, isLocalOutput)) ||
    (abandonment.localThroughMs >= 0 && mayHaveAddedSince(overlay, seenSeq, (segment) => lost.has(segment)))
  if (isOutdated) return { result: "changed" }
  const items = [...risks.abandoned.all, abandonment].reduce((sum, each) => sum + itemsOfAbandonment(each), 0)
  if (items > logLimits.abandonedItemsMax) return { result: "full" }
  for (const { planId } of rewrites.open) {
    const step = { name: "dropped", planId } as const
    if (rewrites.take(step) === "due") emit({ kind: "rewrite-stepped", step })
  }
  risks.abandon(abandonment)
  emit({ kind: "region-abandoned", abandonment })
  return { result: "abandoned" }
}

/**
 * Returns false if no matching segment has been committed after this seq, or is about to be swapped in. It visits all
 * partitions, so it is only for rare commands.
 */
const mayHaveAddedSince = (
  overlay: SharedOverlay,
  seq: number,
  isMatch: (segment: SegmentAddress) => boolean
): boolean => {
  if (overlay.indexedSeq > seq) return true
  const committed = overlay.commits.committed.values().filter((effect) => effect.kind === "segment-committed")
  if ([...committed, ...overlay.rewrites.open.flatMap(outputsOf)].some(isMatch)) return true
  if (overlay.applied.rewrites.unlisted.some((segment) => segment.seq > seq && isMatch(segment))) return true
  for (const partition of overlay.applied.storedTopics().flatMap(({ partitions }) => partitions)) {
    for (let index = partition.countThrough(seq); index < partition.runCount; index++) {
      if (isMatch(partition.run(index).segment)) return true
    }
  }
  return false
}

const assertSegmentIds = (ids: ReadonlyArray<Uuid>): void => assert(ids.every(isUuid), "segmentIds must be UUIDs")

const assertAbandonRegion = ({ abandonment, seenSeq, seenCount, localIdCount = 0 }: AbandonRegion): void => {
  const { segmentIds, abandonedAtMs, localThroughMs, topics } = abandonment
  assertSegmentIds(segmentIds)
  assert([seenSeq, seenCount, abandonedAtMs, localThroughMs + 1].every(isCount), "a number is invalid")
  assert(localIdCount <= segmentIds.length, "localIdCount must not exceed the number of segment ids")
  for (const lost of topics) {
    assertTopicId(lost)
    assert(lost.ranges.every(isValidRange), "a range of lost offsets is invalid")
  }
}

const isValidRange = ({ partition, baseOffset, nextOffset, offsetCount }: LostRange): boolean =>
  partition >>> 0 === partition &&
  [baseOffset, nextOffset, offsetCount - 1].every(isCount) &&
  offsetCount <= nextOffset - baseOffset

/** The room for an abandonment's scalar fields, and for the steps that drop the open rewrite plans. */
const ABANDONMENT_BYTES_MAX = 64 * 1024
const TOPIC_BYTES_MAX = 24
const RANGE_BYTES_MAX = 28

const AT_RISK_SECTION: Section<SegmentAtRisk, RisksState> = {
  tag: 1,
  items: list("segments at risk", 21, segmentAtRiskField),
  capture: (state) => [...state.atRisk.values()],
  restore: ({ atRisk }, segments) => {
    atRisk.clear()
    for (const segment of segments) atRisk.set(segment.segmentId, segment)
  }
}

const ABANDONED_SECTION: Section<Abandonment, RisksState> = {
  tag: 2,
  items: list("abandonments", 6, abandonmentField),
  capture: (state) => state.abandoned.all,
  restore: (state, abandonments) => void (state.abandoned = new Abandoned(abandonments))
}

const PAGED_RISKS_SECTION: Section<PagedRisk, RisksState> = {
  tag: 19,
  items: list("offsets at risk", 21, pagedRisk),
  capture: (state) => state.pagedRisks,
  restore: (state, risks) => void (state.pagedRisks = risks)
}

export const RISKS: LogFeature<{
  commands: Sent<ConfirmCopies, Verdict<"confirmed">> | Sent<AbandonRegion, AbandonRegionResult>
  effects: RiskEffect
  state: RisksState
  view: RisksView
  overlay: Pick<SharedOverlay, "risks">
}> = {
  commands: {
    "confirm-copies": {
      number: 44,
      fields: confirmedField,
      result: verdict("confirmed"),
      check: ({ segmentIds }) => assertSegmentIds(segmentIds),
      bytesMax: ({ segmentIds }) => 16 + 16 * segmentIds.length,
      isPipelined: always,
      decide: ({ overlay, emit }, command) => {
        const segmentIds = command.segmentIds.filter((segmentId) => overlay.risks.end(segmentId))
        if (segmentIds.length > 0) emit({ kind: "copies-confirmed", segmentIds })
        return { result: "confirmed" }
      }
    },
    "abandon-region": {
      number: 45,
      fields: record({
        seenSeq: number("seen seq"),
        seenCount: number("seen abandonments"),
        abandonment: abandonmentField
      }),
      extension: { number: 46, name: "localIdCount", field: number("number of local segment ids") },
      result: verdict("abandoned", "changed", "full"),
      check: assertAbandonRegion,
      bytesMax: ({ abandonment: { topics, segmentIds } }) =>
        topics.reduce(
          (bytes, { name, ranges }) =>
            bytes + TOPIC_BYTES_MAX + Buffer.byteLength(name) + RANGE_BYTES_MAX * ranges.length,
          ABANDONMENT_BYTES_MAX + 16 * segmentIds.length
        ),
      decide: abandonRegion
    }
  },
  effects: {
    "segment-at-risk": {
      number: 43,
      level: FEATURE_LEVELS.risks,
      fields: putAtRiskField,
      check: ({ commits, risks }, { segment: { segmentId } }) => {
        assert(commits.has(segmentId), `segment ${segmentId} is at risk, but is not committed`)
        risks.add(segmentId)
      },
      apply: ({ atRisk }, { segment }) => void atRisk.set(segment.segmentId, segment)
    },
    "copies-confirmed": {
      number: 44,
      level: FEATURE_LEVELS.risks,
      fields: confirmedField,
      check: ({ risks }, { segmentIds }) =>
        segmentIds.forEach((id) => assert(risks.end(id), `segment ${id} is not at risk`)),
      apply: ({ atRisk }, { segmentIds }) => segmentIds.forEach((id) => atRisk.delete(id))
    },
    "region-abandoned": {
      number: 45,
      level: FEATURE_LEVELS.risks,
      fields: regionAbandonedField,
      check: (overlay, { abandonment }) => {
        const mayBeLocal = hasFeature(overlay, "lostCopies")
        for (const id of abandonment.segmentIds)
          assert(overlay.risks.end(id) || mayBeLocal, `segment ${id} is not at risk`)
      },
      apply: (state, { abandonment }) => {
        for (const id of abandonment.segmentIds) state.atRisk.delete(id)
        state.abandoned = new Abandoned([...state.abandoned.all, abandonment])
      }
    }
  },
  createState: () => ({ atRisk: new Map(), pagedRisks: [], abandoned: NOTHING_ABANDONED }),
  createOverlay: (state) => ({ risks: new RisksOverlay(state) }),
  sections: [AT_RISK_SECTION, ABANDONED_SECTION, PAGED_RISKS_SECTION]
}
