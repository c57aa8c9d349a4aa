/**
 * Goal: whatever clients, the log and coordinators do, no partition of a KIP-848 group is read by two members that may both commit, and
 * when the trouble ends all is shared.
 * Method: seeded walks of clients that behave as Kafka's (they give up first, say so, and then take), over requests that get lost,
 * entries that settle late or not at all, clients that freeze and crash, topics that grow, and coordinators that are replaced and load
 * what the log holds.
 */
import { assert, describe, it } from "vitest"
import { type ConsumerHeartbeatResponse } from "#core/groups/rules/consumer/consumer-types.ts"
import { type GroupActions, Groups } from "#core/groups/rules/groups.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { scaled, testSeed } from "../../../../support/random-runs.ts"
import { GROUP, TestTopics } from "./consumer-script.ts"
import { defaultConsumerGroupSettings, defaultGroupSettings } from "../default-settings.ts"
import { Walk } from "../walk.ts"

const SESSION_MS = 10_000
const HEARTBEAT_MS = 1_000
const REBALANCE_MS = 5_000
const consumer = { ...defaultConsumerGroupSettings, sessionTimeoutMs: SESSION_MS, heartbeatIntervalMs: HEARTBEAT_MS }
const settings = { ...defaultGroupSettings, consumerGroup: () => consumer }

/** As KafkaConsumer behaves, as far as its coordinator can see. */
class Client {
  readonly instanceId: string | null
  private readonly walk: ConsumerWalk
  memberId = ""
  epoch = 0
  life = 0
  isAlive = false
  owned: ReadonlySet<string> = new Set()
  private wanted: ReadonlySet<string> = new Set()
  private isBusy = false
  /** One heartbeat at a time: the next one says what the last one's answer made of it. */
  private isAsking = false
  /** Everything is to be said: it joins, or has missed an answer. */
  private mustSayAll = true
  private frozenUntilMs = -Infinity

  constructor(walk: ConsumerWalk, instanceId: string | null) {
    this.walk = walk
    this.instanceId = instanceId
  }

  start(): void {
    this.life += 1
    this.isAlive = true
    this.isBusy = false
    this.isAsking = false
    this.frozenUntilMs = -Infinity
    this.memberId = `m${this.walk.fresh()}`
    this.rejoin()
    this.loop(this.life)
  }

  crash(): void {
    this.isAlive = false
    this.owned = new Set()
  }

  leave(): void {
    this.owned = new Set()
    this.ask(this.instanceId === null ? -1 : -2)
    this.crash()
  }

  /** Nothing is heard of it for a while; it reads on as before. */
  freeze(ms: number): void {
    this.frozenUntilMs = this.walk.nowMs + ms
  }

  /** Now, or when it is no longer frozen. */
  private awake(life: number, run: () => void): void {
    if (!this.isAlive || life !== this.life) return
    const leftMs = this.frozenUntilMs - this.walk.nowMs
    if (leftMs > 0) this.walk.after(leftMs, () => this.awake(life, run))
    else run()
  }

  private rejoin(): void {
    this.epoch = 0
    this.owned = new Set()
    this.wanted = new Set()
    this.mustSayAll = true
  }

  private loop(life: number): void {
    this.awake(life, () => {
      // Rebalance listeners take their time.
      if (!this.isBusy && !this.isAsking) this.ask(this.epoch)
      this.walk.after(HEARTBEAT_MS * (0.5 + this.walk.random()), () => this.loop(life))
    })
  }

  private ask(epoch: number): void {
    const all = this.mustSayAll
    const { life, memberId, instanceId } = this
    this.isAsking = true
    this.walk.request(
      {
        memberId,
        instanceId,
        memberEpoch: epoch,
        rebalanceTimeoutMs: all ? REBALANCE_MS : -1,
        subscribedTopicNames: all ? ["t", "u"] : null,
        topicPartitions: epoch === 0 ? [] : this.walk.partitionsOf(this.owned)
      },
      (response) => epoch >= 0 && this.awake(life, () => this.hear(response))
    )
  }

