/**
 * Records where each partition ended when a rebuild reached the end of the archive [pure].
 *
 * A share group that started in the lost rows looks like a new group afterwards. With `latest`, it had started at these
 * *floors* or above them. For some days, a group without a start offset therefore starts no higher. It skips no job,
 * and gets none from before the loss. The floors of a topic that the salvage creates are 0, and later topics have none.
 */
import { type Local, type LogFeature, type Section } from "../feature.ts"
import { smallEffect } from "#core/log/format/checks.ts"
import { flag, list, number, pair, record, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type BaseState } from "#core/log/state/base-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { assertCount } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Tagged, type Verdict } from "#core/log/format/kinds.ts"

interface FloorsState {
  shareFloors: ReadonlyMap<Uuid, ShareFloors>
}

/** Gives every topic floors. A topic keeps those of an earlier rebuild, unless they have expired at `nowMs`. */
const changeField = record({
  nowMs: number("database's time"),
  untilMs: number("expiry of the floors"),
  /** It is false if records may have been restored already. The new floors are then 0. */
  isAtEnd: flag("whether the floors are the end offsets")
})
type FloorsChange = ValueOf<typeof changeField>
export type SetShareFloors = Tagged<"set-share-floors", typeof changeField>

export const shareFloorsOf = (state: Readonly<FloorsState>, topicId: Uuid, nowMs: number): ShareFloors | undefined => {
  const floors = state.shareFloors.get(topicId)
  return floors !== undefined && nowMs < floors.untilMs ? floors : undefined
}

const apply = (state: BaseState & FloorsState, { nowMs, untilMs, isAtEnd }: FloorsChange): void => {
  state.shareFloors = new Map(
    state.storedTopics().map(({ topicId, partitions }) => {
      const fresh = { sinceMs: state.timeMs, offsets: isAtEnd ? partitions.map(lastStableOffsetOf) : [] }
      return [topicId, { ...(shareFloorsOf(state, topicId, nowMs) ?? fresh), untilMs }]
    })
  )
}

const FLOORS = record({
  /** The log's time when the floors were set. */
  sinceMs: number("time of the floors"),
  /** The database's time at which they expire. */
  untilMs: number("expiry of the floors"),
  /** A partition that is not listed has the floor 0. */
  offsets: list("floors", 1, number("floor"))
})
export type ShareFloors = ValueOf<typeof FLOORS>

const FLOORS_SECTION: Section<readonly [Uuid, ShareFloors], FloorsState> = {
  tag: 36,
  items: list("share floors", 19, pair(uuid("topic id"), FLOORS)),
  capture: ({ shareFloors }) => [...shareFloors],
  restore: (state, floors) => void (state.shareFloors = new Map(floors))
}

export const SHARE_FLOORS: LogFeature<{
  commands: Local<SetShareFloors, Verdict<"set">>
  effects: Tagged<"share-floors-set", typeof changeField>
  state: FloorsState
}> = {
  commands: {
    "set-share-floors": {
      route: "local",
      check: ({ untilMs }) => assertCount(untilMs, "untilMs"),
      bytesMax: smallEffect,
      decide: ({ emit }, command) => {
        emit({ ...command, kind: "share-floors-set" })
        return { result: "set" }
      }
    }
  },
  effects: {
    "share-floors-set": {
      number: 95,
      level: 7,
      fields: changeField,
      apply
    }
  },
  createState: () => ({ shareFloors: new Map() }),
  sections: [FLOORS_SECTION]
}
