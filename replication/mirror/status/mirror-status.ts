/**
 * Builds the status of a mirror from the log state and the agents' reports. `meridian mirror status --json` prints it.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { isSwitching, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { abandonedCopiesOf, type AbandonedCopy, abandonedCopyText } from "../ownership/abandoned-copies.ts"
import { untrackedProducerWarnings } from "../forward/switched-producers.ts"
import { type Difference } from "../differences/difference-document.ts"
import { mirrorLimits } from "../limits.ts"
import { aclsOfMirror } from "../sync/mirror-acls.ts"
import { type ControlReport, type Lag, type MirrorReport } from "./mirror-report.ts"
import { isTransactional, placeText, sourceNameOf } from "../mirrored-topic.ts"
import { type Mirror, missedOf, sourceClusterIdOf, topicsOfMirror } from "../mirrors-in-log.ts"
import { type MissedRange, type MissedSums } from "../copy/missed-offsets.ts"
import { unconfirmedTopicsOf } from "../ownership/confirm-owner.ts"
import { type SchemaStatus } from "../plan/plan-document.ts"
import { schemaStatusOf } from "../schemas/schema-task.ts"
import { secondsLeftOf, sumOfLags } from "./partition-lag.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { buildFeedStatus, type FedTopicStatus } from "../reverse/feed-status.ts"
import {
  nameConflictLines,
  type NameConflicts,
  nameConflictsOf,
  unfedTopicWarnings
} from "../ownership/local-topics.ts"

export interface Progress {
  /** Undefined if the lag is unknown, because no agent is reading the partition or the source does not respond. */
  readonly lag: Lag | undefined
  readonly secondsLeft: number | undefined
  /**
   * The time at which the source last confirmed the end offset, or undefined if that is unknown. For several
   * partitions, it is the earliest such time.
   */
  readonly lastContactAtMs: number | undefined
}

export interface TopicStatus extends Progress {
  readonly topic: string
  readonly sourceTopic: string
  readonly isTransactional: boolean
  readonly isBeingPromoted: boolean
  readonly partitions: ReadonlyArray<
    Progress & {
      readonly partition: number
      readonly nextOffset: number
      readonly agent: string | undefined
      readonly trouble: string | undefined
    }
  >
}

export interface MirrorStatus extends ControlReport, Progress {
  readonly name: string
  readonly isPaused: boolean
  /** Undefined until the mirror has stored the id (source-identity.ts). */
  readonly sourceClusterId?: string | undefined
  /** The time of this status, by the database's clock. */
  readonly atMs: number
  readonly topics: ReadonlyArray<TopicStatus>
  readonly promoted: ReadonlyArray<string>
  readonly fedBack: ReadonlyArray<FedTopicStatus>
  /** Present if a name has, or may have, an independent topic in each cluster. */
  readonly nameConflicts?: NameConflicts | undefined
  /** Present if topics lack abandoned records that the source may still have. */
  readonly abandonedCopies?: ReadonlyArray<AbandonedCopy>
  /** Undefined until the controller has compared the clusters, and if no topic remains to be promoted. */
  readonly differences?: ReadonlyArray<Difference> | undefined
  /** The number of ACLs that the mirror has created, or undefined if it does not mirror ACLs. */
  readonly acls: number | undefined
  readonly schemas?: SchemaStatus
  /** Offsets that the source had deleted before they were copied, and those of stale writes. */
  readonly missed: {
    readonly ranges: ReadonlyArray<Omit<MissedRange, "topicId"> & { readonly topic: string }>
    readonly others: MissedSums
  }
}

