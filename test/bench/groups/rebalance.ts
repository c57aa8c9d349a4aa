/**
 * Measures how long a group of 3, 30 or 300 members in three regions takes to become stable, after it starts and after
 * a member leaves. The times are compared with a real Apache Kafka.
 *
 * The two sides take turns in each round, with the same clients (group-member.ts). All members of a group start at
 * once, without an initial rebalance delay. They send a heartbeat every 100 ms, because that is how they learn of a
 * rebalance. The target is 1.2 times Kafka's time plus one commit. The commit's latency is measured too, as an offset
 * commit from a client in the coordinator's region.
 */
import { delay } from "../../peers/child-process.ts"
import { type Benchmark, type Figures, isMet, median, printTable, rounded } from "../benchmark.ts"
import { GroupConnection, GroupMember, openAll } from "./group-member.ts"
import { type Side, withSides } from "./group-sides.ts"

const beatMs = 100
const stableDeadlineMs = 60_000
const sizes = [3, 30, 300]
const changes = { start: "from its start", leave: "from a leave" } as const
type Times = Readonly<Record<keyof typeof changes, number>>

export const rebalance: Benchmark = {
  name: "rebalance",
  needsKafka: false,
  run: ({ dir, quick }) => withSides(dir, (sides) => compare(sides, quick ? 1 : 9))
}

async function compare(sides: ReadonlyArray<Side>, rounds: number): Promise<Figures> {
  const commitMs = rounded(await commitOf(sides[0]!), 0)
  const rows = [["members", "stable", "Meridian ms", "Kafka ms", "bar ms", "met"]]
  const figures: Record<string, Figures> = {}
  for (const members of sizes) {
    const times = await alternate(sides, members, rounds)
    for (const [change, name] of Object.entries(changes)) {
      const [ms = 0, kafkaMs] = times.map((all) => rounded(median(all.map((each) => each[change as keyof Times])), 0))
      if (kafkaMs === undefined) {
        figures[`${change}-${members}`] = { ms }
        rows.push([String(members), name, String(ms), "-", "-", "-"])
        continue
      }
      const barMs = rounded(1.2 * kafkaMs + commitMs, 0)
      figures[`${change}-${members}`] = { ms, kafkaMs, barMs }
      rows.push([String(members), name, ...[ms, kafkaMs, barMs].map(String), isMet(ms, barMs)])
    }
  }
  printTable(rows)
  console.log(`  bar: 1.2 x Kafka + one commit, which takes ${commitMs} ms`)
  return { commitMs, ...figures }
}

/** Runs the rounds with the sides taking turns, and returns the times of each side. */
async function alternate(sides: ReadonlyArray<Side>, members: number, rounds: number) {
  const groups = await Promise.all(
    sides.map(async ({ places }) => ({ connections: await openAll(places, members), times: new Array<Times>() }))
  )
  // The first round warms up.
  for (let round = 0; round <= rounds; round += 1) {
    for (const { connections, times } of groups) times.push(await measure(connections, `${members}, ${round}`))
  }
  for (const { connections } of groups) for (const connection of connections) connection.close()
  return groups.map(({ times }) => times.slice(1))
}

async function commitOf({ places }: Side): Promise<number> {
  const connection = await GroupConnection.open(places[0]!)
  await connection.createTopic("one", 1)
  const timesMs: Array<number> = []
  for (let round = 0; round < 10; round += 1) {
    const startedAtMs = performance.now()
    await connection.commit({ groupId: "one", generation: -1, memberId: "" }, "one", 1, round)
    timesMs.push(performance.now() - startedAtMs)
  }
  connection.close()
  return median(timesMs.slice(1))
}

/** Starts a group, lets one member leave, and shuts the group down. Returns the times of the two rebalances. */
async function measure(connections: ReadonlyArray<GroupConnection>, groupId: string): Promise<Times> {
  const members = connections.map((connection) => new GroupMember(connection))
  const group = new BenchGroup(groupId)
  const start = await group.untilStable(() => group.begin(members))
  const leave = await group.untilStable(() => group.leave(members.at(-1)!))
  await group.end()
  return { start, leave }
}

/** A group whose members keep sending heartbeats and rejoining until they leave. */
class BenchGroup {
  private readonly groupId: string
  private readonly present = new Set<GroupMember>()
  private readonly lives: Array<Promise<void>> = []
  private readonly failure = Promise.withResolvers<never>()
  private generation = -1
  private confirmed: () => void = () => {}

  constructor(groupId: string) {
    this.groupId = groupId
  }

  /** Makes the change, and returns the time until all members share a newer generation. */
  async untilStable(change: () => Promise<void>): Promise<number> {
    const startedAtMs = performance.now()
    const stable = new Promise<number>((resolve) => {
      this.confirmed = () => resolve(performance.now() - startedAtMs)
    })
    const changed = change().then(() => stable)
    const late = delay(stableDeadlineMs).then(() => {
      throw new Error(`${this.groupId} is not stable within ${stableDeadlineMs} ms`)
    })
    return await Promise.race([changed, late, this.failure.promise])
  }

  begin(members: ReadonlyArray<GroupMember>): Promise<void> {
    for (const member of members) this.present.add(member)
    for (const member of members) {
      const life = this.goOn(member)
      life.catch(this.failure.reject)
      this.lives.push(life)
    }
    return Promise.resolve()
  }

  async leave(member: GroupMember): Promise<void> {
    this.present.delete(member)
    await member.leave()
  }

  async end(): Promise<void> {
    await Promise.all([...this.present].map((member) => this.leave(member)))
    await Promise.all(this.lives)
  }

  private async goOn(member: GroupMember): Promise<void> {
    while (this.present.has(member)) {
      if (!(await member.join(this.groupId))) continue
      this.look(member.generation)
      while (this.present.has(member) && (await member.beat())) await delay(beatMs)
    }
  }

  private look(generation: number): void {
    if (generation <= this.generation) return
    for (const member of this.present) if (member.generation !== generation) return
    this.generation = generation
    this.confirmed()
  }
}