  private hear(response: ConsumerHeartbeatResponse | undefined): void {
    this.isAsking = false
    const errorCode = response?.errorCode ?? errorCodes.COORDINATOR_NOT_AVAILABLE
    if (errorCode !== errorCodes.NONE) {
      this.mustSayAll = true
      const isOut = errorCode === errorCodes.FENCED_MEMBER_EPOCH || errorCode === errorCodes.UNKNOWN_MEMBER_ID
      if (isOut) this.rejoin()
      else if (errorCode === errorCodes.FENCED_INSTANCE_ID) this.crash()
      return
    }
    this.mustSayAll = false
    this.epoch = response!.memberEpoch
    if (response!.assignment === null) return
    this.wanted = this.walk.named(response!.assignment)
    if (!this.isBusy) this.reconcile()
  }

  /** What it must give up is given up first, and said; only then does it take the rest. */
  private reconcile(): void {
    const { life, wanted } = this
    this.isBusy = true
    this.walk.after(this.walk.random() * 800, () =>
      this.awake(life, () => {
        this.isBusy = false
        if (wanted !== this.wanted) return this.reconcile()
        this.owned = wanted
        this.walk.checkOwners()
      })
    )
  }
}

type MemberDetails = Pick<
  Parameters<Groups["consumerHeartbeat"]>[1],
  "memberId" | "memberEpoch" | "instanceId" | "rebalanceTimeoutMs" | "subscribedTopicNames" | "topicPartitions"
>

class ConsumerWalk extends Walk {
  readonly topics = new TestTopics()
  readonly clients: ReadonlyArray<Client>
  groups: Groups
  readonly counts = { assignments: 0, shared: 0 }
  private readonly callbacks = new Map<number, (response: ConsumerHeartbeatResponse) => void>()

  constructor(seed: number) {
    super(seed, { confirmationMs: 60, slowConfirmationMs: 4_000, betweenFaultsMs: 5_000 })
    this.topics.create("t", 7)
    this.topics.create("u", 2)
    this.groups = new Groups(settings, this.topics)
    this.clients = Array.from({ length: 6 }, (_, index) => new Client(this, index < 2 ? `i${index}` : null))
    for (const client of this.clients) this.after(this.random() * 5_000, () => client.start())
  }

  /** The answer is undefined where it, or the request, was lost: clients wait for it until they give up. */
  request(said: MemberDetails, answered: (response: ConsumerHeartbeatResponse | undefined) => void): void {
    const lost = (): boolean => this.isRough && this.chance(0.03)
    if (lost()) return this.after(3_000, () => answered(undefined))
    const isAnswerLost = lost()
    this.after(1 + 20 * this.random(), () => {
      const token = this.fresh()
      this.callbacks.set(token, (response) =>
        this.after(isAnswerLost ? 3_000 : 20 * this.random(), () => answered(isAnswerLost ? undefined : response))
      )
      const client = { clientId: "c", clientHost: "/h", freshId: "", rackId: null }
      const request = {
        ...said,
        ...client,
        groupId: GROUP,
        version: 1,
        subscribedTopicRegex: null,
        serverAssignor: null
      }
      this.take(this.groups.consumerHeartbeat(token, request, this.nowMs))
    })
  }

