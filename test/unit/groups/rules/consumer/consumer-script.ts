/** Drives KIP-848 groups with a clock, topics and a log, so that each step of a test is one line. */
import { assert } from "vitest"
import { ConsumerGroup } from "#core/groups/rules/consumer/consumer-group.ts"
import {
  type ConsumerGroupSettings,
  type ConsumerHeartbeatRequest,
  type ConsumerHeartbeatResponse,
  type DescribedConsumerGroup,
  type GroupTopic,
  type GroupTopics,
  type PartitionsOfTopic
} from "#core/groups/rules/consumer/consumer-types.ts"
import { describeConsumerGroup } from "#core/groups/rules/consumer/consumer-views.ts"
import { type GroupAction, type GroupSettings } from "#core/groups/rules/group-types.ts"
import { type GroupActions, Groups } from "#core/groups/rules/groups.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { GroupLog, type Persist } from "../group-log.ts"
import { defaultConsumerGroupSettings, defaultGroupSettings } from "../default-settings.ts"

export const GROUP = "g"
type Answered = Extract<GroupAction, { token: number }>

/** A stand-in for the topics of a log state. */
export class TestTopics implements GroupTopics {
  private readonly byName = new Map<string, GroupTopic>()
  private lastId = 0

  create(name: string, partitions: number): void {
    this.lastId += 1
    const topicId = this.lastId.toString(16).padStart(32, "0")
    this.byName.set(name, { topicId, name, partitions: { length: partitions } })
  }
  grow(name: string, partitions: number): void {
    this.byName.set(name, { ...this.byName.get(name)!, partitions: { length: partitions } })
  }
  delete(name: string): void {
    this.byName.delete(name)
  }
  topicByName(name: string): GroupTopic | undefined {
    return this.byName.get(name)
  }
  topicById(topicId: string): GroupTopic | undefined {
    return this.topics().find((topic) => topic.topicId === topicId)
  }
  topics(): ReadonlyArray<GroupTopic> {
    return [...this.byName.values()]
  }
}

export type Asked = Partial<Omit<ConsumerHeartbeatRequest, "topicPartitions">> & {
  /** The partitions that the member owns, each as `topic:partition`. */
  readonly has?: ReadonlyArray<string> | null
}

export class ConsumerScript {
  readonly topics = new TestTopics()
  groups: Groups
  nowMs = 1_000_000
  /** The code with which entries are confirmed automatically. If false, the test must call `settle`. */
  confirmsWith: number | false = errorCodes.NONE
  readonly answers = new Map<number, Answered>()
  readonly persisted: Array<Persist> = []
  log = new GroupLog()
  private readonly unconfirmed: Array<Persist> = []
  private readonly wakes = new Map<string, number>()
  private readonly settings: GroupSettings
  readonly consumerSettings: ConsumerGroupSettings
  private lastToken = 0

  constructor(consumer: Partial<ConsumerGroupSettings> = {}, settings: Partial<GroupSettings> = {}) {
    this.consumerSettings = { ...defaultConsumerGroupSettings, assignmentIntervalMs: 0, ...consumer }
    this.settings = { ...defaultGroupSettings, consumerGroup: () => this.consumerSettings, ...settings }
    this.groups = new Groups(this.settings, this.topics)
    this.topics.create("t", 4)
    this.topics.create("u", 2)
  }

  /** Sends a heartbeat, and returns the token of its response. `asked` overrides the request's default fields. */
  ask(memberId: string, memberEpoch: number, { has = null, ...asked }: Asked = {}): number {
    const request: ConsumerHeartbeatRequest = {
      groupId: GROUP,
      version: 1,
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: memberEpoch === 0 ? 60_000 : -1,
      subscribedTopicNames: memberEpoch === 0 && asked.subscribedTopicRegex === undefined ? ["t"] : null,
      subscribedTopicRegex: null,
      serverAssignor: null,
      topicPartitions: memberEpoch === 0 ? [] : has === null ? null : this.partitionsOf(has),
      clientId: "c",
      clientHost: "/10.0.0.1",
      freshId: "fresh",
      ...asked
    }
    return this.call((token) => this.groups.consumerHeartbeat(token, request, this.nowMs))
  }

