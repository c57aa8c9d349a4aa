/**
 * Goal: assignments are complete, balanced, sticky and the same wherever they are made.
 * Method: seeded groups that go through many changes (members, subscriptions, partitions); after each the assignment is looked at.
 */
import { assert, describe, it } from "vitest"
import { type AssignedMember, type Assignor } from "#core/groups/rules/consumer/assignor.ts"
import { type TopicPartitions } from "#core/groups/rules/consumer/partitions.ts"
import { rangeAssignor } from "#core/groups/rules/consumer/range-assignor.ts"
import { uniformAssignor } from "#core/groups/rules/consumer/uniform-assignor.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { seededRandom } from "../../../../support/seeded-random.ts"

const topicId = (index: number): Uuid => String(index).padStart(32, "0")

const memberOf = (id: number, topics: ReadonlyArray<Uuid>, assigned: TopicPartitions = new Map()): AssignedMember => ({
  memberId: `m${String(id).padStart(3, "0")}`,
  instanceId: null,
  topics,
  assigned
})

const sizeOf = (assignment: TopicPartitions): number => {
  let size = 0
  for (const partitions of assignment.values()) size += partitions.length
  return size
}

const placesOf = (assignment: TopicPartitions): ReadonlyArray<string> =>
  Array.from(assignment).flatMap(([id, partitions]) => partitions.map((partition) => `${id}:${partition}`))

/** Every partition that someone subscribes to is one subscriber's; lists ascend. */
const checkComplete = (
  members: ReadonlyArray<AssignedMember>,
  partitionsOf: ReadonlyMap<Uuid, number>,
  assignments: ReadonlyArray<TopicPartitions>
): void => {
  const owned: Array<string> = []
  for (const [index, assignment] of assignments.entries()) {
    for (const [id, partitions] of assignment) {
      const ascends = partitions.every((partition, at) => at === 0 || partitions[at - 1]! < partition)
      const isMeant = members[index]!.topics.includes(id)
      assert(partitions.length > 0 && ascends && isMeant, `${id} of member ${index}: ${partitions.join()}`)
    }
    owned.push(...placesOf(assignment))
  }
  let total = 0
  for (const id of new Set(members.flatMap(({ topics }) => topics))) total += partitionsOf.get(id)!
  assert.deepStrictEqual([owned.length, new Set(owned).size], [total, total], "each partition is one member's")
}

/** No partition could go to another subscriber that has at least two fewer. */
const checkBalanced = (members: ReadonlyArray<AssignedMember>, assignments: ReadonlyArray<TopicPartitions>): void => {
  const loads = assignments.map(sizeOf)
  for (const [index, assignment] of assignments.entries()) {
    for (const id of assignment.keys()) {
      for (const [other, { topics }] of members.entries()) {
        if (loads[index]! - loads[other]! > 1) assert(!topics.includes(id), `topic ${id}: ${index} and ${other}`)
      }
    }
  }
}

interface Kinds {
  readonly mixed: boolean
  readonly assignor: Assignor
}

/** Members come and go, topics grow and appear. Gives each assignment, with what was before. */
const live = (
  seed: number,
  { mixed, assignor }: Kinds,
  look: (
    members: ReadonlyArray<AssignedMember>,
    partitionsOf: ReadonlyMap<Uuid, number>,
    assignments: ReadonlyArray<TopicPartitions>
  ) => void
): void => {
  const random = seededRandom(seed)
  const below = (count: number): number => Math.floor(random() * count)
  const partitionsOf = new Map(Array.from({ length: 1 + below(5) }, (_, index) => [topicId(index), 1 + below(12)]))
  const all = (): ReadonlyArray<Uuid> => [...partitionsOf.keys()]
  const some = (): ReadonlyArray<Uuid> => (mixed ? all().filter(() => random() < 0.6) : all())
  let nextId = 0
  let members = Array.from({ length: 1 + below(6) }, () => memberOf((nextId += 1), some()))
  for (let round = 0; round < 12; round += 1) {
    const assignments = assignor(members, partitionsOf)
    look(members, partitionsOf, assignments)
    members = members.map((member, index) => ({ ...member, assigned: assignments[index]! }))
    const dice = random()
    if (dice < 0.35) members.push(memberOf((nextId += 1), some()))
    else if (dice < 0.6 && members.length > 1) members.splice(below(members.length), 1)
    else if (dice < 0.8) partitionsOf.set(all()[below(partitionsOf.size)]!, 12 + round)
    else partitionsOf.set(topicId(partitionsOf.size), 1 + below(8))
    if (!mixed) members = members.map((member) => ({ ...member, topics: all() }))
  }
}

const SEEDS = 100

