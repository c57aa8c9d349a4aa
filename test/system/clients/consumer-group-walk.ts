/**
 * Compares KIP-848 groups with a real Apache Kafka. In a seeded random walk, members of both group protocols send the
 * same requests to core/groups/rules and to the broker, and every response is compared.
 *
 * A member is only a client's state: its epoch and its partitions. Members join, change their subscriptions, revoke
 * partitions (sometimes late), rejoin as static members, send wrong epochs, and leave. The assignor is `range`, whose
 * result does not depend on hash order. Error messages are not compared, and topic ids and generated member ids are
 * taken from the broker. Timing is not compared either: a walk takes seconds, so nothing expires.
 */
import { strict as assert } from "node:assert"
import {
  type DescribedConsumerGroup,
  type GroupTopic,
  type PartitionsOfTopic
} from "#core/groups/rules/consumer/consumer-types.ts"
import { describeConsumerGroup } from "#core/groups/rules/consumer/consumer-views.ts"
import { type GroupAction } from "#core/groups/rules/group-types.ts"
import { type GroupActions, Groups } from "#core/groups/rules/groups.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { decodeAssignment, encodeSubscription } from "#core/protocol/consumer-protocol.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { defaultConsumerGroupSettings, defaultGroupSettings } from "../../unit/groups/rules/default-settings.ts"

export const REBALANCE_MS = 300_000
const SESSION_MS = 45_000

export interface Topic extends GroupTopic {
  readonly topicId: string
}

/** The state that a client keeps. */
interface Client {
  readonly protocol: "consumer" | "classic"
  memberId: string
  readonly instanceId: string | null
  epoch: number
  topics: ReadonlyArray<string>
  /** The partitions that the client reports as owned, each as `topic:partition`. */
  owned: ReadonlySet<string>
  assigned: ReadonlySet<string>
  /** Whether a classic member has joined but not yet sent SyncGroup. */
  mustSync: boolean
}

type HeartbeatAnswer = Pick<
  ResponseOf<typeof ConsumerGroupHeartbeat>,
  "errorCode" | "memberEpoch" | "heartbeatIntervalMs" | "assignment"
>

export class Walk {
  private readonly kafka: KafkaClient
  private readonly topics: ReadonlyArray<Topic>
  private readonly groupId: string
  private readonly random: () => number
  private readonly groups: Groups
  private readonly clients: Array<Client> = []
  private nowMs = 0
  private lastToken = 0
  private lastId = 0
  readonly steps: Array<string> = []
  /** How often each kind of response has been compared. */
  private readonly seenOf: Map<string, number>

  constructor(
    kafka: KafkaClient,
    topics: ReadonlyArray<Topic>,
    groupId: string,
    seed: number,
    seenOf: Map<string, number>
  ) {
    this.kafka = kafka
    this.seenOf = seenOf
    this.topics = topics
    this.groupId = groupId
    this.random = seededRandom(seed)
    const consumerGroup = { ...defaultConsumerGroupSettings, assignmentIntervalMs: 0 }
    this.groups = new Groups(
      { ...defaultGroupSettings, initialRebalanceDelayMs: 0, consumerGroup: () => consumerGroup },
      {
        topicByName: (name) => topics.find((topic) => topic.name === name),
        topicById: (id) => topics.find((topic) => topic.topicId === id),
        topics: () => topics
      }
    )
  }

  async run(steps: number): Promise<void> {
    for (let step = 0; step < steps; step += 1) {
      this.nowMs += 10
      await this.step()
      if (this.chance(0.3)) await this.describe()
    }
    await this.describe()
  }

  private chance(part: number): boolean {
    return this.random() < part
  }

  private pick<Item>(items: ReadonlyArray<Item>): Item {
    return items[Math.floor(this.random() * items.length)]!
  }

  /**
   * Never returns an empty list: Kafka 4.3 revokes all members' partitions if a member joins without topics at the
   * wrong moment.
   */
  private someTopics(): ReadonlyArray<string> {
    const names = this.topics.map(({ name }) => name)
    const some = this.chance(0.5) ? names.slice(0, 2) : names.filter(() => this.chance(0.5))
    return some.length === 0 ? names.slice(2) : some
  }

