/**
 * Checks whether promoted topics can become mirror topics again without a loss. A mirror topic takes its partitions,
 * its configs and its log start from the source, and writes to it with the mirror's permissions. All of those may
 * have changed since the promotion.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { type PromotionRecord } from "#core/log/features/ownership/topic-ownership.ts"
import { isMirrorConfig, withOwnership } from "#core/model/mirror-config.ts"
import { LOCAL } from "#core/model/ownership.ts"
import { PLACEMENT_CONFIG, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { hasNewId, namesText } from "#replication/mirror/mirrored-topic.ts"
import { mirrorLimits } from "../limits.ts"
import { pinnedSettings } from "../document/mirror-document.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { feedStopText } from "../reverse/stop-text.ts"
import { lossyConfigs } from "../sync/carried-configs.ts"
import { followedSettings } from "../sync/topic-plan.ts"
import { unfedTopicWarnings } from "./local-topics.ts"
import { findSourceTopics, readSourceConfigs, type SourceTopic } from "../source/source-cluster.ts"
import { findUnwritableTopics } from "../source/write-permission.ts"
import { findSourceGaps, gapWarningOf } from "./deleted-at-source.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

type Configs = ReadonlyMap<string, string>
type Lines = ReadonlyArray<string>

export interface FedTopic {
  readonly topic: TopicState
  readonly promotion: PromotionRecord
}

export interface Findings {
  readonly refusals: Lines
  readonly warnings: Lines
}

export interface RollbackCheck extends Findings {
  /** Returns whether the topics' configs and the cluster's defaults are still those that were checked. */
  readonly isCurrent: () => boolean
}

export const checkRollback = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  fed: ReadonlyArray<FedTopic>
): Effect.fn.Return<RollbackCheck, Failure> {
  const { document, log } = mirror
  const found = yield* checkFedTopics(mirror, fed)
  const checkedConfigs = clientConfigsOf(log.state, fed)
  const accepted = fed.filter((_, index) => found[index]!.refusals.length === 0).map(({ topic }) => topic)
  const linesOf = (kind: keyof Findings): Lines =>
    found.flatMap((each) => each[kind].map((line) => `topic ${each.topic}: ${line}`))
  return {
    isCurrent: () => isDeepStrictEqual(clientConfigsOf(log.state, fed), checkedConfigs),
    refusals: [...stoppedFeedsOf(mirror, fed), ...linesOf("refusals")],
    warnings: [
      document.forward === true ? TRANSACTIONAL_WRITES : ALL_WRITES,
      ...(document.acls === undefined ? [] : [ACLS]),
      ...(document.quotas === undefined ? [] : [QUOTAS]),
      ...unfedTopicWarnings(log.state, document),
      ...Array.from(yield* findSourceGaps(mirror, accepted), ([topic, gaps]) => gapWarningOf(mirror, topic, gaps)),
      ...linesOf("warnings")
    ]
  }
})

const clientConfigsOf = (state: LogState, fed: ReadonlyArray<FedTopic>): ReadonlyArray<Configs> =>
  [state.configsOf(ALL_BROKERS), ...fed.map(({ topic }) => topic.configs)].map((configs) =>
    withOwnership(configs, LOCAL)
  )

/** Compares each topic with its source topic. */
export const checkFedTopics = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  fed: ReadonlyArray<FedTopic>
): Effect.fn.Return<ReadonlyArray<Findings & { readonly topic: string }>, Failure> {
  const { source, log } = mirror
  const there = yield* findSourceTopics(source, new Set(fed.map(({ promotion }) => promotion.sourceTopic)))
  const names = [...there.keys()]
  const described = yield* readSourceConfigs(source, names)
  const unwritable = yield* findUnwritableTopics(source, names)
  return fed.map((each) => {
    const { topic, promotion } = each
    const configs = described?.get(promotion.sourceTopic)
    const problem =
      sourceProblem(each, there.get(promotion.sourceTopic)) ??
      unwritable.get(promotion.sourceTopic) ??
      snapshotProblem(log.state, topic) ??
      unpinProblem(mirror, topic)
    if (problem !== undefined) return { topic: topic.name, refusals: [problem], warnings: [] }
    const known = configs === undefined || "_tag" in configs ? undefined : configs
    return { topic: topic.name, ...checkConfigs(mirror, topic, known) }
  })
})

