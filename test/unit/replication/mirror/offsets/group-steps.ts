/** The steps that the tests of committed offsets share. Offset 20 in this cluster is offset 15 at the source. */
import { memberKey } from "#core/groups/rules/consumer/consumer-group.ts"
import { GROUP } from "../../../log/features/transactions/transaction-driver.ts"
import { World } from "./offsets-world.ts"

/** Offsets 10 to 14 are markers and aborted records. */
export const shifted = (): World => {
  const world = new World()
  world.startController()
  world.feed([
    [15, 10],
    [30, 25]
  ])
  return world
}

export const offsetsOf = ({ committed, source }: World) => [committed?.offset, source.committed?.offset]

export const commitThere = ({ source }: World, offset: number): void =>
  void (source.committed = { offset, metadata: "" })

const setMember = (world: World, record: Uint8Array | undefined): void => {
  const records = [[memberKey("m"), record]] as const
  world.submit({ kind: "change-group", epoch: world.state.epoch, groupId: GROUP, records, ends: false })
}
export const join = (world: World): void => setMember(world, Uint8Array.of(1))
export const leave = (world: World): void => setMember(world, undefined)

/** Returns the offsets after both directions have run twice. */
export const sync = async (world: World) => {
  for (let round = 0; round < 2; round++) {
    await world.followOffsets()
    await world.feedOffsets()
  }
  return offsetsOf(world)
}

/** The group has offset 2 in both clusters. */
export const synced = async (): Promise<World> => {
  const world = shifted()
  commitThere(world, 2)
  await sync(world)
  return world
}