  private async step(): Promise<void> {
    const client = this.clients.length === 0 ? undefined : this.pick(this.clients)
    if (client === undefined || (this.clients.length < 5 && this.chance(0.2))) return await this.newClient()
    if (client.protocol === "classic") return await this.classicStep(client)
    const dice = this.random()
    if (dice < 0.08) await this.leave(client, -1)
    else if (dice < 0.14 && client.instanceId !== null) await this.leave(client, -2)
    else if (dice < 0.22) await this.rejoin(client)
    else if (dice < 0.3) await this.lie(client)
    else if (dice < 0.36) await this.commit(client)
    else await this.beat(client)
  }

  private async newClient(): Promise<void> {
    const hasConsumer = this.clients.some(({ protocol }) => protocol === "consumer")
    const protocol = hasConsumer && this.chance(0.3) ? "classic" : "consumer"
    this.lastId += 1
    const client: Client = {
      protocol,
      memberId: protocol === "classic" ? "" : `m${this.lastId}`,
      instanceId: this.chance(0.4) ? `i${this.pick([1, 2, 3])}` : null,
      epoch: 0,
      topics: this.someTopics(),
      owned: new Set(),
      assigned: new Set(),
      mustSync: false
    }
    if (protocol === "classic") await this.joinClassic(client)
    else await this.join(client)
  }

  private async join(client: Client): Promise<void> {
    client.owned = new Set()
    const response = await this.heartbeat(client, {
      memberEpoch: 0,
      rebalanceTimeoutMs: REBALANCE_MS,
      subscribedTopicNames: client.topics,
      topicPartitions: []
    })
    if (response.errorCode !== errorCodes.NONE) return
    // The new member replaces any client with the same instance id, and its own earlier entry.
    this.forget(({ instanceId }) => instanceId !== null && instanceId === client.instanceId)
    this.forget((other) => other === client)
    this.clients.push(client)
    this.hear(client, response)
  }

  private forget(isGone: (client: Client) => boolean): void {
    for (let index = this.clients.length - 1; index >= 0; index -= 1) {
      if (isGone(this.clients[index]!)) this.clients.splice(index, 1)
    }
  }

  private hear(client: Client, { errorCode, memberEpoch, assignment }: HeartbeatAnswer): void {
    if (errorCode === errorCodes.FENCED_MEMBER_EPOCH) client.epoch = 0
    else if (errorCode === errorCodes.UNKNOWN_MEMBER_ID || errorCode === errorCodes.FENCED_INSTANCE_ID) {
      this.forget((other) => other === client)
    }
    if (errorCode !== errorCodes.NONE) return
    client.epoch = memberEpoch
    if (assignment !== null) client.assigned = new Set(this.named(assignment.topicPartitions))
  }

  private async beat(client: Client): Promise<void> {
    if (client.epoch === 0) return await this.join(client)
    const isDone = this.chance(0.8)
    if (isDone) client.owned = client.assigned
    const isFull = this.chance(0.2)
    const changes = this.chance(0.15)
    if (changes) client.topics = this.someTopics()
    const response = await this.heartbeat(client, {
      memberEpoch: client.epoch,
      rebalanceTimeoutMs: isFull ? REBALANCE_MS : -1,
      subscribedTopicNames: isFull || changes ? client.topics : null,
      topicPartitions: isFull || this.chance(0.7) ? this.partitionsOf(client.owned) : null
    })
    // Some successful responses are lost.
    if (response.errorCode !== errorCodes.NONE || this.chance(0.9)) this.hear(client, response)
  }

  private async rejoin(client: Client): Promise<void> {
    this.lastId += 1
    const isOther = client.instanceId !== null && this.chance(0.5)
    await this.join(isOther ? { ...client, memberId: `m${this.lastId}` } : client)
  }

  private async lie(client: Client): Promise<void> {
    const response = await this.heartbeat(this.chance(0.3) ? { ...client, memberId: "nobody" } : client, {
      memberEpoch: Math.max(1, client.epoch + this.pick([-2, -1, 1])),
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: null,
      topicPartitions: this.chance(0.5) ? this.partitionsOf(client.owned) : null
    })
    if (response.errorCode === errorCodes.NONE) this.hear(client, response)
  }

