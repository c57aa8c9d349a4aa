/**
 * Goal: every agent's log state has what the current coordinator has committed, within the limits on groups.
 * Method: commands are decided and applied one by one. Random histories are compared with a simple model.
 */
import { assert, describe, it } from "vitest"
import { type Command, type CommandResult, type GroupCommand } from "#core/log/format/command.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import {
  createTopicOf,
  applyEffects,
  stateWithTopic,
  idOf,
  NOW_MS,
  randomOf,
  settle,
  TOPIC
} from "../../log-builders.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"

const offsetOf = (partition: number, offset: number, options: Partial<OffsetToCommit> = {}): OffsetToCommit => ({
  topicId: TOPIC,
  partition,
  offset,
  leaderEpoch: 0,
  metadata: "",
  expiresAtMs: -1,
  ...options
})

const commitOf = (groupId: string, offsets: ReadonlyArray<OffsetToCommit>, epoch = 0): Command => ({
  kind: "commit-offsets",
  epoch,
  groupId,
  offsets
})

const changeOf = (groupId: string, records: Readonly<Record<string, Uint8Array | undefined>>, epoch = 0): Command => ({
  kind: "change-group",
  epoch,
  groupId,
  records: Object.entries(records),
  ends: false
})

const END = { kind: "change-group", epoch: 0, groupId: "g", records: [], ends: true } as const

const holderOf = (name: string) => ({ name, session: idOf("cluster", 9), region: "east" })

/** All that is readable of the groups, in one order. */
const seen = (state: MutableLogState): unknown =>
  [...state.groups()]
    .map(({ groupId, records, changedAtMs, offsets }) => ({
      groupId,
      records: [...records].sort(([a], [b]) => (a < b ? -1 : 1)),
      changedAtMs,
      offsets: [...offsets]
    }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1))

describe("refusals", () => {
  it("changes nothing for a coordinator of another epoch", () => {
    const state = stateWithTopic()
    settle(state, [commitOf("g", [offsetOf(0, 5)]), changeOf("g", { classic: Uint8Array.of(1) })])
    const before = seen(state)
    stateBegin(state)
    const late: ReadonlyArray<GroupCommand> = [
      { kind: "commit-offsets", epoch: 0, groupId: "g", offsets: [offsetOf(0, 6)] },
      { kind: "remove-offsets", epoch: 0, groupId: "g", offsets: [offsetOf(0, 0)], committedByMs: NOW_MS },
      END,
      { ...END, epoch: 2 }
    ]
    assert.deepEqual(settle(state, late), [
      { result: "deposed", unknown: [] },
      { result: "deposed" },
      { result: "deposed" },
      { result: "deposed" }
    ])
    assert.deepEqual(seen(state), before)
    assert.deepEqual(settle(state, [{ ...END, epoch: 1 }]), [{ result: "changed" }])
    assert.deepEqual(seen(state), [])
  })

  it("reports the offsets of unknown partitions, even if the same entry deleted them, and writes the others", () => {
    const state = stateWithTopic()
    const offsets = [
      offsetOf(2, 1),
      offsetOf(1, 2),
      offsetOf(0, 3, { topicId: idOf("topic", 2) }),
      offsetOf(0, 4, { topicId: idOf("topic", 3) })
    ]
    const results = settle(state, [
      commitOf("g", offsets),
      createTopicOf("payments", 2),
      { kind: "create-partitions", topicId: TOPIC, partitions: 3, mayBeDone: false },
      commitOf("g", offsets),
      { kind: "delete-topic", topicId: TOPIC, mayBeDone: false },
      commitOf("h", offsets)
    ])
    assert.deepEqual(
      results.filter((answer) => "unknown" in answer),
      [
        { result: "committed", unknown: [0, 2, 3] },
        { result: "committed", unknown: [3] },
        { result: "committed", unknown: [0, 1, 3] }
      ]
    )
    assert.deepEqual(
      [...state.groups()].map((group) => [group.groupId, [...group.offsets].map(({ offset }) => offset)]),
      [
        ["g", [3]],
        ["h", [3]]
      ]
    )
  })

  it("creates no group if all its offsets are for unknown topics", () => {
    const state = stateWithTopic()
    assert.deepEqual(settle(state, [commitOf("g", [offsetOf(9, 1)])]), [{ result: "committed", unknown: [0] }])
    assert.isUndefined(state.group("g"))
  })

  it("limits the size of a group's records, and lets them shrink at the limit", () => {
    const state = stateWithTopic()
    const half = new Uint8Array(limits.groupRecordsBytesMax / 2 - 150)
    const result = (records: Record<string, Uint8Array | undefined>) => settle(state, [changeOf("g", records)])[0]
    assert.deepEqual(result({ a: half, b: half }), { result: "changed" })
    assert.deepEqual(result({ c: new Uint8Array(200) }), { result: "full" })
    assert.deepEqual(result({ b: undefined, c: new Uint8Array(200) }), { result: "changed" })
    assert.deepEqual([...state.group("g")!.records.keys()], ["a", "c"])
  })
})

