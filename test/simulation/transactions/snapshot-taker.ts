/** An operator who creates snapshots of random topics, compares the reported ranges with the log, and deletes them. */
import { Effect, Result } from "effect"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Created, type SnapshotRanges } from "#replication/snapshots/snapshot-requests.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Actor } from "../workload/actor.ts"
import { backOff } from "./requests.ts"
import { type SnapshotHistory, type TakenSnapshot } from "./snapshots.ts"

/** Several of these actors may run at once, so that snapshots overlap and wait for each other. */
export const takeSnapshots = Effect.fnUntraced(function* (actor: Actor, snapshots: SnapshotHistory) {
  const { random, truth } = actor
  for (let round = 0; ; round++) {
    yield* Effect.sleep(random.between(0, 2_500))
    if (actor.isOver()) return
    const name = `${actor.name}.${round}`
    const live = [...truth.topics.values()].filter((topic) => !topic.isDeleted && !isInternalTopic(topic.name))
    const topics = random.sample(live, random.whole(1, live.length)).map((topic) => topic.name)
    const times = { ttlMs: random.pick([1_000, 4_000]), waitMs: random.pick([150, 1_000, 4_000]) }
    const created = (yield* send(actor, { action: "create", name, topics, ...times })) as Created | undefined
    if (created !== undefined && created.outcome !== "timed-out") checkRanges(created.snapshot, snapshots)
    yield* Effect.sleep(random.between(0, 1_500))
    while (snapshots.exists(name)) {
      yield* send(actor, { action: "delete", name })
      yield* backOff(actor)
    }
  }
})

/** Returns the command's result, or undefined if the command has failed. */
const send = Effect.fnUntraced(function* ({ client }: Actor, args: object) {
  const request = { command: "snapshot", arguments: JSON.stringify(args) }
  const sent = yield* Effect.result(client.ask(ClusterCommand, 0, request))
  if (Result.isFailure(sent) || sent.success.answer.errorCode !== errorCodes.NONE) return undefined
  return JSON.parse(Buffer.from(sent.success.answer.result).toString()) as unknown
})

const checkRanges = ({ name, topics }: SnapshotRanges, snapshots: SnapshotHistory): void => {
  const textOf = (ranges: Iterable<{ readonly startOffset: number; readonly endOffset: number }>): string =>
    Array.from(ranges, ({ startOffset, endOffset }) => `${startOffset}-${endOffset}`).join()
  const reported = textOf(topics.flatMap(({ partitions }) => partitions))
  const isReported = (taken: TakenSnapshot): boolean =>
    taken.name === name && textOf(taken.ranges.values()) === reported
  if (snapshots.taken.some(isReported)) return
  throw new CheckFailed("snapshot-whole", "the reported ranges are not those of the log", { name, reported })
}