  private async leave(client: Client, memberEpoch: number): Promise<void> {
    const response = await this.heartbeat(client, {
      memberEpoch,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: null,
      topicPartitions: null
    })
    if (response.errorCode !== errorCodes.NONE) return
    if (memberEpoch === -1) this.forget((other) => other === client)
    else client.epoch = 0
  }

  private async commit({ memberId, instanceId, epoch, assigned }: Client): Promise<void> {
    const generation = epoch + this.pick([0, 0, -1, -2, 1])
    const [chosen] = [...assigned]
    const [name, partition] = (chosen ?? `${this.topics[0]!.name}:0`).split(":")
    const response = await this.kafka.request(OffsetCommit, 9, {
      groupId: this.groupId,
      generationIdOrMemberEpoch: generation,
      memberId,
      groupInstanceId: instanceId,
      topics: [
        {
          name: name!,
          partitions: [{ partitionIndex: Number(partition), committedOffset: 1, committedMetadata: "" }]
        }
      ]
    })
    const { topicId } = this.topics.find((topic) => topic.name === name)!
    const claim = { groupId: this.groupId, version: 9, memberId, instanceId, generationId: generation }
    const partitions = [{ topicId, partition: Number(partition) }]
    const ours = this.groups.mayCommit({ ...claim, partitions }, this.nowMs)
    const theirs = response.topics[0]!.partitions[0]!.errorCode
    this.compare(`commit of ${memberId} in ${generation}`, errorName(theirs), errorName(ours))
  }

  private async heartbeat(
    { memberId, instanceId }: Client,
    said: {
      readonly memberEpoch: number
      readonly rebalanceTimeoutMs: number
      readonly subscribedTopicNames: ReadonlyArray<string> | null
      readonly topicPartitions: ReadonlyArray<PartitionsOfTopic> | null
    }
  ): Promise<HeartbeatAnswer> {
    const request = {
      groupId: this.groupId,
      memberId,
      instanceId,
      rackId: null,
      subscribedTopicRegex: null,
      serverAssignor: said.memberEpoch === 0 ? "range" : null,
      ...said
    }
    const theirs = await this.kafka.request(ConsumerGroupHeartbeat, 1, request)
    const client = { clientId: "test", clientHost: "/127.0.0.1", freshId: "" }
    const asked = { ...request, ...client, version: 1 }
    const { response } = this.ask("consumerHeartbeatResponse", (token) =>
      this.groups.consumerHeartbeat(token, asked, this.nowMs)
    )
    const what = `heartbeat of ${memberId}/${instanceId}: ${JSON.stringify({ ...said, topicPartitions: said.topicPartitions && this.named(said.topicPartitions) })}`
    this.compare(what, this.seen(theirs), this.seen(response))
    return theirs
  }

  private seen({ errorCode, memberEpoch, heartbeatIntervalMs, assignment }: HeartbeatAnswer): unknown {
    return {
      error: errorName(errorCode),
      memberEpoch,
      heartbeatIntervalMs,
      assignment: assignment === null ? null : this.named(assignment.topicPartitions)
    }
  }

  private named(list: ReadonlyArray<PartitionsOfTopic>): ReadonlyArray<string> {
    return list
      .flatMap(({ topicId, partitions }) => {
        const { name } = this.topics.find((topic) => topic.topicId === topicId)!
        return partitions.map((partition) => `${name}:${partition}`)
      })
      .toSorted()
  }

  private partitionsOf(names: ReadonlySet<string>): ReadonlyArray<PartitionsOfTopic> {
    return this.topics.flatMap(({ name, topicId }) => {
      const partitions = [...names]
        .filter((each) => each.startsWith(`${name}:`))
        .map((each) => Number(each.split(":")[1]))
      return partitions.length === 0 ? [] : [{ topicId, partitions }]
    })
  }

  // --- members of the classic protocol -----------------------------------------------------------------------------