describe("groups in the log state", () => {
  it("hold the last commit of each offset, with its metadata and the log's time", () => {
    const state = stateWithTopic()
    settle(state, [commitOf("g", [offsetOf(1, 7, { metadata: "x", expiresAtMs: 9 }), offsetOf(0, 5)])], NOW_MS + 1)
    settle(state, [commitOf("g", [offsetOf(1, 6, { leaderEpoch: 3 })])], NOW_MS + 2)
    settle(state, [commitOf("g", [offsetOf(0, 8, { metadata: "y" })])], NOW_MS - 50_000)
    const { offsets, changedAtMs } = state.group("g")!
    const rest = { metadata: "", expiresAtMs: -1, leaderEpoch: 0 }
    assert.deepEqual(
      [...offsets],
      [
        { topicId: TOPIC, partition: 0, ...rest, offset: 8, metadata: "y", committedAtMs: NOW_MS + 2 },
        { topicId: TOPIC, partition: 1, ...rest, offset: 6, leaderEpoch: 3, committedAtMs: NOW_MS + 2 }
      ]
    )
    assert.deepEqual(offsets.get(TOPIC, 1), { ...rest, offset: 6, leaderEpoch: 3, committedAtMs: NOW_MS + 2 })
    assert.isUndefined(offsets.get(TOPIC, 2))
    assert.isUndefined(offsets.get(idOf("topic", 9), 0))
    assert.deepEqual([offsets.size, changedAtMs, state.timeMs], [2, -1, NOW_MS + 2])
  })

  it("lose only offsets that were committed by the given time", () => {
    const state = stateWithTopic()
    settle(state, [commitOf("g", [offsetOf(0, 1), offsetOf(1, 1)])], NOW_MS)
    const remove: Command = {
      kind: "remove-offsets",
      epoch: 0,
      groupId: "g",
      offsets: [offsetOf(0, 0), offsetOf(1, 0), offsetOf(9, 0)],
      committedByMs: NOW_MS
    }
    assert.deepEqual(settle(state, [commitOf("g", [offsetOf(1, 2)]), remove], NOW_MS + 1)[1], { result: "removed" })
    assert.deepEqual(
      [...state.group("g")!.offsets].map(({ partition, offset }) => [partition, offset]),
      [[1, 2]]
    )
    settle(state, [{ ...remove, committedByMs: NOW_MS + 1 }, remove])
    assert.isUndefined(state.group("g"), "a group without anything is none")
  })

  it("lose their records and offsets when they are deleted, and can be recreated in the same entry", () => {
    const state = stateWithTopic()
    settle(state, [commitOf("g", [offsetOf(0, 1)]), changeOf("g", { classic: Uint8Array.of(1) })])
    settle(state, [END, changeOf("g", { group: Uint8Array.of(2) }), END, commitOf("g", [offsetOf(1, 9)])])
    assert.deepEqual(seen(state), [
      {
        groupId: "g",
        records: [],
        changedAtMs: -1,
        offsets: [{ ...offsetOf(1, 9), committedAtMs: NOW_MS }]
      }
    ])
  })

  it("are the same whether their commands came in one entry or in many, and match a simple model", () => {
    for (let seed = 1; seed <= 40; seed += 1) {
      const random = randomOf(seed)
      const whole = (below: number): number => Math.floor(random() * below)
      const commands = Array.from({ length: 60 }, () => randomCommand(whole))
      const [many, few] = [stateWithTopic(), stateWithTopic()]
      for (const state of [many, few]) settle(state, [createTopicOf("payments", 2)])
      const model = new Map<string, number>()
      const results = commands.map((command) => {
        const [answer] = settle(many, [command])
        if ("result" in answer! && answer.result !== "deposed") applyTo(model, command)
        return answer
      })
      const inFew: Array<unknown> = []
      for (let at = 0; at < commands.length;) {
        const count = 1 + whole(20)
        inFew.push(...settle(few, commands.slice(at, at + count)))
        at += count
      }
      assert.deepEqual(inFew, results, `seed ${seed}`)
      assert.deepEqual(seen(few), seen(many), `seed ${seed}`)
      assert.deepEqual(modelOf(many), [...model].sort(byKey), `seed ${seed}`)
      const totals = ({ groupLogs }: MutableLogState) => [groupLogs.count, groupLogs.offsetCount, groupLogs.bytes]
      assert.deepEqual(totals(few), totals(many), `seed ${seed}`)
      for (const { groupId } of many.groups()) settle(many, [{ ...END, groupId }])
      assert.deepEqual(totals(many), [0, 0, 0], `seed ${seed}`)
    }
  })
})