  /** Sends a heartbeat, and summarizes its response as `epoch`, `epoch: assignment`, an error name, or "waits". */
  heartbeat(memberId: string, memberEpoch: number, asked: Asked = {}): string {
    return this.told(this.ask(memberId, memberEpoch, asked))
  }

  told(token: number): string {
    const response = this.answers.get(token)
    if (response === undefined) return "waits"
    assert(response.kind === "consumerHeartbeatResponse")
    const { errorCode, memberEpoch, assignment } = response.response
    if (errorCode !== errorCodes.NONE) return errorName(errorCode)
    return assignment === null ? `${memberEpoch}` : `${memberEpoch}: ${this.named(assignment.topicPartitions)}`.trim()
  }

  answerTo(token: number): ConsumerHeartbeatResponse {
    const response = this.answers.get(token)
    assert(response?.kind === "consumerHeartbeatResponse")
    return response.response
  }

  call(ask: (token: number) => GroupActions): number {
    this.lastToken += 1
    const token = this.lastToken
    this.take(ask(token))
    return token
  }

  get group(): ConsumerGroup {
    const group = this.groups.get(GROUP)
    assert(group instanceof ConsumerGroup, "it is a consumer group")
    return group
  }

  get state(): string {
    return this.groups.get(GROUP)?.state ?? "none"
  }

  describe(): DescribedConsumerGroup {
    return describeConsumerGroup(GROUP, this.groups.get(GROUP), this.topics, this.consumerSettings)
  }

  changeTopics(...names: ReadonlyArray<string>): void {
    this.groups.topicsChanged(names)
  }

  settle(code: number = errorCodes.NONE): void {
    const entry = this.unconfirmed.shift()
    assert(entry !== undefined, "there is an entry to settle")
    if (code === errorCodes.NONE) this.log.apply(entry)
    this.take(this.groups.confirmed(entry.id, code, this.nowMs))
  }

  /** Advances the clock, and wakes each group at the time that it scheduled. */
  pass(ms: number): void {
    const endMs = this.nowMs + ms
    for (let steps = 0; ; steps += 1) {
      assert(steps < 10_000, "groups ask to be woken without end")
      const [next] = [...this.wakes].toSorted((a, b) => a[1] - b[1])
      if (next === undefined || next[1] > endMs) break
      this.wakes.delete(next[0])
      this.nowMs = Math.max(this.nowMs, next[1])
      this.take(this.groups.wake(next[0], this.nowMs))
    }
    this.nowMs = endMs
  }

  takeOver(): void {
    this.take(this.groups.unload())
    assert.deepStrictEqual(this.groups.used, { members: 0, bytes: 0 })
    this.wakes.clear()
    this.unconfirmed.length = 0
    this.groups = new Groups(this.settings, this.topics)
    for (const [groupId, records] of this.log.groups) this.take(this.groups.load(groupId, records, this.nowMs))
  }

  take(actions: GroupActions): void {
    for (const action of actions) {
      if (action.kind === "schedule") this.wakes.set(action.groupId, action.atMs)
      else if (action.kind === "persist") {
        this.persisted.push(action)
        this.unconfirmed.push(action)
      } else if (action.kind !== "rebalancing") {
        assert(!this.answers.has(action.token), "nothing is answered twice")
        this.answers.set(action.token, action)
      }
    }
    while (this.confirmsWith !== false && this.unconfirmed.length > 0) this.settle(this.confirmsWith)
  }

  private named(list: ReadonlyArray<PartitionsOfTopic>): string {
    return list
      .flatMap(({ topicId, partitions }) => {
        const name = this.topics.topicById(topicId)?.name ?? "gone"
        return partitions.map((partition) => `${name}:${partition}`)
      })
      .toSorted()
      .join(" ")
  }

  private partitionsOf(names: ReadonlyArray<string>): ReadonlyArray<PartitionsOfTopic> {
    return names.map((each) => {
      const [name, partition] = each.split(":")
      return { topicId: this.topics.topicByName(name!)!.topicId, partitions: [Number(partition)] }
    })
  }
}
