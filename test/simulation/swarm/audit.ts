/** Reads every topic as a new consumer, and compares the result with what the applications were told. */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type Side } from "../migration/partition-pair.ts"
import { backOff } from "../transactions/requests.ts"
import { type Model } from "./model.ts"
import { findReordered } from "./order.ts"
import { type Contents, contentsAtSource, nameOf, type SentRecord } from "./records.ts"
import { read, within } from "./requests.ts"
import { type SwarmUser } from "./swarm.ts"

/** A bucket that has failed is left alone for up to a minute. */
const READ_MS_MAX = 70_000

/** Returns undefined, and reports a violation, if a consumer cannot reach the end of the partition. */
export const readPartition = Effect.fnUntraced(function* (
  user: SwarmUser,
  state: PartitionState
): Effect.fn.Return<Contents | undefined> {
  const { model } = user.swarm
  const [{ topic, partition }, contents] = [state, new Map<number, string>()]
  let offset = 0
  const readAll = Effect.gen(function* () {
    while ((offset = Math.max(offset, state.logStartOffset)) < state.highWatermark) {
      const fetched = yield* read(user, { topic: topic.name, partition }, offset)
      if (fetched === undefined) yield* backOff(user)
      for (const [at, name] of fetched?.contents ?? []) contents.set(at, name)
      offset = fetched?.nextOffset ?? offset
    }
    return true
  })
  if (yield* within(user, READ_MS_MAX, readAll)) return contents
  model.violate("acknowledged-lost", "a consumer cannot reach the end of a partition", topic.name, {
    partition,
    offset
  })
  for (const { record } of model.stored({ topicId: topic.topicId, partition })) record.excuses.add("reported")
  return undefined
})

export const audit = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm } = user
  const partitions = swarm.model.state
    .topics()
    .flatMap((topic) => topic.partitions)
    .filter(({ highWatermark }) => highWatermark > 0)
  const found = yield* Effect.forEach(partitions, (partition) => readPartition(user, partition))
  judge(
    swarm.model,
    found.filter((contents) => contents !== undefined)
  )
  for (const [at, { topic, partition }] of partitions.entries())
    swarm.jobs.checkFinished({ topicId: topic.topicId, partition }, found[at] ?? new Map())
  for (const topic of swarm.source.topics.values())
    for (const log of topic.partitions) checkOrder(swarm.model, contentsAtSource(log), "source")
})

const judge = (model: Model, partitions: ReadonlyArray<Contents>): void => {
  model.excuseReplaced()
  // A late record is appended when it is carried over.
  for (const { record, written } of model.stored())
    record.isUnordered ||= record.isFirstAtSource === true && !written.isCopy
  // After a forced promotion, it may repeat a record that an agent has written here, and compaction then keeps only that copy.
  const carried = new Set(
    model.stored().flatMap(({ record, offset, written }) => (written.isCarried ? `${offset} ${nameOf(record)}` : []))
  )
  for (const contents of partitions) {
    checkDuplicates(model, contents)
    checkOrder(model, new Map([...contents].filter(([offset, name]) => !carried.has(`${offset} ${name}`))), "meridian")
  }
  const names = new Set(partitions.flatMap((contents) => [...contents.values()]))
  const isReadable = (record: SentRecord): boolean =>
    names.has(nameOf(record)) ||
    (model.owners.get(record.topic) === "source" && model.namesAtSource(record).has(nameOf(record)))
  const stored = Map.groupBy(model.stored(), ({ record }) => record)
  for (const record of model.records.values()) {
    const { transaction, acknowledgedBy, isPromoted, excuses, mustSurvive } = record
    if (
      transaction?.hasLostPart &&
      transaction.outcome === "committed" &&
      excuses.has("abandoned") &&
      !isReadable(record)
    ) {
      model.violateFor(record, "torn", "a transaction commits after a part of it was given up")
    }
    if (excuses.size > 0 || isReadable(record)) continue
    // `promote --without-source` gives up the records that were not copied, or not copied again after a restart.
    const isCopied = stored.get(record)?.some(({ topicId }) => model.state.topicById(topicId) !== undefined)
    if (record.isFirstAtSource && !isCopied && model.requested.forcedPromotions.has(record.topic)) continue
    const suffix = mustSurvive ? ", although it was in a quorum topic at the disaster" : ""
    const facts = { acknowledgedBy, offsets: stored.get(record)?.map(({ offset }) => offset) }
    if (transaction?.outcome === "committed" && stored.get(record)?.some(({ isCommitted }) => isCommitted) === false) {
      model.violateFor(record, "lost-write", `a committed record is aborted later${suffix}`, facts)
    } else if (transaction?.records.some((other) => names.has(nameOf(other)) && other.isFedBeforeAbort !== true)) {
      model.violateFor(record, "torn", "only a part of a transaction is readable", facts)
    } else if ((transaction?.outcome ?? "committed") === "committed" && (acknowledgedBy === "meridian" || isPromoted)) {
      model.violateFor(record, "acknowledged-lost", `an acknowledged record is not readable${suffix}`, facts)
    }
  }
}

const checkOrder = (model: Model, contents: Contents, side: Side): void => {
  const found = findReordered([...contents.values()].flatMap((name) => model.records.get(name) ?? []))
  if (found !== undefined)
    model.violateFor(found.record, "order", "a producer's records are out of order", {
      side,
      after: found.after.number
    })
}

const checkDuplicates = (model: Model, contents: Contents): void => {
  for (const [name, copies] of Map.groupBy(contents, ([, each]) => each)) {
    const record = model.records.get(name)
    if (copies.length === 1 || record === undefined || record.producer === "plain") continue
    model.violateFor(record, "doubled", "a partition has a record of an idempotent producer twice", {
      offsets: copies.map(([offset]) => offset)
    })
  }
}
