/**
 * Goal: whatever clients, the log and coordinators do, groups keep what they promise, and come to rest when it ends.
 * Method: seeded walks of clients (dynamic, static, crashing, freezing, looping) over a coordinator whose entries settle late
 * or not at all, and that is replaced by another one, which loads what the log holds; WalkChecker looks at every step. In the
 * calm at the end all good clients must share all partitions; when all are gone nothing may be left, in memory and in the log.
 */
import { assert, describe, it } from "vitest"
import { type GroupAction, type JoinRequest } from "#core/groups/rules/group-types.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { scaled, testSeed } from "../../../support/random-runs.ts"
import { type Persist } from "./group-log.ts"
import { type Asked, WalkChecker } from "./walk-checker.ts"
import { type ClientKind, type ClientWorld, PARTITIONS, REBALANCE_MS, WalkClient } from "./walk-client.ts"
import { defaultGroupSettings, noTopics } from "./default-settings.ts"
import { Walk } from "./walk.ts"

const GROUPS = ["g0", "g1"]
const settings = {
  ...defaultGroupSettings,
  initialRebalanceDelayMs: 500,
  maxSize: 6,
  sessionTimeoutMinMs: 1_000,
  sessionTimeoutMaxMs: 1_800_000
}
type Answered = Extract<GroupAction, { token: number }>

class ClassicWalk extends Walk implements ClientWorld {
  readonly checker = new WalkChecker()
  readonly clients: Array<WalkClient> = []
  groups = new Groups(settings, noTopics)
  private readonly callbacks = new Map<number, (action: Answered) => void>()
  private lastToken = 0

  constructor(seed: number) {
    super(seed, { confirmationMs: 40, slowConfirmationMs: 5_000, betweenFaultsMs: 4_000 })
    for (const [index, kind] of this.kinds().entries()) {
      const groupId = GROUPS[index % GROUPS.length]!
      const client = new WalkClient(this, `c${index}`, groupId, this.chance(0.4), this.chance(0.3) ? 3 : 9, kind)
      this.clients.push(client)
      this.after(this.random() * 3_000, () => client.start())
    }
  }

  private kinds(): Array<ClientKind> {
    return Array.from({ length: 8 }, () =>
      this.chance(0.75) ? "good" : this.chance(0.5) ? "neverSyncs" : "joinsInLoop"
    )
  }

  /** Sends a request. The request or its response may be lost. */
  private request(
    asked: Omit<Asked, "atMs">,
    call: (token: number) => ReadonlyArray<GroupAction>,
    answered: (action: Answered) => void
  ): void {
    if (this.isRough && this.chance(0.02)) return
    this.after(1 + 20 * this.random(), () => {
      this.lastToken += 1
      const token = this.lastToken
      this.checker.ask(token, { ...asked, atMs: this.nowMs })
      this.callbacks.set(token, answered)
      this.take(call(token))
    })
  }

  join(_: WalkClient, request: JoinRequest, answered: Parameters<ClientWorld["join"]>[2]): void {
    const { groupId, memberId } = request
    this.request(
      { kind: "join", groupId, memberId, generation: -1, request },
      (token) => this.groups.join(token, request, this.nowMs),
      (action) => action.kind === "joinResponse" && answered(action.response)
    )
  }

  sync(client: WalkClient, assigned: Map<string, Uint8Array>, answered: Parameters<ClientWorld["sync"]>[2]): void {
    const { groupId, memberId, generation, instanceId } = client
    const assignments = Array.from(assigned, ([id, assignment]) => ({ memberId: id, assignment }))
    const request = { groupId, version: 4, memberId, generationId: generation, instanceId, assignments }
    this.request(
      { kind: "sync", groupId, memberId, generation },
      (token) => this.groups.sync(token, { ...request, protocolType: "walk", protocolName: null }, this.nowMs),
      (action) => action.kind === "syncResponse" && answered(action.response)
    )
  }

  heartbeat(client: WalkClient, answered: (errorCode: number) => void): void {
    const { groupId, memberId, generation, instanceId } = client
    this.request(
      { kind: "heartbeat", groupId, memberId, generation },
      (token) => this.groups.heartbeat(token, { groupId, memberId, generationId: generation, instanceId }, this.nowMs),
      (action) => action.kind === "heartbeatResponse" && answered(action.errorCode)
    )
  }

  leave(client: WalkClient): void {
    const { groupId, memberId, generation, instanceId } = client
    const members = [{ memberId, instanceId, reason: null }]
    this.request(
      { kind: "leave", groupId, memberId, generation },
      (token) => this.groups.leave(token, { groupId, members }, this.nowMs),
      () => {}
    )
  }

  commit(client: WalkClient): number {
    const { groupId, memberId, generation: generationId, instanceId } = client
    const claim = { groupId, version: 9, memberId, instanceId, generationId, partitions: [] }
    return this.groups.mayCommit(claim, this.nowMs)
  }

