/**
 * Decides the commands that maintain the offset maps of mirrors, and the steps of a carry-over [pure]. Several agents
 * may do the same work, and any of them may be frozen, so each command states what it expects to find.
 */
import { type CarryStep, type MarkFedOffsets, type OffsetMapCommand, type OffsetMapResults } from "./format.ts"
import { type TopicPartition } from "../../format/command.ts"
import { type StateOverlay } from "../../state/state-overlay.ts"
import { copiedAtSeqOf, copiedMarkOf } from "#core/model/copied-offset.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"

export const decideOffsetMapCommand = (
  context: DecideContext,
  command: OffsetMapCommand
): OffsetMapResults[keyof OffsetMapResults] => {
  switch (command.kind) {
    case "page-jumps":
      context.effects.push({ kind: "jumps-paged", ranges: command.ranges })
      return { result: "done" }
    case "mark-fed-offsets":
      for (const group of command.groups) markFedOffsets(context, group)
      return { result: "done" }
    case "skip-late-records":
      if (!isNextCarryStep(context.overlay, command, command.step)) return { result: "notNext" }
      takeCarryStep(context, command, command.step, 0)
      return { result: "skipped" }
  }
}

export const isNextCarryStep = (overlay: StateOverlay, place: TopicPartition, step: CarryStep): boolean =>
  overlay.hasPartition(place) && !overlay.isMirrored(place.topicId) && overlay.carriedOffset(place) === step.afterOffset

export const takeCarryStep = (
  { overlay, effects }: DecideContext,
  { topicId, partition }: TopicPartition,
  { afterOffset, fromOffset, nextOffset }: CarryStep,
  endOffset: number
): void => {
  const step = { afterOffset, fromOffset, nextOffset }
  overlay.carryTo({ topicId, partition }, step.nextOffset)
  effects.push({ kind: "late-records-carried", topicId, partition, step, endOffset })
}

/** A commit discards the offset that an open transaction has staged, so such a partition is not marked. */
const markFedOffsets = (
  { overlay, effects, databaseMs }: DecideContext,
  { groupId, offsets: fed }: MarkFedOffsets["groups"][number]
): void => {
  const isStaged = overlay.transactions.findStaged(groupId, fed)
  const expiresAtMs = copiedMarkOf(overlay.appliedSeq + 1)
  const offsets = fed.flatMap(({ topicId, partition, offset, committedAtMs }) => {
    const current = overlay.groups.get(groupId)?.offsets.get(topicId, partition)
    if (current?.offset !== offset || current.committedAtMs !== committedAtMs) return []
    if (copiedAtSeqOf(current) !== undefined || isStaged({ topicId, partition })) return []
    if (!overlay.hasPartition({ topicId, partition })) return []
    return [{ topicId, partition, offset, leaderEpoch: current.leaderEpoch, metadata: current.metadata, expiresAtMs }]
  })
  if (offsets.length === 0) return
  const effect = { kind: "offsets-committed", groupId, offsets, committedAtMs: databaseMs } as const
  overlay.groups.commit(effect)
  effects.push(effect)
}