  private async classicStep(client: Client): Promise<void> {
    if (this.isClassic()) return await this.leaveClassic(client)
    const dice = this.random()
    if (dice < 0.1) return await this.leaveClassic(client)
    if (client.mustSync && dice < 0.9) return await this.syncClassic(client)
    if (dice < 0.3) return await this.joinClassic(client)
    const { memberId, instanceId } = client
    const generationId = client.epoch + (this.chance(0.1) ? 1 : 0)
    const request = { groupId: this.groupId, generationId, memberId }
    const theirs = await this.kafka.request(Heartbeat, 4, { ...request, groupInstanceId: instanceId })
    const ours = this.ask("heartbeatResponse", (token) =>
      this.groups.heartbeat(token, { ...request, instanceId }, this.nowMs)
    )
    this.compare(
      `classic heartbeat of ${memberId} in ${generationId}`,
      errorName(theirs.errorCode),
      errorName(ours.errorCode)
    )
    if (theirs.errorCode === errorCodes.REBALANCE_IN_PROGRESS) await this.joinClassic(client)
    if (theirs.errorCode === errorCodes.UNKNOWN_MEMBER_ID) this.forget((other) => other === client)
  }

  private isClassic(): boolean {
    return this.groups.get(this.groupId)?.type === "classic"
  }

