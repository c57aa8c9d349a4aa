/**
 * `meridian mirror promote`: repeats the promotion request until the source has had no activity for the quiet period
 * and everything is copied, or until the agent refuses the promotion.
 */
import { Effect } from "effect"
import { LOST_STARTS_DAYS } from "#core/log/features/shares/limits.ts"
import { durationText, plural } from "#core/model/text/formatting.ts"
import { isInProgress, type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { namesText } from "#replication/mirror/mirrored-topic.ts"
import { type MirrorStatus } from "#replication/mirror/status/mirror-status.ts"
import { contactText, producersText } from "#replication/mirror/status/problems.ts"
import { firstOffsetsOf, type PromotedTopic } from "#replication/mirror/promotion/promoted-topics.ts"
import { changesBetween, type Snapshot } from "#replication/mirror/promotion/source-activity.ts"
import { programLimits } from "../../limits.ts"
import { dryRunNote, type Lines, linesText, listed, progressPrinter, report } from "../shared/output.ts"
import type { PromoteFlags } from "./flags.ts"
import { patternsOf, type Send, withCluster } from "./mirror.ts"
import {
  type Detail,
  differenceLines,
  forecastLines,
  groupsText,
  refusalText,
  shortened,
  TRANSACTIONAL
} from "./text.ts"
import { throughputParagraphs } from "./throughput-text.ts"

export const promote = (flags: PromoteFlags) => withCluster(flags, (send) => promoteTopics(send, flags))

export const promoteTopics = Effect.fnUntraced(function* (send: Send, flags: PromoteFlags) {
  const { name, dryRun, verbose } = flags
  const request = {
    name,
    topics: patternsOf(flags),
    isWithoutSource: flags.withoutSource,
    allowsTransactional: flags.allowTransactional,
    allowsActiveClients: flags.allowActiveClients,
    allowsAbandoned: flags.allowAbandoned,
    isDryRun: dryRun
  }
  // With `--without-source`, the mirror's last status is the only information about the source.
  const status = flags.withoutSource ? yield* send("status", { name }) : undefined
  const showProgress = progressPrinter()
  let response = yield* send("promote", { ...request, since: "now", schemasSince: "now" })
  let firstSnapshot = response.watch?.snapshot
  while (isInProgress(response, dryRun)) {
    yield* showProgress(progressText(response))
    const leftMs = response.watch?.isByAgent === true ? 0 : (response.watch?.leftMs ?? 0)
    yield* Effect.sleep(Math.max(leftMs, programLimits.mirrorPromoteCheckMs))
    const [since, schemasSince] = [response.watch?.since ?? "now", response.schemas?.seq ?? "now"] as const
    response = yield* send("promote", { ...request, since, schemasSince })
    firstSnapshot ??= response.watch?.snapshot
  }
  const detail: PromotionDetail = { verbose, status, isDryRun: dryRun, firstSnapshot }
  const text = promotionText(response, detail) || `mirror ${name} has no topics\n`
  const continues = `mirror ${name} continues to report late writes and to copy new topics that match, until you delete it\n`
  const end = dryRun || request.topics.length > 0 ? dryRunNote(dryRun) : continues
  const problem = refusalText("promotion", response.refusals, dryRun)
  // The baseline of the quiet period is of no use to a script.
  const { watch: _, schemas: _schemas, ...result } = response
  return yield* report({ ...result, isDryRun: dryRun }, () => (problem === undefined ? text + end : text), problem)
})

const progressText = ({ watch, pending, schemas }: Promotion): string => {
  if (schemas?.isWaiting === true) return "waiting for the schemas"
  if (watch !== undefined && watch.leftMs > 0) return `watching the source for ${Math.ceil(watch.leftMs / 1_000)} s`
  const behind = pending.reduce((sum, topic) => sum + (topic.behind ?? 0), 0)
  return behind === 0 ? "waiting for the last committed offsets" : `waiting for ${plural(behind, "record")}`
}

interface PromotionDetail extends Detail {
  readonly isDryRun?: boolean
  /** The mirror's status before a promotion with `--without-source`. */
  readonly status?: MirrorStatus | undefined
  /** The state of the source at the start of the quiet period. */
  readonly firstSnapshot?: Snapshot | undefined
}

const EARLIEST_START = `for up to ${LOST_STARTS_DAYS} days from now, share groups without a start offset start at the earliest offset of`

export const promotionText = (promotion: Promotion, detail: PromotionDetail = { verbose: false }): string => {
  const { pending, promoted, groups, forecasts = [], earliestStartTopics = [], warnings } = promotion
  const { status } = detail
  const short = (lines: Lines): Lines => shortened(lines, detail)
  const noteworthyFirst = pending.toSorted((left, right) => Number(isReady(left)) - Number(isReady(right)))
  return linesText(
    [
      ...short(noteworthyFirst.map((topic) => pendingText(topic, status))),
      ...short(promoted.map(promotedText)),
      ...(groups.length === 0 ? [] : [groupsText(groups)]),
      ...short(groups.flatMap(({ group, why }) => (why === undefined ? [] : [`${group}: ${why}`]))).map(
        (line) => `  ${line}`
      ),
      ...(earliestStartTopics.length === 0 ? [] : [`${EARLIEST_START} ${namesText(earliestStartTopics)}`])
    ],
    promotion.differences?.length ? differenceLines(promotion.differences, detail) : [],
    forecastLines(forecasts, detail),
    ...(detail.isDryRun === true && pending.length > 0 ? throughputParagraphs(promotion.throughput, detail) : []),
    listed("recent writers at the source", short(writerLines(promotion, detail))),
    listed("active groups at the source", short(activeGroupLines(promotion, detail))),
    listed("warnings", [
      ...(status === undefined ? [] : withoutSourceWarnings(status)),
      ...short([...warnings, ...(status?.warnings ?? [])])
    ])
  )
}

type Pending = Promotion["pending"][number]

const isReady = ({ behind, isTransactional }: Pending): boolean => behind === 0 && !isTransactional

const pendingText = ({ topic, behind, isTransactional }: Pending, status: MirrorStatus | undefined): string => {
  const note = isTransactional ? `; ${TRANSACTIONAL}` : ""
  if (status === undefined) {
    return `${topic}: ${behind === undefined ? "the lag is unknown" : `${plural(behind, "record")} to wait for`}${note}`
  }
  const known = status.topics.find((each) => each.topic === topic)
  const lag = known?.lag === undefined ? "the lag is unknown" : `the lag was ${plural(known.lag.records, "record")}`
  return `${topic}: ${lag} (${contactText(known?.lastContactAtMs, status.atMs)})${note}`
}

const promotedText = (promoted: PromotedTopic): string => {
  const offsets = firstOffsetsOf(promoted)
  const aborted = promoted.aborted.reduce((sum, count) => sum + count, 0)
  const note = aborted === 0 ? "" : `; ${plural(aborted, "open transaction")} aborted`
  return `${promoted.topic} is writable here, from ${offsets.length === 1 ? "offset" : "offsets"} ${offsets.join(", ")} on${note}`
}

const withoutSourceWarnings = ({ topics, lastContactAtMs, atMs }: MirrorStatus): Lines => {
  const lost = "records and committed offsets that are not copied yet are lost"
  return topics.length === 0 ? [] : [`the source was not checked (${contactText(lastContactAtMs, atMs)}): ${lost}`]
}

const changesOf = ({ watch }: Promotion, { firstSnapshot }: PromotionDetail) =>
  watch === undefined || firstSnapshot === undefined ? undefined : changesBetween(firstSnapshot, watch.snapshot)

/**
 * The topics that received records during the command come first. They are listed even if those records have old
 * timestamps.
 */
const writerLines = (promotion: Promotion, detail: PromotionDetail): Lines => {
  const grown = new Map(changesOf(promotion, detail)?.topics.map(({ topic, records }) => [topic, records]))
  const recent = new Map(promotion.recentWrites?.map((writes) => [writes.topic, writes]))
  const period = durationText(mirrorLimits.mirrorRecentWritesMs)
  return Array.from(new Set([...grown.keys(), ...recent.keys()]), (topic) => {
    const [records, writes] = [grown.get(topic), recent.get(topic)]
    const facts = [
      records !== undefined && `${plural(records, "record")} during this command`,
      writes !== undefined &&
        `${plural(writes.records, "record")} in the last ${period}${producersText(writes.producerIds)}`
    ]
    return `${topic}: ${facts.filter((fact) => fact !== false).join(", ")}`
  })
}

const activeGroupLines = (promotion: Promotion, detail: PromotionDetail): Lines => {
  const withMembers = new Set(promotion.watch?.snapshot.groupsWithMembers)
  const committing = (changesOf(promotion, detail)?.groups ?? []).filter((group) => !withMembers.has(group))
  return [
    ...Array.from(withMembers, (group) => `${group}: it has members`),
    ...committing.map((group) => `${group}: it has committed offsets during this command`)
  ]
}
