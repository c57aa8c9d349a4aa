/** A consumer that keeps its position in memory, also while the database is rebuilt. It must skip no record of the log. */
import { Effect } from "effect"
import { nameOf } from "./records.ts"
import { read, within } from "./requests.ts"
import { type SwarmUser } from "./swarm.ts"

const FETCH_MS_MAX = 5_000

interface Position {
  offset: number
  /** The names of the records that it has received, by offset. */
  readonly seen: Map<number, string>
}

/** It reads the first partition. Like Kafka's consumers, it starts again when the name has a new topic id. */
export const followTopic = Effect.fnUntraced(function* (user: SwarmUser, topic: string) {
  const { swarm, random } = user
  const positions = new Map<string, Position>()
  for (const { model } = swarm; !swarm.isOver;) {
    yield* Effect.sleep(random.between(0, 800) * swarm.pace)
    const state = model.state.topicByName(topic)
    if (state === undefined) continue
    const { topicId, partitions } = state
    const position = positions.getOrInsert(topicId, { offset: 0, seen: new Map() })
    const offset = Math.max(position.offset, partitions[0]!.logStartOffset)
    const fetched = yield* within(user, FETCH_MS_MAX, read(user, { topic, partition: 0 }, offset))
    if (fetched === undefined || model.state.topicByName(topic)?.topicId !== topicId) continue
    for (const [at, name] of fetched.contents) position.seen.set(at, name)
    position.offset = fetched.nextOffset
    checkSeen(user, topicId, position)
  }
})

const checkSeen = ({ swarm: { model } }: SwarmUser, topicId: string, { offset: end, seen }: Position): void => {
  const committed = model.stored({ topicId, partition: 0 }).filter(({ isCommitted }) => isCommitted)
  // A retry without idempotence can store a record twice, and compaction then removes the first copy.
  const isCompacted = model.state.topicById(topicId)!.configs.get("cleanup.policy")?.includes("compact") === true
  const lastOffsets = new Map(committed.map(({ record, offset }) => [record, offset]))
  const passed = committed
    .filter(({ offset, record }) => offset < end && seen.get(offset) !== nameOf(record))
    .filter(({ offset, record }) => !isCompacted || seen.has(offset) || lastOffsets.get(record) === offset)
  if (passed.some(({ record }) => record.excuses.size === 0)) model.excuseReplaced()
  for (const { record, offset } of passed) {
    if (record.excuses.size === 0 || seen.has(offset))
      model.violateFor(record, "offsets-once", "a running consumer skips a record", { offset, seen: seen.get(offset) })
  }
}