describe("configs", () => {
  const TOPIC_CONFIGS = { type: "topic", name: TOPIC } as const
  const configure = (
    resource: { readonly type: "topic" | "broker" | "group" | "quota"; readonly name: string },
    before: ReadonlyArray<readonly [string, string]>,
    after: ReadonlyArray<readonly [string, string]>
  ): Command => ({ kind: "configure", resource, before, after })

  it("are set only if they match the sender's copy, and a repeated command changes nothing", () => {
    const state = stateWithTopic()
    const first = configure(TOPIC_CONFIGS, [["cleanup.policy", "delete"]], [["retention.ms", "1"]])
    const second = configure(TOPIC_CONFIGS, [["cleanup.policy", "delete"]], [["retention.ms", "2"]])
    assert.deepEqual(settle(state, [first, second, first]), [
      { result: "configured" },
      { result: "changed" },
      { result: "configured" }
    ])
    assert.deepEqual([...state.topicById(TOPIC)!.configs], [["retention.ms", "1"]])
    assert.deepEqual(settle(state, [second, first]), [{ result: "changed" }, { result: "configured" }])
  })

  it("are compared by key, however a topic was created", () => {
    const state = stateWithTopic()
    const configs = [
      ["b", "1"],
      ["a", "2"]
    ] as const
    const sorted = [configs[1], configs[0]]
    const topic = { type: "topic", name: idOf("topic", 2) } as const
    const results = settle(state, [{ ...createTopicOf("t", 2), configs }, configure(topic, sorted, [["a", "3"]])])
    assert.deepEqual(results[1], { result: "configured" })
    assert.deepEqual([...state.configsOf(topic)], [["a", "3"]])
  })

  it("cannot be set for an unknown topic, and are deleted with their topic", () => {
    const state = stateWithTopic()
    const set = configure(TOPIC_CONFIGS, [["cleanup.policy", "delete"]], [])
    assert.deepEqual(settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }, set])[1], {
      result: "unknown"
    })
    assert.equal(state.configsOf(TOPIC_CONFIGS).size, 0)
  })

  it("are listed by type, without the resources that have none", () => {
    const state = stateWithTopic()
    const [broker, quota] = [
      { type: "broker", name: "" },
      { type: "quota", name: "client-id=a" }
    ] as const
    settle(state, [configure(broker, [], [["k", "1"]]), configure(quota, [], [["k", "1"]])])
    assert.deepEqual(
      [state.configured("broker"), state.configured("quota"), state.configured("group")],
      [[broker], [quota], []]
    )
    settle(state, [configure(broker, [["k", "1"]], [])])
    assert.deepEqual([state.configured("broker"), state.configsOf(broker).size], [[], 0])
  })

  it("are limited to a number of resources, which can still change at the limit", () => {
    const state = stateWithTopic()
    for (let n = 0; n < limits.configResourcesMax; n += 1) {
      state.configs.set({ type: "quota", name: `client-id=${n}` }, new Map([["k", "1"]]))
    }
    const quota = { type: "quota", name: "client-id=7" } as const
    const other = { type: "quota", name: "other" } as const
    assert.deepEqual(
      settle(state, [
        configure(other, [], [["k", "1"]]),
        configure(quota, [["k", "1"]], [["k", "2"]]),
        configure(quota, [["k", "2"]], []),
        configure(other, [], [["k", "1"]]),
        configure(quota, [], [["k", "1"]])
      ]),
      ["full", "configured", "configured", "configured", "full"].map((result) => ({ result }) as CommandResult)
    )
  })
})

