/** Allocates producer ids from this cluster's range (state/producer-id-ranges.ts), and expires idle producers [pure]. */
import { type Configured } from "../configs/format.ts"
import { type DecideContext, type LogFeature, type Sent } from "../feature.ts"
import { always, nothingToCheck, smallEffect } from "#core/log/format/checks.ts"
import { record } from "#core/log/format/field.ts"
import { baseOf, type Issuer, PRODUCER_IDS_RESOURCE } from "#core/log/state/producer-id-ranges.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import {
  type AllocateProducerIds,
  blockField,
  expireProducers,
  type ProducerIdBlock,
  type ProducerIdsAllocated
} from "./producers.ts"
import { resultCodec } from "#core/log/format/kinds.ts"

/** Returns the effects that move the ids to the base, and the next id after them. */
export const buildMoveToBase = ({ clusterId, nextProducerId: first }: Pick<Issuer, "clusterId" | "nextProducerId">) => {
  const base = Math.max(baseOf(clusterId), first + 1)
  const configs = [
    ["ambiguous", String(first)],
    ["base", String(base)]
  ] as const
  const effects: ReadonlyArray<Configured | ProducerIdsAllocated> = [
    { kind: "configured", resource: PRODUCER_IDS_RESOURCE, configs },
    { kind: "producer-ids-allocated", first, count: base - first }
  ]
  return { effects, configs, base }
}

/** Returns the first of `count` consecutive ids. */
export const allocateProducerIds = ({ overlay, emit }: DecideContext, count: number): number => {
  if (overlay.configsOf(PRODUCER_IDS_RESOURCE).length === 0) {
    const move = buildMoveToBase(overlay)
    overlay.configure(PRODUCER_IDS_RESOURCE, move.configs)
    overlay.nextProducerId = move.base
    move.effects.forEach(emit)
  }
  const first = overlay.nextProducerId
  overlay.nextProducerId += count
  emit({ kind: "producer-ids-allocated", first, count })
  return first
}

/**
 * The interval, in entries, at which producers are expired in all partitions, including partitions that receive no
 * records.
 */
const PRODUCER_EXPIRY_ENTRIES = 1_024

export const PRODUCERS: LogFeature<{
  commands: Sent<AllocateProducerIds, ProducerIdBlock>
  effects: ProducerIdsAllocated
}> = {
  commands: {
    "allocate-producer-ids": {
      number: 5,
      fields: record({}),
      result: resultCodec(blockField, (_command, { first, count }) =>
        count > 0 && Number.isSafeInteger(first + count) ? undefined : `${count} producer ids from ${first}`
      ),
      check: nothingToCheck,
      bytesMax: smallEffect,
      isPipelined: always,
      decide: (context) => ({
        first: allocateProducerIds(context, limits.producerIdBlock),
        count: limits.producerIdBlock
      })
    }
  },
  effects: {
    "producer-ids-allocated": {
      number: 5,
      level: 1,
      fields: blockField,
      check: (overlay, { first, count }) => {
        assert(first === overlay.nextProducerId && count > 0, "producer ids overlap or leave a gap")
        overlay.nextProducerId = first + count
      },
      apply: (state, { first, count }) => void (state.nextProducerId = first + count)
    }
  },
  afterEntry: (state) => {
    if (state.seq % PRODUCER_EXPIRY_ENTRIES === 0) expireProducers(state)
  }
}
