/** Tests the limit on committed offsets, which depends on the agents' memory, and the reported usage of all limits. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { NO_LIMITS, stateLimitsOf } from "#core/log/state/state-size.ts"
import { trackStateLimits } from "#core/log/sequencer/state-usage.ts"
import { ROLES, sessionWith, smallestMemoryOf } from "#core/model/agent-profile.ts"
import { GiB } from "#core/model/byte-units.ts"
import { LimitUsage, LimitUsages } from "#core/telemetry/limit-usage.ts"
import { withLimits } from "../../../support/limits.ts"
import { memberOf } from "../../../samples/profiles.ts"
import { idOf, NOW_MS, settle, stateWithTopic, TOPIC } from "../log-builders.ts"

const commitOf = (groupId: string, partitions: ReadonlyArray<number>) => ({
  kind: "commit-offsets",
  epoch: 0,
  groupId,
  offsets: partitions.map((partition) => ({
    topicId: TOPIC,
    partition,
    offset: 1,
    leaderEpoch: 0,
    metadata: "",
    expiresAtMs: -1
  }))
})

const offsetsMaxOf = (memoryBytes: number): number => stateLimitsOf(memoryBytes).offsets

const OLDER = memberOf(1, "east", "older")
const withGiB = (gib: number) => ({ session: sessionWith(OLDER.session, { roles: ROLES, memoryBytes: gib * GiB }) })

describe("the limit on committed offsets", () => {
  it("depends on the agent with the least memory, between the limit of older versions and the maximum", () => {
    const clusters = [[withGiB(4), withGiB(2)], [withGiB(4), OLDER], [withGiB(0.5)], [withGiB(64)]]
    const millions = clusters.map((members) => offsetsMaxOf(smallestMemoryOf(members)) / 1e6)
    assert.deepStrictEqual(millions, [2, 1, 1, 8])
  })

  it("lets groups update their existing offsets after it has fallen below the number of stored offsets", () => {
    const state = stateWithTopic()
    settle(state, [commitOf("g", [0, 1])])
    const resultsAt = (offsetsMax: number) =>
      decide(state, [commitOf("g", [0, 1]), commitOf("h", [0])], {
        nowMs: NOW_MS,
        stateLimits: { ...NO_LIMITS, offsets: offsetsMax }
      }).results.map(({ result }) => result)
    assert.deepStrictEqual(resultsAt(3), ["committed", "committed"])
    assert.deepStrictEqual(resultsAt(1), ["committed", "full"])
  })
})

it.effect("the log state reports the usage of its limits", () =>
  Effect.gen(function* () {
    yield* withLimits({
      groupOffsetsMax: 4,
      groupsMax: 10,
      segmentsRemembered: 100,
      reservedNamesMax: 5,
      securityTableBytesMax: 10
    })
    const state = stateWithTopic()
    settle(state, [commitOf("g", [0, 1]), commitOf("h", [0])])
    const member = { memberId: "m", clientId: "", clientHost: "", topicNames: [], assigned: [] }
    state.shares.apply({ kind: "share-member-changed", groupId: "s", groupEpoch: 1, memberId: "m", member })
    Object.assign(state.shares.usage, { groups: 3_000, partitions: 20_000, ranges: 120_000 })
    state.producersByOwner.add(7, 50_000)
    state.producersByOwner.add(8, 125_000)
    // These 50 segments are those of the last 10 minutes, so one minute needs 5 of the 100 ids.
    state.segments.advance(state.timeMs)
    for (let number = 0; number < logLimits.segmentsRemembered / 2; number++) {
      const effect = { segmentId: idOf("segment", number), createdAtMs: NOW_MS }
      state.segments.add(effect, { seq: 1, effectIndex: 0, entry: new Uint8Array() })
    }
    state.configs.set({ type: "broker", name: "reserved/gone" }, new Map([["name", "gone"]]))
    state.security.acls.change([["acl", ""]])
    const usages = new LimitUsages()
    yield* Effect.provideService(
      trackStateLimits(state, () => ({ topics: 10, partitions: 8, configBytes: 840, offsets: 30, producers: 350_000 })),
      LimitUsage,
      usages
    )
    usages.sample(true)
    assert.deepStrictEqual(usages.ratios(), {
      segment_rate: 0.05,
      topics: 0.1,
      partitions: 0.25,
      deleted_topics: 0,
      config_bytes: 0.1,
      config_resources: 0,
      reserved_names: 0.2,
      credentials: 0,
      acls: 0.3,
      snapshots: 0,
      abandoned_ranges: 0,
      transaction_memory: 0,
      all_producers: 0.5,
      committed_offsets: 0.1,
      group_offsets: 0.5,
      groups: 0.2,
      share_groups: 0.3,
      share_group_members: 0.001,
      share_partitions: 0.4,
      share_ranges: 0.6,
      producers: 0.5,
      transactional_ids: 0
    })
  })
)