const byKey = ([a]: readonly [string, number], [b]: readonly [string, number]): number => (a < b ? -1 : 1)

const stateBegin = (state: MutableLogState): void => {
  applyEffects(state, [{ kind: "epoch-begun", holder: holderOf("a") }], { epoch: state.epoch + 1 })
}

const randomCommand = (whole: (below: number) => number): Command => {
  const groupId = `g${whole(4)}`
  const place = () => ({ topicId: idOf("topic", 1 + whole(2)), partition: whole(3) })
  const places = () => Array.from({ length: 1 + whole(4) }, place)
  const kind = whole(20)
  if (kind < 12) {
    const offsets = places().map((at) => ({
      ...offsetOf(0, whole(100), whole(3) === 0 ? { metadata: "m".repeat(whole(9)), expiresAtMs: whole(9) } : {}),
      ...at
    }))
    return commitOf(groupId, offsets, whole(10) === 0 ? 1 : 0)
  }
  if (kind < 15) return { kind: "remove-offsets", epoch: 0, groupId, offsets: places(), committedByMs: NOW_MS }
  if (kind < 18) {
    const value = () => (whole(2) === 0 ? undefined : new Uint8Array(whole(9)))
    return changeOf(groupId, { a: value(), b: value() })
  }
  return kind < 19 ? { ...END, groupId } : { kind: "delete-topic", topicId: idOf("topic", 2), mayBeDone: true }
}

const applyTo = (model: Map<string, number>, command: Command): void => {
  const drop = (isGone: (key: string) => boolean): void => {
    for (const key of model.keys()) if (isGone(key)) model.delete(key)
  }
  if (command.kind === "delete-topic") {
    model.set("deleted", 1)
    drop((key) => key.includes(`/${command.topicId}/`))
  } else if (command.kind === "commit-offsets" || command.kind === "remove-offsets") {
    for (const { topicId, partition, ...rest } of command.offsets) {
      const key = `${command.groupId}/${topicId}/${partition}`
      const isThere = partition < 2 && !(topicId === idOf("topic", 2) && model.has("deleted"))
      if (!("offset" in rest)) model.delete(key)
      else if (isThere) model.set(key, rest.offset as number)
    }
  } else if (command.kind === "change-group" && command.ends) drop((key) => key.startsWith(`${command.groupId}/`))
}

const modelOf = (state: MutableLogState): ReadonlyArray<readonly [string, number]> => {
  const offsets = [...state.groups()].flatMap((group) =>
    [...group.offsets].map(
      ({ topicId, partition, offset }) => [`${group.groupId}/${topicId}/${partition}`, offset] as const
    )
  )
  return [...offsets, ...(state.keptTopics.size > 0 ? [["deleted", 1] as const] : [])].sort(byKey)
}
