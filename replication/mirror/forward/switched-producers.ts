/**
 * The rules for producers that DNS or a load balancer switches between the clusters while they run [pure]. See
 * docs/internals/decisions/0027-mirrors.md.
 *
 * Such a producer is forwarded under the id that the source already knows. The source then sees one sequence, whichever
 * way each batch takes, but only the forwarding agents know that the producer has moved.
 */
import { unlessEmpty } from "#core/log/state/producer-states.ts"
import { hasUntracked, type Issuer, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type MirrorReport, type SwitchedProducer } from "../status/mirror-report.ts"
import { forwardedIdOf } from "../source/source-producer-ids.ts"
import { namesText, sourceNameOf } from "../mirrored-topic.ts"
import { hasAccepted } from "./write-rules.ts"

/**
 * Returns whether a producer's id is forwarded unchanged. That ends with its first batch in a promoted topic, because the
 * source would reject the gap in its sequences after a rollback.
 */
export const keepsId = (issuer: Issuer, { producers }: PartitionState, producerId: number): boolean => {
  if (producerId < 0) return false
  const known = unlessEmpty(producers?.get(producerId))
  return known === undefined ? producerIdKindOf(issuer, producerId) === "foreign" : known.owner === SOURCE_OWNER
}

export const untrackedProducerWarnings = (topics: ReadonlyArray<TopicState>): ReadonlyArray<string> => {
  const affected = topics.filter(({ partitions }) =>
    partitions.some(({ producers }) => hasUntracked((key) => producers?.get(key)))
  )
  if (affected.length === 0) return []
  return [
    `the source has too many producers to track, so ${namesText(affected.map(({ name }) => name))} may refuse producers that were switched while running or that started before 0.4.0: restart them in this cluster`
  ]
}

/** Returns whether the source has a batch under its producer's own id, and this cluster has accepted its retry. */
export const isRetriedHere = (
  issuer: Issuer,
  producers: PartitionState["producers"],
  batches: Buffer,
  at: number
): boolean => {
  const producerId = batchHeader.producerId(batches, at)
  const known = producers?.get(producerId)
  if (known === undefined || known.owner === SOURCE_OWNER || batchHeader.isTransactional(batches, at)) return false
  return producerIdKindOf(issuer, producerId) !== "ambiguous" && hasAccepted(known, batches, at)
}

type SwitchedId = Omit<SwitchedProducer, "partitions">

/** A producer can be switched for one broker and still write to another, so its partitions are tracked separately. */
export interface SwitchedWrite extends SwitchedId {
  readonly partition: number
  readonly sourceOffset: number
}

/** Returns what an agent reports about a forwarded batch, or undefined if its id shows that it was forwarded. */
export const switchedProducerOf = (
  issuer: Issuer,
  partition: PartitionState,
  producerId: number
): SwitchedId | undefined => {
  const sourceTopic = sourceNameOf(partition.topic)
  if (keepsId(issuer, partition, producerId)) return { sourceTopic, producerId }
  if (producerId < 0 || producerIdKindOf(issuer, producerId) !== "foreign") return undefined
  const scope = { clusterId: issuer.clusterId!, term: termOf(partition.topic) }
  return { sourceTopic, producerId: forwardedIdOf(scope, producerId) }
}

export const switchedKeyOf = ({ sourceTopic, producerId }: SwitchedId): string => `${sourceTopic}/${producerId}`

/** Returns whether an agent has forwarded this batch, or a later one of the same producer and partition. */
export type IsSwitched = (seen: SwitchedWrite) => boolean

export const findSwitched = (reports: ReadonlyMap<string, MirrorReport>): IsSwitched => {
  const all = [...reports.values()].flatMap(({ forwarded }) => forwarded?.switched ?? [])
  const byKey = Map.groupBy(all, switchedKeyOf)
  return (seen) =>
    (byKey.get(switchedKeyOf(seen)) ?? []).some(({ partitions }) =>
      partitions.some(([partition, lastOffset]) => partition === seen.partition && seen.sourceOffset <= lastOffset)
    )
}
