/** Declares the commands, effects and checkpoint section of share groups [pure] (docs/internals/decisions/0021). */
import { type Coordinated, type LogFeature, type Section, type Sent } from "../feature.ts"
import { always, assertCounts, assertPartition, EFFECT_BYTES_MAX, stringBytesMax } from "#core/log/format/checks.ts"
import { list, oneOf, pair, record } from "#core/log/format/field.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { acquire, acquisitionBytesMax, settle, settlementBytesMax } from "./delivery-rules.ts"
import * as Format from "./format.ts"
import { changeMember, resetShares, startShares } from "./group-rules.ts"
import { areOrdered } from "./offset-ranges.ts"
import { type SharePartition } from "./share-partition.ts"
import { type SharesState, ShareTable } from "./share-table.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { resultCodec, type Verdict, verdict } from "#core/log/format/kinds.ts"

const { pendingField, SHARE_FIELDS } = Format

const SHARES_SECTION: Section<readonly [Format.ShareGroup, ReadonlyArray<SharePartition>], SharesState> = {
  tag: 22,
  items: list(
    "share groups",
    4,
    pair(
      Format.groupField,
      list("share partitions", 21, record<SharePartition>({ ...SHARE_FIELDS, pending: pendingField }))
    )
  ),
  capture: ({ shares }) => shares.groups().map((group) => [group, shares.partitionsOf(group.groupId)]),
  restore: ({ shares }, groups) => shares.replaceWith(groups)
}

const assertOffsets = ({ offsets }: Pick<Format.StartShares, "offsets">): void => {
  offsets.forEach(assertPartition)
  for (const { offset } of offsets) assertCount(offset, "offset")
}

const assertSettlement = (settlement: Format.Settlement): void => {
  assertPartition(settlement)
  assertCount(settlement.lockMs, "lockMs")
  assert(areOrdered(settlement.ranges), "the ranges of a settlement must be in order")
  for (const { baseOffset, nextOffset, lockId, deliveryCount } of settlement.ranges)
    assertCounts({ baseOffset, nextOffset, lockId, deliveryCount })
}

const assertAcquisition = ({
  lockId,
  lockMs,
  recordsMax,
  pendingMax,
  deliveryLimit,
  partitions
}: Format.Acquisition): void => {
  assert(lockId > 0, "a lock needs an id")
  assertCounts({ lockId, lockMs, recordsMax, pendingMax, deliveryLimit })
  partitions.forEach(assertPartition)
  for (const { readableOffset } of partitions) assertCount(readableOffset, "readableOffset")
}

const resetBytesMax = (id: string, partitionCount: number): number =>
  EFFECT_BYTES_MAX + stringBytesMax(id) + 32 * partitionCount

const apply = ({ shares }: SharesState, effect: Format.ShareEffect): void => shares.apply(effect)
const { level } = Format.SHARES_FORMAT

export const SHARES: LogFeature<{
  commands:
    | Coordinated<Format.ChangeShareMember, Verdict<Format.ShareVerdict>>
    | Sent<Format.StartShares | Format.ResetShares, Verdict<Format.ShareVerdict>>
    | Sent<Format.DeliverShares, { readonly results: ReadonlyArray<Format.SettlementResult> }>
  effects: Format.ShareEffect
  state: SharesState
  view: { readonly shares: Pick<ShareTable, "usage" | "group" | "groups" | "partition" | "partitionsOf"> }
  overlay: SharesState
}> = {
  commands: {
    "change-share-member": {
      route: "coordinated",
      deposed: { result: "deposed" },
      check: ({ epoch, member }) => assertCounts({ epoch, previousEpoch: member?.previousEpoch ?? 0 }),
      bytesMax: ({ groupId: id, memberId, member }) =>
        EFFECT_BYTES_MAX + stringBytesMax(id + memberId) + (member ? Format.memberBytesMax(member) : 0),
      isPipelined: always,
      decide: (context, command) => ({ result: changeMember(context, command) })
    },
    "start-shares": {
      number: 74,
      fields: Format.startField,
      result: verdict(...Format.SHARE_VERDICTS),
      check: assertOffsets,
      bytesMax: (command) => resetBytesMax(command.groupId, command.offsets.length),
      isPipelined: always,
      decide: (context, command) => ({ result: startShares(context, command) })
    },
    "reset-shares": {
      number: 75,
      fields: Format.resetField,
      result: verdict(...Format.SHARE_VERDICTS),
      check: (command) => {
        assertOffsets(command)
        command.removed.forEach(assertPartition)
        assertCount(command.groupEpoch, "groupEpoch")
      },
      bytesMax: (command) => resetBytesMax(command.groupId, command.offsets.length + command.removed.length),
      isPipelined: always,
      decide: (context, command) => ({ result: resetShares(context, command) })
    },
    "deliver-shares": {
      number: 76,
      fields: Format.deliverField,
      result: resultCodec(
        record({ results: list("results of settlements", 1, oneOf("result", Format.SETTLEMENT_RESULTS)) }),
        ({ settlements }, { results }) =>
          results.length === settlements.length ? undefined : "each settlement needs one result"
      ),
      check: ({ settlements, acquisitions }) => {
        settlements.forEach(assertSettlement)
        acquisitions.forEach(assertAcquisition)
      },
      bytesMax: ({ settlements, acquisitions }) =>
        sumOf(settlements, settlementBytesMax) + sumOf(acquisitions, acquisitionBytesMax),
      isPipelined: always,
      decide: (context, { settlements, acquisitions }) => {
        const results = settlements.map((settlement) => settle(context, settlement))
        for (const acquisition of acquisitions) acquire(context, acquisition)
        return { results }
      }
    }
  },
  effects: {
    "share-member-changed": {
      number: 74,
      level,
      fields: Format.memberChangedField,
      check: apply,
      apply
    },
    "shares-reset": {
      number: 75,
      level,
      fields: Format.sharesResetField,
      check: (overlay, effect) => {
        assert(
          effect.offsets.every((place) => overlay.hasPartition(place)),
          "a start offset needs a partition"
        )
        apply(overlay, effect)
      },
      apply
    },
    "share-updated": {
      number: 76,
      level,
      fields: record({
        ...SHARE_FIELDS,
        finished: list("finished ranges", 2, record(Format.RANGE_FIELDS)),
        changed: pendingField
      }),
      check: (overlay, effect) => {
        const share = overlay.shares.partition(effect)
        assert(share !== undefined && overlay.hasPartition(effect), "an update needs a share partition")
        assert(effect.endOffset >= share.endOffset, "an update must not lower the end of a share partition")
        assert(areOrdered(effect.finished) && areOrdered(effect.changed), "the ranges of an update must be in order")
        apply(overlay, effect)
      },
      apply
    }
  },
  createState: (base) => {
    const shares = new ShareTable()
    base.onPurged((topicId) => shares.dropTopic(topicId))
    return { shares }
  },
  createOverlay: ({ shares }) => ({ shares: new ShareTable(shares) }),
  sections: [SHARES_SECTION]
}