  private delete(groupId: string): void {
    this.request(
      { kind: "delete", groupId, memberId: "", generation: -1 },
      (token) => this.groups.delete(token, groupId, this.nowMs),
      () => {}
    )
  }

  protected take(actions: ReadonlyArray<GroupAction>): void {
    for (const action of actions) {
      if (action.kind === "schedule") this.schedule(action.groupId, action.atMs)
      else if (action.kind === "persist") this.append(action)
      else if (action.kind !== "rebalancing") this.response(action)
    }
    this.checker.state(this.groups, this.wakes, this.nowMs)
  }

  private response(action: Answered): void {
    this.checker.answered(action, this.groups)
    const answered = this.callbacks.get(action.token)!
    this.callbacks.delete(action.token)
    if (this.isRough && this.chance(0.02)) return
    this.after(1 + 20 * this.random(), () => answered(action))
  }

  protected override append(entry: Persist): void {
    if (entry.ends) this.checker.groupEnded(entry.groupId)
    super.append(entry)
  }

  protected get unanswered(): number {
    return this.checker.unanswered
  }

  protected makeSuccessor(): Groups {
    this.checker.coordinator += 1
    return new Groups(settings, noTopics)
  }

  protected trouble(): void {
    const client = this.clients[Math.floor(this.random() * this.clients.length)]!
    const dice = this.random()
    if (dice < 0.06) this.takeOver()
    else if (dice < 0.1) this.delete(client.groupId)
    else if (dice < 0.14) this.take(this.groups.collect(client.groupId, this.nowMs))
    else if (!client.isAlive) client.start()
    else if (dice < 0.4) client.crash()
    else if (dice < 0.6) client.leave()
    else if (dice < 0.8) client.changeMetadata()
    else client.join()
  }

  /** Ends all faults, and crashes the clients that misbehave. */
  calm(): void {
    this.isRough = false
    for (const client of this.clients) {
      if (client.kind !== "good") client.crash()
      else if (!client.isAlive) client.start()
    }
    this.run(REBALANCE_MS * 10)
  }

  /** Crashes all clients, and continues to delete groups and replace coordinators. */
  deserted(): void {
    for (const client of this.clients) client.crash()
    this.givenUpPart = 0.4
    for (let step = 0; step < 100; step += 1) {
      this.run(this.random() * 1_000)
      const client = this.clients[Math.floor(this.random() * this.clients.length)]!
      const dice = this.random()
      if (dice < 0.1) this.delete(client.groupId)
      else if (dice < 0.15) this.takeOver()
      else if (dice < 0.35) client.start()
      else client.leave()
    }
  }

  end(): void {
    this.isRough = false
    for (const client of this.clients) client.crash()
    this.run(400_000)
  }
}

const checkShared = (walk: ClassicWalk): void => {
  for (const groupId of GROUPS) {
    const clients = walk.clients.filter((client) => client.groupId === groupId && client.isAlive)
    if (clients.length === 0) continue
    const group = walk.groups.get(groupId)!
    assert(group.type === "classic")
    assert.strictEqual(group.state, "Stable", groupId)
    assert.sameMembers(
      [...group.members.keys()],
      clients.map(({ memberId }) => memberId)
    )
    const partitions = clients.flatMap(({ assignment, generation }) => {
      assert.strictEqual(generation, group.generation)
      return assignment!.split("/")[4]!.split(",").map(Number)
    })
    assert.deepStrictEqual(
      partitions.toSorted((a, b) => a - b),
      Array.from({ length: PARTITIONS }, (_, index) => index)
    )
  }
}

const walkOnce = (seed: number): ClassicWalk => {
  const walk = new ClassicWalk(seed)
  walk.rough(120_000)
  if (seed % 2 === 0) {
    walk.calm()
    checkShared(walk)
  } else walk.deserted()
  walk.end()
  assert.strictEqual(walk.checker.unanswered, 0, "all are answered")
  assert.deepStrictEqual(walk.groups.used, { members: 0, bytes: 0 })
  assert.strictEqual(walk.groups.unresolvedCount, 0)
  for (const group of walk.groups.all()) assert.strictEqual(group.state, "Empty")
  for (const groupId of walk.log.groups.keys())
    assert.strictEqual(walk.log.snapshot(groupId).members.length, 0, `${groupId} is empty in the log`)
  return walk
}

describe("a walk of groups", () => {
  const seeds = scaled(10)
  const first = testSeed()
  const total = { assignments: 0, generations: 0, takeovers: 0 }
  for (let seed = first; seed < first + seeds; seed += 1) {
    it(`with seed ${seed}`, () => {
      const { checker, takeovers } = walkOnce(seed)
      total.assignments += checker.counts.assignments
      total.generations += checker.counts.generations
      total.takeovers += takeovers
    })
  }

  it("reaches many generations, assignments and takeovers", () => {
    assert.isAbove(total.generations, 20 * seeds)
    assert.isAbove(total.assignments, 40 * seeds)
    assert.isAbove(total.takeovers, seeds)
  })
})
