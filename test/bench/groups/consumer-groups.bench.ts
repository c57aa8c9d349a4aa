/**
 * Measures what groups of the consumer protocol (KIP-848) cost their coordinator, without the network and the log: the
 * memory per member, and the CPU time of a heartbeat, of assigning 10,000 partitions to 300 members, and of a whole
 * rebalance until the group is stable.
 *
 * Assignment and rebalance times are medians over several rounds. Run it with `npm run bench -- consumer-groups`.
 */
import { type AssignedMember, type Assignor } from "#core/groups/rules/consumer/assignor.ts"
import {
  type ConsumerHeartbeatResponse,
  type GroupTopic,
  type GroupTopics
} from "#core/groups/rules/consumer/consumer-types.ts"
import { rangeAssignor } from "#core/groups/rules/consumer/range-assignor.ts"
import { uniformAssignor } from "#core/groups/rules/consumer/uniform-assignor.ts"
import { type GroupAction } from "#core/groups/rules/group-types.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { usedBytesNow } from "../../support/collect-garbage.ts"
import { type BenchmarkOptions, type Figures, median, printTable, rounded } from "../benchmark.ts"
import { defaultGroupSettings } from "../../unit/groups/rules/default-settings.ts"

const TOPICS = 100
const PARTITIONS = 100
const MEMBERS = 300
const GROUPS = 3_000
const ROUNDS = 9

const cpuMs = (run: () => void): number => {
  const before = process.cpuUsage()
  run()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000
}

const topicsOf = (count: number, partitions: number): GroupTopics => {
  const topics = Array.from({ length: count }, (_, index): GroupTopic => {
    return { topicId: String(index).padStart(32, "0"), name: `topic-${index}`, partitions: { length: partitions } }
  })
  const byName = new Map(topics.map((topic) => [topic.name, topic]))
  const byId = new Map(topics.map((topic) => [topic.topicId, topic]))
  return { topicByName: (name) => byName.get(name), topicById: (id) => byId.get(id), topics: () => topics }
}

/** Returns the median CPU time of an assignment. Each round adds one member. */
const assignMs = (assignor: Assignor, mixed: boolean): number => {
  const topics = topicsOf(TOPICS, PARTITIONS).topics()
  const partitionsOf = new Map(topics.map(({ topicId, partitions }) => [topicId, partitions.length]))
  const ids = topics.map(({ topicId }) => topicId)
  const memberOf = (index: number): AssignedMember => ({
    memberId: `m${index}`,
    instanceId: null,
    topics: mixed ? ids.filter((_, topic) => (topic + index) % 3 !== 0) : ids,
    assigned: new Map()
  })
  let members = Array.from({ length: MEMBERS }, (_, index) => memberOf(index))
  const rounds = Array.from({ length: ROUNDS }, (_, round) =>
    cpuMs(() => {
      const assignments = assignor(members, partitionsOf)
      members = members.map((member, index) => ({ ...member, assigned: assignments[index]! }))
      members.push(memberOf(MEMBERS + round))
    })
  )
  return median(rounds.slice(2))
}

class Clients {
  readonly groups: Groups
  nowMs = 0
  entries = 0
  private response: ConsumerHeartbeatResponse | undefined

  constructor(topics: GroupTopics) {
    this.groups = new Groups(defaultGroupSettings, topics)
  }

  private take(actions: ReadonlyArray<GroupAction>): void {
    for (const action of actions) {
      if (action.kind === "persist") {
        this.entries += 1
        this.take(this.groups.confirmed(action.id, 0, this.nowMs))
      } else if (action.kind === "consumerHeartbeatResponse") this.response = action.response
    }
  }