describe("assignor uniform", () => {
  it("is complete, and even but for one, where all subscribe to the same", () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      live(seed, { mixed: false, assignor: uniformAssignor }, (members, partitionsOf, assignments) => {
        checkComplete(members, partitionsOf, assignments)
        const loads = assignments.map(sizeOf)
        assert.isAtMost(Math.max(...loads) - Math.min(...loads), 1, `seed ${seed}`)
      })
    }
  })

  it("moves no partition that need not move, where all subscribe to the same", () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      live(seed, { mixed: false, assignor: uniformAssignor }, (members, partitionsOf, assignments) => {
        let kept = 0
        for (const [index, { assigned }] of members.entries()) {
          const now = new Set(placesOf(assignments[index]!))
          kept += placesOf(assigned).filter((place) => now.has(place)).length
        }
        // Each keeps up to its share; the shares that are one larger go to those who have as much.
        const had = members.map(({ assigned }) => sizeOf(assigned)).toSorted((a, b) => b - a)
        let total = 0
        for (const count of partitionsOf.values()) total += count
        const [share, larger] = [Math.floor(total / members.length), total % members.length]
        let most = 0
        for (const [index, count] of had.entries()) most += Math.min(count, share + (index < larger ? 1 : 0))
        assert.strictEqual(kept, most, `seed ${seed}`)
      })
    }
  })

  it("is complete, and no subscriber could take from another that has two more, where subscriptions differ", () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      live(seed, { mixed: true, assignor: uniformAssignor }, (members, partitionsOf, assignments) => {
        checkComplete(members, partitionsOf, assignments)
        checkBalanced(members, assignments)
      })
    }
  })

  it("gives each member what Kafka's assignor gives it", () => {
    type Partitions = Readonly<Record<number, ReadonlyArray<number>>>
    type Row = readonly [topics: ReadonlyArray<number>, had: Partitions, gets: Partitions]
    const mapOf = (partitions: Partitions): TopicPartitions =>
      new Map(Object.entries(partitions).map(([topic, list]) => [topicId(Number(topic)), list]))
    // By Kafka 4.3.1, whose hash tables have these members and topics in their order.
    const cases: ReadonlyArray<readonly [Readonly<Record<number, number>>, ReadonlyArray<Row>]> = [
      [
        { 1: 7 },
        [
          [[1], { 1: [0] }, { 1: [0] }],
          [[1], { 1: [1] }, { 1: [1, 3] }],
          [[1], { 1: [2] }, { 1: [2, 4] }],
          [[1], { 1: [5, 6] }, { 1: [5, 6] }]
        ]
      ],
      [
        { 1: 11, 2: 9 },
        [
          [[1, 2], { 1: [0, 1, 2, 3, 9] }, { 1: [0, 1, 2, 3, 4, 9] }],
          [[1, 2], { 1: [8], 2: [0, 1, 2, 3] }, { 1: [5, 6, 8], 2: [0, 1, 2, 3] }],
          [[1, 2], { 2: [4, 5, 6, 7, 8] }, { 1: [7, 10], 2: [4, 5, 6, 7, 8] }]
        ]
      ],
      [
        { 1: 1, 2: 3 },
        [
          [[2], {}, { 2: [0, 2] }],
          [[1, 2], {}, { 1: [0], 2: [1] }]
        ]
      ],
      [
        { 1: 10, 2: 6 },
        [
          [[1], { 2: [1, 5] }, { 1: [5, 6, 7, 8, 9] }],
          [[2], { 2: [2] }, { 2: [0, 2, 4] }],
          [[2], { 2: [3] }, { 2: [1, 3, 5] }],
          [[1], { 1: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9] }, { 1: [0, 1, 2, 3, 4] }]
        ]
      ]
    ]
    for (const [topics, rows] of cases) {
      const members = rows.map(([ids, had], index) => memberOf(index, ids.map(topicId), mapOf(had)))
      const partitionsOf = new Map(Object.entries(topics).map(([topic, count]) => [topicId(Number(topic)), count]))
      const expected = rows.map(([, , gets]) => mapOf(gets))
      assert.deepStrictEqual(uniformAssignor(members, partitionsOf), expected, JSON.stringify(topics))
    }
  })

  it("gives a partition that two claim to one, and forgets those that are gone", () => {
    const claimed = new Map([[topicId(0), [0, 1, 7]]])
    const members = [memberOf(1, [topicId(0)], claimed), memberOf(2, [topicId(0)], claimed)]
    const partitionsOf = new Map([[topicId(0), 4]])
    checkComplete(members, partitionsOf, uniformAssignor(members, partitionsOf))
  })
})

describe("assignor range", () => {
  it("is complete, and gives neighbours", () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      live(seed, { mixed: seed % 2 === 0, assignor: rangeAssignor }, (members, partitionsOf, assignments) => {
        checkComplete(members, partitionsOf, assignments)
        for (const assignment of assignments) {
          for (const partitions of assignment.values()) {
            assert(partitions.at(-1)! - partitions[0]! + 1 === partitions.length, partitions.join())
          }
        }
      })
    }
  })

  it("gives the same partitions of topics that are alike", () => {
    const topics = [topicId(0), topicId(1)]
    const members = [1, 2, 3].map((id) => memberOf(id, topics))
    for (const assignment of rangeAssignor(members, new Map(topics.map((id) => [id, 7])))) {
      assert.deepStrictEqual(assignment.get(topics[0]!), assignment.get(topics[1]!))
    }
  })

  it("puts static members first, in order of their instances", () => {
    const members = [memberOf(1, [topicId(0)]), { ...memberOf(9, [topicId(0)]), instanceId: "b" }]
    members.push({ ...memberOf(5, [topicId(0)]), instanceId: "a" })
    const assignments = rangeAssignor(members, new Map([[topicId(0), 3]]))
    assert.deepStrictEqual(
      assignments.map((assignment) => assignment.get(topicId(0))),
      [[2], [1], [0]]
    )
  })
})

it("an assignment that stays is the same object, and the same input gives the same output", () => {
  for (const assignor of [uniformAssignor, rangeAssignor]) {
    live(7, { mixed: true, assignor }, (members, partitionsOf, assignments) => {
      assert.deepStrictEqual(assignor(members, partitionsOf), assignments)
      const again = members.map((member, index) => ({ ...member, assigned: assignments[index]! }))
      for (const [index, assignment] of assignor(again, partitionsOf).entries()) {
        assert.strictEqual(assignment, assignments[index]!)
      }
    })
  }
})
