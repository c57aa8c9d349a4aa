/** Determines from the agents' reports and the log state which clients of a topic use which cluster [pure]. */
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type MovedProducer, type SourceGroup, type SourceProducer } from "#replication/mirror/plan/plan-document.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type ActiveGroup, type DirectProducer, type ForwardedWriter } from "../status/mirror-report.ts"

/** A group that has committed offsets for a topic in this cluster. */
export interface Reader {
  readonly group: string
  /** Whether the mirror has copied one of those offsets, and no client in this cluster has replaced it. */
  readonly isCopied: boolean
}

/** Returns the readers of each topic, by topic id. A group that reads at the source has copied offsets here. */
export const readersByTopic = (state: Pick<LogState, "groups">): ReadonlyMap<string, ReadonlyArray<Reader>> => {
  const readers = new Map<string, Array<Reader>>()
  for (const { groupId, offsets } of state.groups()) {
    const copied = new Map<string, boolean>()
    offsets.forEach((topicId, partition) => {
      if (copied.get(topicId) !== true)
        copied.set(topicId, copiedAtSeqOf(offsets.get(topicId, partition)!) !== undefined)
    })
    const group = truncate(groupId)
    for (const [topicId, isCopied] of copied) {
      if (!readers.has(topicId)) readers.set(topicId, [])
      readers.get(topicId)!.push({ group, isCopied })
    }
  }
  return readers
}

/** A group's last commit at the source is obsolete if the group has since gained members or committed offsets here. */
export const sourceGroupsOf = (
  readers: ReadonlyArray<Reader>,
  active: ReadonlyMap<string, ActiveGroup>,
  withMembers: ReadonlySet<string> | undefined
): ReadonlyArray<SourceGroup> =>
  readers.flatMap(({ group, isCopied }) => {
    const { hasMembers = false, committedAtMs } = active.get(group) ?? {}
    const hasMoved = !isCopied || withMembers?.has(group) === true
    const lastCommitAt = !hasMoved && committedAtMs !== undefined ? isoTime(committedAtMs) : null
    return hasMembers || lastCommitAt !== null ? [{ group, hasMembers, lastCommitAt }] : []
  })

/**
 * A group has moved if it has members in this cluster, or if it has replaced the offsets that the mirror had copied. A
 * promotion replaces those offsets too, so the second sign applies only before it.
 */
export const movedGroupsOf = (
  topic: TopicState,
  readers: ReadonlyArray<Reader>,
  withMembers: ReadonlySet<string>
): ReadonlyArray<string> => {
  const wasPromoted = !isMirrored(topic) || termOf(topic) > 0
  return readers.flatMap(({ group, isCopied }) => (withMembers.has(group) || !(isCopied || wasPromoted) ? [group] : []))
}

/** Merges the producers of a topic's partitions. The most recent comes first. */
export const sourceProducersOf = (producers: ReadonlyArray<DirectProducer>): ReadonlyArray<SourceProducer> =>
  latestOfEach(producers, ({ producerId }) => String(producerId)).map(({ producerId, isTransactional, lastAtMs }) => ({
    producerId,
    isTransactional,
    lastWriteAt: isoTime(lastAtMs)
  }))

/** Merges the writers that the agents report for a topic. The most recent comes first. */
export const movedProducersOf = (
  writers: ReadonlyArray<ForwardedWriter>,
  { showsPrincipals }: { readonly showsPrincipals: boolean }
): ReadonlyArray<MovedProducer> =>
  latestOfEach(writers, ({ principal, clientId }) => `${principal}\n${clientId}`).map((writer) => ({
    clientId: writer.clientId,
    ...(showsPrincipals && { principal: writer.principal }),
    lastWriteAt: isoTime(writer.lastAtMs)
  }))

const latestOfEach = <Item extends { readonly lastAtMs: number }>(
  items: ReadonlyArray<Item>,
  keyOf: (item: Item) => string
): ReadonlyArray<Item> => {
  const newestFirst = items.toSorted((left, right) => right.lastAtMs - left.lastAtMs)
  return Array.from(Map.groupBy(newestFirst, keyOf).values(), ([latest]) => latest!)
}