const TRANSACTIONAL_WRITES =
  "after a rollback, transactional producers must use the source, and the writes of other producers are forwarded to it"
const ALL_WRITES =
  "after a rollback, all producers must use the source, because the mirror does not have `forward: true`"
const QUOTAS =
  "once no topic is promoted, the mirror copies the source's quotas again: if you lowered them there, raise them first"
const ACLS =
  "after a rollback, the mirror copies the source's ACLs again: if you locked clients out of the source, let them in first"

export const stoppedFeedsOf = ({ log, document }: OpenMirror, fed: ReadonlyArray<FedTopic>): Lines =>
  fed
    .flatMap(({ topic }) => topic.partitions)
    .flatMap((state) => {
      const progress = feedProgressOf(log.state, state)
      const why = progress === undefined ? "its reverse feed has ended" : feedStopText(document.name, state, progress)
      return why === undefined ? [] : [`${state.topic.name}/${state.partition}: ${why}`]
    })
    .slice(0, mirrorLimits.mirrorProblemsShown)

const sourceProblem = ({ topic, promotion }: FedTopic, source: SourceTopic | undefined): string | undefined => {
  const excluding = "leave it out with --exclude-topic"
  if (source === undefined) return `the source has deleted the topic, or hides it from the mirror's user: ${excluding}`
  if (hasNewId(promotion.sourceTopicId, source.topicId)) {
    return `the source has recreated the topic since the promotion: ${excluding}`
  }
  return source.partitions < topic.partitions.length
    ? `it has ${topic.partitions.length} partitions here and ${source.partitions} at the source: add the missing partitions there`
    : undefined
}

/** A pending snapshot holds back transactions too, so it and the rollback could wait for each other. */
const snapshotProblem = ({ snapshots }: LogState, { topicId }: TopicState): string | undefined =>
  snapshots.isPendingFor(topicId)
    ? `snapshot ${snapshots.pending!.name} is being taken: try again in a few seconds`
    : undefined

/** A mirror topic gets the document's placement, so the rollback would end a pin that differs from it. */
const unpinProblem = ({ document }: OpenMirror, { configs }: TopicState): string | undefined => {
  const region = pinnedRegionOf(configs)
  return region === undefined || pinnedRegionOf(new Map([...configs, ...pinnedSettings(document)])) === region
    ? undefined
    : `it is pinned to ${region}, but the mirror file would end that pin: remove settings.${PLACEMENT_CONFIG} from the file, or change the topic's placement first`
}

const checkConfigs = (
  { log, document }: OpenMirror,
  { configs }: TopicState,
  described: ReadonlyArray<TopicConfig> | undefined
): Findings => {
  const defaults = log.state.configsOf(ALL_BROKERS)
  const settings = followedSettings(document, described ?? [], defaults, configs)
  const atSource = new Map(described?.flatMap(({ name, value }) => (value === null ? [] : [[name, value]])))
  const inSource = described === undefined ? [] : lossyConfigs(configs, atSource, defaults)
  const inMirror = lossyConfigs(configs, settings, defaults)
  const risk = "would delete records that the topic keeps now"
  const changed = [...new Set([...configs.keys(), ...settings.keys()])].filter(
    (name) => !isMirrorConfig(name) && configs.get(name) !== settings.get(name)
  )
  const refusal =
    inSource.length > 0
      ? `the source's ${inSource.join(" and ")} ${risk}: set the same value in both clusters`
      : `the mirror's ${inMirror.join(" and ")} ${risk}: set the topic's value under \`settings\` in the mirror file`
  return {
    refusals: inSource.length + inMirror.length === 0 ? [] : [refusal],
    warnings: [
      ...(described === undefined ? [UNKNOWN_RETENTION] : []),
      ...(changed.length === 0 ? [] : [`the mirror will replace these configs: ${namesText(changed.toSorted())}`])
    ]
  }
}

const UNKNOWN_RETENTION =
  "its retention at the source is unknown, and records are deleted here when the source deletes them"

/** Shortens a list of findings about groups. A group that is left out must not appear to be safe. */
export const limitGroupLines = (lines: Lines): Lines => {
  const shown = lines.slice(0, mirrorLimits.mirrorProblemsShown)
  return shown.length === lines.length ? lines : [...shown, "more groups have problems: see the mirror's status"]
}
