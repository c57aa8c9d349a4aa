/**
 * Measures what classic groups cost their coordinator, without the network and the log: the memory of an idle group and
 * of a member, and the time of a heartbeat and of a whole rebalance, in which all members join and sync.
 *
 * Method: memory is read after loading 10,000 groups and running a garbage collection. Rebalance times are medians over
 * the rounds after a warm-up. Run it with `npm run bench -- groups`.
 */
import { encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { type GroupAction, type GroupSnapshot } from "#core/groups/rules/group-types.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { type BenchmarkOptions, type Figures, median, printTable, rounded } from "../benchmark.ts"
import { usedBytesNow } from "../../support/collect-garbage.ts"
import { defaultGroupSettings } from "../../unit/groups/rules/default-settings.ts"

const GROUPS = 10_000
const SIZES = [3, 30, 300]
const ROUNDS = 15

const memberId = (index: number): string =>
  `consumer-group-1-00000000-0000-0000-0000-${String(index).padStart(12, "0")}`
const groupId = (index: number): string => `group-${index}`

/** Builds the persisted form of a group that consumes one topic. As with real requests, groups share no strings. */
const snapshotOf = (members: number): GroupSnapshot => ({
  protocolType: "consumer",
  generation: 3,
  protocol: members === 0 ? null : "range",
  leader: members === 0 ? null : memberId(0),
  members: Array.from({ length: members }, (_, index) => ({
    memberId: memberId(index),
    instanceId: null,
    clientId: `consumer-group-${index}`,
    clientHost: "/10.0.0.1",
    rebalanceTimeoutMs: 300_000,
    sessionTimeoutMs: 45_000,
    subscription: new Uint8Array(40),
    assignment: new Uint8Array(60)
  }))
})

/** Loads `count` groups of `members` members each into a coordinator's state. */
export const load = (count: number, members: number): Groups => {
  const groups = new Groups(defaultGroupSettings)
  const records = new Map([["classic", encodeGroupSnapshot(snapshotOf(members))]])
  for (let index = 0; index < count; index += 1) groups.load(groupId(index), records, 0)
  return groups
}

const loaded = (members: number): { readonly groups: Groups; readonly bytes: number } => {
  const before = usedBytesNow()
  const groups = load(GROUPS, members)
  return { groups, bytes: (usedBytesNow() - before) / GROUPS }
}

const heartbeatMicros = (groups: Groups, rounds: number): number => {
  const beat = { generationId: 3, memberId: memberId(0), instanceId: null }
  const startedMs = performance.now()
  for (let round = 0; round < rounds; round += 1) {
    for (let index = 0; index < GROUPS; index += 1) {
      groups.heartbeat(1, { ...beat, groupId: groupId(index) }, round)
    }
  }
  return ((performance.now() - startedMs) * 1_000) / (rounds * GROUPS)
}

const rebalanceMs = (members: number): number => {
  const groups = new Groups({ ...defaultGroupSettings, initialRebalanceDelayMs: 0 })
  const protocols = ["range", "cooperative-sticky"].map((name) => ({ name, metadata: new Uint8Array(60) }))
  const ids: Array<string> = []
  let leader = ""
  const take = (actions: ReadonlyArray<GroupAction>): void => {
    for (const action of actions) {
      if (action.kind === "persist") take(groups.confirmed(action.id, 0, 0))
      if (action.kind !== "joinResponse") continue
      ids.push(action.response.memberId)
      leader = action.response.leader
    }
  }
  const client = { version: 3, memberId: "", instanceId: null, clientId: "c", clientHost: "/h", reason: null }
  const timeouts = { sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 300_000, protocolType: "consumer" }
  const startedMs = performance.now()
  for (let token = 1; token <= members; token += 1) {
    take(groups.join(token, { ...client, ...timeouts, groupId: "g", protocols, freshId: String(token) }, 0))
  }
  // The members that join after the first one extend the initial rebalance delay once.
  for (let wakes = 0; wakes < 2; wakes += 1) take(groups.wake("g", 0))
  const assignments = ids.map((id) => ({ memberId: id, assignment: new Uint8Array(60) }))
  const sync = { groupId: "g", version: 4, generationId: 1, instanceId: null, protocolType: null, protocolName: null }
  for (const id of [...ids].toReversed()) {
    take(groups.sync(1, { ...sync, memberId: id, assignments: id === leader ? assignments : [] }, 0))
  }
  const tookMs = performance.now() - startedMs
  if (ids.length !== members || groups.get("g")?.state !== "Stable") throw new Error("the group is not stable")
  return tookMs
}

export const run = ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const { bytes: idleBytes } = loaded(0)
  const { groups, bytes } = loaded(3)
  const figures: Record<string, number> = {
    idleGroupBytes: rounded(idleBytes, 0),
    memberBytes: rounded((bytes - idleBytes) / 3, 0),
    heartbeatMicros: rounded(heartbeatMicros(groups, quick ? 2 : 20))
  }
  for (const size of SIZES) {
    rebalanceMs(size)
    const rounds = Array.from({ length: quick ? 3 : ROUNDS }, () => rebalanceMs(size))
    figures[`rebalanceOf${size}Ms`] = rounded(median(rounds), 3)
  }
  printTable([["", "figure"], ...Object.entries(figures).map(([name, value]) => [name, String(value)])])
  return Promise.resolve(figures)
}