/** `reports` is keyed by agent name. */
export const buildStatus = (
  { document, isPaused }: Mirror,
  { state, atMs }: { readonly state: LogState; readonly atMs: number },
  reports: ReadonlyMap<string, MirrorReport>
): MirrorStatus => {
  const { name, acls } = document
  const all = [...reports].flatMap(([agent, { partitions }]) => partitions.map((each) => ({ ...each, agent })))
  const reported = new Map(all.map((each) => [placeText(each), each]))
  const topics = topicsOfMirror(state, name).map((topic): TopicStatus => {
    const partitions = topic.partitions.map(({ partition, highWatermark }) => {
      const { lag, lastContactAtMs, agent, trouble } = reported.get(placeText({ topic: topic.name, partition })) ?? {}
      return { partition, nextOffset: highWatermark, agent, trouble, ...progressOf([{ lag, lastContactAtMs }]) }
    })
    return {
      topic: topic.name,
      sourceTopic: sourceNameOf(topic),
      isTransactional: isTransactional(topic),
      isBeingPromoted: isSwitching(topic, atMs),
      ...progressOf(partitions),
      partitions
    }
  })
  const control = [...reports.values()].find((report) => report.control !== undefined)?.control
  const nameConflicts = nameConflictsOf(state, document, control?.observed?.nameConflicts)
  const abandonedCopies = abandonedCopiesOf(state, name, control?.observed?.abandoned)
  const abandonedLines = (isListed: (copy: AbandonedCopy) => boolean): ReadonlyArray<string> =>
    abandonedCopies.filter(isListed).map((copy) => `topic ${copy.topic}: ${abandonedCopyText(document, copy)}`)
  const { ranges, others } = missedOf(state, name)
  return {
    name,
    isPaused,
    sourceClusterId: sourceClusterIdOf(state, name),
    atMs,
    ...progressOf(topics),
    topics,
    promoted: Array.from(promotedOf(state, name).values(), ({ topic }) => topic).toSorted(),
    fedBack: buildFeedStatus(state, name, reports),
    ...(nameConflicts && { nameConflicts }),
    ...(abandonedCopies.length > 0 && { abandonedCopies }),
    acls: acls === undefined ? undefined : aclsOfMirror(state, name).length,
    ...(document.schemas && { schemas: schemaStatusOf(state, { document, isPaused }, control) }),
    groups: control?.groups ?? [],
    ...(control?.fedGroups && { fedGroups: control.fedGroups }),
    lateWrites: control?.lateWrites ?? [],
    differences: topics.length === 0 ? undefined : control?.observed?.differences,
    skipped: control?.skipped ?? [],
    warnings: [
      // No command of this mirror recovers these records, so a problem could never be cleared.
      ...abandonedLines(({ fix }) => fix === "copy"),
      ...nameConflictLines({ nameConflicts }),
      ...untrackedProducerWarnings(topicsOfMirror(state, name)),
      ...unfedTopicWarnings(state, document),
      ...(control?.warnings ?? [])
    ],
    troubles: [
      ...unconfirmedTopicsOf(state, name)
        .slice(0, mirrorLimits.mirrorProblemsShown)
        .map((topic) => unconfirmedProblem(topic)!),
      ...[...reports].flatMap(([agent, { problem, forwarded }]) =>
        [problem, forwarded?.problem].flatMap((why) => (why === undefined ? [] : [`agent ${agent}: ${why}`]))
      ),
      ...(control?.troubles ?? (isPaused ? [] : ["no agent reports on topics and groups: see `meridian status`"])),
      ...abandonedLines(({ fix }) => fix !== "copy")
    ],
    missed: {
      ranges: ranges.map(({ topicId, ...range }) => ({ topic: state.topicById(topicId)!.name, ...range })),
      others
    }
  }
}

/**
 * Adds up the parts. The total lag is unknown if the lag of any part is unknown, because a partial sum would understate
 * it.
 */
const progressOf = (parts: ReadonlyArray<Omit<Progress, "secondsLeft">>): Progress => {
  const contacts = parts.flatMap((part) => part.lastContactAtMs ?? [])
  const isComplete = contacts.length > 0 && contacts.length === parts.length
  const lastContactAtMs = isComplete ? contacts.reduce((left, right) => Math.min(left, right)) : undefined
  const lags = parts.flatMap(({ lag }) => lag ?? [])
  if (lags.length < parts.length) return { lag: undefined, secondsLeft: undefined, lastContactAtMs }
  const lag = sumOfLags(lags)
  return { lag, secondsLeft: secondsLeftOf(lag), lastContactAtMs }
}