  beat(
    groupId: string,
    memberId: string,
    memberEpoch: number,
    names: ReadonlyArray<string>,
    has: ConsumerHeartbeatResponse["assignment"]
  ): ConsumerHeartbeatResponse {
    const request = {
      groupId,
      version: 1,
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: memberEpoch === 0 ? 300_000 : -1,
      subscribedTopicNames: memberEpoch === 0 ? names : null,
      subscribedTopicRegex: null,
      serverAssignor: null,
      topicPartitions: memberEpoch === 0 ? [] : (has?.topicPartitions ?? null),
      clientId: `consumer-${memberId}`,
      clientHost: "/10.0.0.1",
      freshId: ""
    }
    this.take(this.groups.consumerHeartbeat(1, request, this.nowMs))
    if (this.response === undefined || this.response.errorCode !== 0)
      throw new Error(`heartbeat: ${this.response?.errorCode}`)
    return this.response
  }
}

const memberId = (index: number): string => `00000000-0000-0000-0000-${String(index).padStart(12, "0")}`

interface Member {
  readonly groupId: string
  readonly id: string
  epoch: number
  has: ConsumerHeartbeatResponse["assignment"]
}

/** Joins all members, and sends heartbeats until every group is stable. */
const settle = (clients: Clients, members: ReadonlyArray<Member>, names: ReadonlyArray<string>): void => {
  const isStable = (): boolean => [...clients.groups.all()].every(({ state }) => state === "Stable")
  for (let round = 0; round === 0 || !isStable(); round += 1) {
    if (round === 20) throw new Error("groups do not come to rest")
    for (const member of members) {
      const { memberEpoch, assignment } = clients.beat(member.groupId, member.id, member.epoch, names, member.has)
      member.epoch = memberEpoch
      if (assignment !== null) member.has = assignment
    }
    clients.nowMs += 5_000
  }
}

const memberOf = (groupId: string, index: number): Member => ({ groupId, id: memberId(index), epoch: 0, has: null })

/** Measures groups of three members with ten partitions each. A member's memory includes a third of its group's. */
const memory = (): { readonly memberBytes: number; readonly heartbeatMicros: number } => {
  const clients = new Clients(topicsOf(1, 30))
  const members = Array.from({ length: 3 * GROUPS }, (_, index) => memberOf(`group-${Math.floor(index / 3)}`, index))
  const before = usedBytesNow()
  settle(clients, members, ["topic-0"])
  for (const member of members) member.has = null
  const memberBytes = (usedBytesNow() - before) / members.length
  const tookMs = cpuMs(() => {
    for (let round = 0; round < 10; round += 1) {
      for (const { groupId, id, epoch } of members) clients.beat(groupId, id, epoch, [], null)
    }
  })
  return { memberBytes, heartbeatMicros: (tookMs * 1_000) / members.length / 10 }
}

const rebalance = (): { readonly tookMs: number; readonly entries: number } => {
  const topics = topicsOf(TOPICS, PARTITIONS)
  const names = topics.topics().map(({ name }) => name)
  const clients = new Clients(topics)
  const members = Array.from({ length: MEMBERS }, (_, index) => memberOf("g", index))
  const tookMs = cpuMs(() => settle(clients, members, names))
  return { tookMs, entries: clients.entries }
}

export const run = ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const { memberBytes, heartbeatMicros } = memory()
  const rebalances = Array.from({ length: quick ? 2 : 5 }, rebalance)
  const figures: Record<string, number> = {
    memberBytes: rounded(memberBytes, 0),
    heartbeatMicros: rounded(heartbeatMicros),
    uniformMs: rounded(assignMs(uniformAssignor, false), 1),
    uniformMixedMs: rounded(assignMs(uniformAssignor, true), 1),
    rangeMs: rounded(assignMs(rangeAssignor, false), 1),
    rangeMixedMs: rounded(assignMs(rangeAssignor, true), 1),
    rebalanceOf300Ms: rounded(median(rebalances.map(({ tookMs }) => tookMs)), 1),
    rebalanceOf300Entries: rebalances[0]!.entries
  }
  printTable([["", "figure"], ...Object.entries(figures).map(([name, value]) => [name, String(value)])])
  return Promise.resolve(figures)
}