  named(assignment: NonNullable<ConsumerHeartbeatResponse["assignment"]>): ReadonlySet<string> {
    this.counts.assignments += 1
    const names = assignment.topicPartitions.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => `${topicId}:${partition}`)
    )
    return new Set(names)
  }

  partitionsOf(names: ReadonlySet<string>): MemberDetails["topicPartitions"] {
    return [...names].map((name) => {
      const [topicId, partition] = name.split(":")
      return { topicId: topicId!, partitions: [Number(partition)] }
    })
  }

  /** Of all that read a partition, one at most may commit its offsets. */
  checkOwners(): void {
    const owners = new Map<string, Client>()
    for (const client of this.clients) {
      if (!client.isAlive) continue
      for (const place of client.owned) {
        const [topicId, partition] = place.split(":")
        const partitions = [{ topicId: topicId!, partition: Number(partition) }]
        const { memberId, instanceId, epoch: generationId } = client
        const who = { groupId: GROUP, version: 9, memberId, instanceId, generationId }
        if (generationId === 0 || this.groups.mayCommit({ ...who, partitions }, this.nowMs) !== errorCodes.NONE)
          continue
        const other = owners.get(place)
        assert(other === undefined, `${place} is read by ${other?.memberId} and ${memberId} at ${this.nowMs}`)
        owners.set(place, client)
        this.counts.shared += 1
      }
    }
  }

  protected take(actions: GroupActions): void {
    for (const action of actions) {
      if (action.kind === "schedule") this.schedule(action.groupId, action.atMs)
      else if (action.kind === "persist") this.append(action)
      else if (action.kind === "consumerHeartbeatResponse") {
        const answered = this.callbacks.get(action.token)
        assert(answered !== undefined, "nothing is answered twice")
        this.callbacks.delete(action.token)
        answered(action.response)
      }
    }
    let [members, bytes] = [0, 0]
    for (const group of this.groups.all()) [members, bytes] = [members + group.members.size, bytes + group.bytes]
    assert(this.groups.used.members === members && this.groups.used.bytes === bytes, "members and bytes that count")
  }

  protected get unanswered(): number {
    return this.callbacks.size
  }

  protected makeSuccessor(): Groups {
    return new Groups(settings, this.topics)
  }

  protected trouble(): void {
    const client = this.clients[Math.floor(this.random() * this.clients.length)]!
    const dice = this.random()
    if (dice < 0.15) this.takeOver()
    else if (dice < 0.2) {
      this.topics.grow("u", this.topics.topicByName("u")!.partitions.length + 1)
      this.groups.topicsChanged([])
    } else if (!client.isAlive) client.start()
    else if (dice < 0.4) client.crash()
    else if (dice < 0.6) client.leave()
    else client.freeze(this.random() * 2 * SESSION_MS)
  }

  calm(): void {
    this.isRough = false
    for (const client of this.clients) if (!client.isAlive) client.start()
    this.run(10 * SESSION_MS)
  }
}

const checkShared = (walk: ConsumerWalk): void => {
  const group = walk.groups.get(GROUP)!
  assert.strictEqual(group.state, "Stable")
  assert.sameMembers(
    [...group.members.keys()],
    walk.clients.map(({ memberId }) => memberId)
  )
  const owned = walk.clients.flatMap((client) => [...client.owned])
  const total = 7 + walk.topics.topicByName("u")!.partitions.length
  assert.deepStrictEqual([owned.length, new Set(owned).size], [total, total])
  const loads = walk.clients.map((client) => client.owned.size)
  assert.isAtMost(Math.max(...loads) - Math.min(...loads), 1)
}

describe("a walk of consumer groups", () => {
  const seeds = scaled(10)
  const first = testSeed()
  const total = { assignments: 0, takeovers: 0, shared: 0 }
  for (let seed = first; seed < first + seeds; seed += 1) {
    it(`with seed ${seed}`, () => {
      const walk = new ConsumerWalk(seed)
      walk.rough(200_000)
      walk.calm()
      checkShared(walk)
      for (const client of walk.clients) client.crash()
      walk.run(3 * SESSION_MS)
      assert.strictEqual(walk.groups.get(GROUP)!.state, "Empty")
      assert.strictEqual(walk.groups.used.members, 0)
      assert.deepStrictEqual([...walk.log.groups.get(GROUP)!.keys()], ["group"])
      for (const key of ["assignments", "shared"] as const) total[key] += walk.counts[key]
      total.takeovers += walk.takeovers
    })
  }

  it("reaches many assignments, takeovers and commits", () => {
    assert.isAbove(total.assignments, 50 * seeds)
    assert.isAbove(total.takeovers, 3 * seeds)
    assert.isAbove(total.shared, 100 * seeds)
  })
})