  private async joinClassic(client: Client): Promise<void> {
    if (this.groups.get(this.groupId)?.type !== "consumer" || this.groups.get(this.groupId)?.members.size === 0) return
    client.owned = client.assigned
    if (this.chance(0.2)) client.topics = this.someTopics()
    const ownedPartitions = this.partitionsOf(client.owned).map(({ topicId, partitions }) => ({
      topic: this.topics.find((topic) => topic.topicId === topicId)!.name,
      partitions
    }))
    const metadata = encodeSubscription(1, { topics: client.topics, userData: null, ownedPartitions })
    const request = {
      groupId: this.groupId,
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      memberId: client.memberId,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata }],
      reason: null
    }
    const theirs = await this.kafka.request(JoinGroup, 9, { ...request, groupInstanceId: client.instanceId })
    const { response } = this.ask("joinResponse", (token) =>
      this.groups.join(
        token,
        {
          ...request,
          version: 9,
          instanceId: client.instanceId,
          clientId: "test",
          clientHost: "/127.0.0.1",
          // The broker generates member ids, so core/groups/rules is given the same id.
          freshId: theirs.memberId
        },
        this.nowMs
      )
    )
    const seen = ({ errorCode, generationId, protocolName, leader, memberId }: typeof response): unknown => ({
      error: errorName(errorCode),
      generationId,
      protocolName,
      leader,
      memberId
    })
    const what = `classic join of ${client.memberId}/${client.instanceId} with ${client.topics.join()} has ${[...client.owned].join()}`
    this.compare(what, seen({ ...theirs, members: [] } as never), seen(response))
    if (theirs.errorCode === errorCodes.MEMBER_ID_REQUIRED) {
      client.memberId = theirs.memberId
      return await this.joinClassic(client)
    }
    if (theirs.errorCode !== errorCodes.NONE) return this.forget((other) => other === client)
    client.memberId = theirs.memberId
    client.epoch = theirs.generationId
    client.mustSync = true
    this.forget(({ instanceId }) => instanceId !== null && instanceId === client.instanceId)
    this.forget((other) => other === client)
    this.clients.push(client)
  }

  private async syncClassic(client: Client): Promise<void> {
    const { memberId, instanceId, epoch: generationId } = client
    const request = { groupId: this.groupId, generationId, memberId, protocolType: "consumer", protocolName: "range" }
    const theirs = await this.kafka.request(SyncGroup, 5, { ...request, groupInstanceId: instanceId, assignments: [] })
    const { response } = this.ask("syncResponse", (token) =>
      this.groups.sync(token, { ...request, version: 5, instanceId, assignments: [] }, this.nowMs)
    )
    const seen = ({ errorCode, assignment }: { errorCode: number; assignment: Uint8Array }): unknown => ({
      error: errorName(errorCode),
      assignment: assignment.length === 0 ? null : assignedNames(assignment)
    })
    this.compare(`classic sync of ${memberId}`, seen(theirs), seen(response))
    client.mustSync = false
    if (theirs.errorCode === errorCodes.NONE) client.assigned = new Set(assignedNames(theirs.assignment))
    if (theirs.errorCode === errorCodes.REBALANCE_IN_PROGRESS) await this.joinClassic(client)
  }

  private async leaveClassic(client: Client): Promise<void> {
    const { memberId, instanceId } = client
    const theirs = await this.kafka.request(LeaveGroup, 5, {
      groupId: this.groupId,
      members: [{ memberId, groupInstanceId: instanceId, reason: null }]
    })
    const { response } = this.ask("leaveResponse", (token) =>
      this.groups.leave(token, { groupId: this.groupId, members: [{ memberId, instanceId, reason: null }] }, this.nowMs)
    )
    const codes = (members: ReadonlyArray<{ errorCode: number }>): unknown =>
      members.map(({ errorCode }) => errorName(errorCode))
    this.compare(`classic leave of ${memberId}`, codes(theirs.members), codes(response.members))
    this.forget((other) => other === client)
  }

  // --- both sides ----------------------------------------------------------------------------------------------------

  private async describe(): Promise<void> {
    const theirs = await this.kafka.request(ConsumerGroupDescribe, 1, {
      groupIds: [this.groupId],
      includeAuthorizedOperations: false
    })
    const known = {
      topicByName: () => undefined,
      topicById: (id: string) => this.topics.find((topic) => topic.topicId === id),
      topics: () => []
    }
    const group = this.groups.get(this.groupId)
    const ours = describeConsumerGroup(this.groupId, group, known, defaultConsumerGroupSettings)
    this.compare("description", described(theirs.groups[0]! as never), described(ours))
  }

  private ask<Kind extends GroupAction["kind"]>(
    kind: Kind,
    call: (token: number) => GroupActions
  ): Extract<GroupAction, { kind: Kind }> {
    this.lastToken += 1
    const token = this.lastToken
    let found: GroupAction | undefined
    const take = (actions: GroupActions): void => {
      for (const action of actions) {
        if (action.kind === "persist") take(this.groups.confirmed(action.id, errorCodes.NONE, this.nowMs))
        if ("token" in action && action.token === token) found = action
      }
    }
    take(call(token))
    assert.equal(found?.kind, kind, `${kind} is answered\n${this.steps.join("\n")}`)
    return found as never
  }

  private compare(what: string, theirs: unknown, ours: unknown): void {
    const error = (theirs as { readonly error?: string }).error ?? String(theirs)
    const kind = `${what.split(" of ")[0]!}: ${error}`
    this.seenOf.set(kind, (this.seenOf.get(kind) ?? 0) + 1)
    this.steps.push(`${what} -> ${JSON.stringify(theirs)}`)
    assert.deepEqual(ours, theirs, `${this.steps.join("\n")}\nours: ${JSON.stringify(ours)}`)
  }
}

const assignedNames = (assignment: Uint8Array): ReadonlyArray<string> =>
  decodeAssignment(Buffer.from(assignment))
    .value.assignedPartitions.flatMap(({ topic, partitions }) => partitions.map((partition) => `${topic}:${partition}`))
    .toSorted()

const described = (group: DescribedConsumerGroup): unknown => {
  const { errorCode, groupState, groupEpoch, assignmentEpoch, assignorName, members } = group
  const names = ({ topicPartitions }: DescribedConsumerGroup["members"][number]["assignment"]): unknown =>
    topicPartitions
      .flatMap(({ topicName, partitions }) => partitions.map((partition) => `${topicName}:${partition}`))
      .toSorted()
  return {
    error: errorName(errorCode),
    groupState,
    groupEpoch,
    assignmentEpoch,
    assignorName,
    members: members
      .map((member) => ({
        memberId: member.memberId,
        instanceId: member.instanceId,
        memberEpoch: member.memberEpoch,
        subscribedTopicNames: [...member.subscribedTopicNames].toSorted(),
        subscribedTopicRegex: member.subscribedTopicRegex,
        assignment: names(member.assignment),
        targetAssignment: names(member.targetAssignment),
        memberType: member.memberType
      }))
      .toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1))
  }
}
