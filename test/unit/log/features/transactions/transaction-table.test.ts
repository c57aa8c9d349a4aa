/**
 * Goal: the table of transactional ids is the same on every agent, whether it applied the entries or loaded a checkpoint.
 * Method: seeded random histories of three producers, with resent commands, small limits and several commands per entry.
 */
import { assert, it, onTestFinished, vi } from "vitest"
import { checkpointSlices, encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { type Command, isGroupCommand, type SentCommand } from "#core/log/format/command.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { applyRow, type MutableLogState } from "#core/log/state/log-state.ts"
import { OpenTransaction } from "#core/log/features/transactions/open-transaction.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import { scaled } from "../../../../support/random-runs.ts"
import { restored } from "../../checkpoint/checkpoint-builders.ts"
import { NOW_MS, randomOf, rowAfter, TOPIC } from "../../log-builders.ts"
import { GROUP, offsetOf, placeOf, ProducerDriver, producerOf, stateWithTransactions } from "./transaction-driver.ts"

const nextCommand = (state: MutableLogState, random: () => number): Command => {
  const whole = (max: number): number => Math.floor(random() * max)
  const producer = new ProducerDriver(state, whole(2) === 0 ? 1 : 2, `producer-${whole(3)}`)
  const { commands, transactionalId } = producer
  if (state.transactions.get(transactionalId) === undefined) return commands.init({ owner: [undefined, 7][whole(2)] })
  const ofGroup = { epoch: state.epoch, groupId: GROUP, offsets: [offsetOf(whole(100), whole(2))] }
  const choices: ReadonlyArray<() => Command> = [
    () => commands.init({ current: whole(2) === 0 ? undefined : producer.identity }),
    () => commands.add({ partitions: [placeOf(whole(2))] }),
    () => commands.produce(whole(2), {}, whole(2)),
    () => commands.produce(0, {}, whole(2)),
    () => commands.stage(0, ofGroup),
    () => commands.stage(0, ofGroup),
    () => commands.end(whole(3) === 0 ? "aborted" : "committed"),
    () => commands.end("committed"),
    () => (whole(2) === 0 ? commands.timeOut() : commands.abortMarker()),
    () => ({ kind: "commit-offsets", ...ofGroup }),
    () => ({ kind: "remove-offsets", ...ofGroup, committedByMs: NOW_MS, includesStaged: whole(2) === 0 }),
    () => ({ kind: "expire-transactional-ids", transactionalIds: [transactionalId], seenSeq: state.seq })
  ]
  return choices[whole(choices.length)]!()
}

/** Checks that a partition has an open transaction only if the table has it too, and that the totals are right. */
const assertConsistent = ({ transactions, topicById }: Pick<MutableLogState, "transactions" | "topicById">): void => {
  for (const { partition, transactions: stored } of topicById(TOPIC)!.partitions) {
    for (const producerId of stored?.open.keys() ?? []) {
      assert.isTrue(transactions.ofProducer(producerId)?.open?.hasPartition(placeOf(partition)))
    }
  }
  const all = [...transactions.values()]
  const open = all.flatMap((producer) => producer.open ?? [])
  assert.equal(transactions.count, all.length)
  assert.equal(transactions.countOf(7), all.filter(({ owner }) => owner === 7).length)
  assert.equal(
    transactions.openBytes,
    open.reduce((sum, { bytes }) => sum + bytes, 0)
  )
  assert.sameMembers(
    [...transactions.stagingFor(GROUP)],
    open.filter((each) => each.hasGroup(GROUP))
  )
}

it("has the same state after a checkpoint, and its commands and results survive their encoding", () => {
  onTestFinished(changeLimits({ producerEpochMax: 2 }))
  const random = randomOf(20_261_226)
  const seen = new Set<string>()
  for (let history = 0; history < scaled(6); history += 1) {
    const state = stateWithTransactions()
    let follower = restored(encodeCheckpoint(state))
    const sent: Array<Command> = []
    const entries = new Map<number, Uint8Array>()
    for (let entry = 0; entry < 40; entry += 1) {
      const commands = Array.from({ length: 1 + Math.floor(random() * 3) }, () =>
        sent.length > 0 && random() < 0.15
          ? sent.at(-1 - Math.floor(random() * Math.min(8, sent.length)))!
          : nextCommand(state, random)
      )
      sent.push(...commands)
      const before = digest(state)
      const { effects, results } = decide(state, commands, { nowMs: NOW_MS + entry })
      assert.equal(digest(state), before, "deciding does not modify the log state")
      assert.deepEqual(decide(follower, commands, { nowMs: NOW_MS + entry, entries }).results, results)
      for (const [index, command] of commands.entries()) {
        const result = results[index]!
        if ("result" in result) seen.add(result.result)
        if (isGroupCommand(command)) continue
        const arrived = decodeCommand(encodeCommand(command as SentCommand))
        assert.deepEqual(arrived, command)
        assert.deepEqual(decodeResult(arrived, encodeResult(arrived, result as never)), result as never)
      }
      const row = rowAfter(state, effects)
      entries.set(row.seq, row.entry)
      for (const each of [state, follower]) applyRow(each, row)
      assert.equal(digest(follower), digest(state), `history ${history}, entry ${entry}`)
      assertConsistent({ transactions: state.transactions, topicById: (topicId) => state.topicById(topicId) })
      if (entry % 7 === 0) follower = restored(encodeCheckpoint(state))
    }
  }
  assert.includeMembers([...seen], ["done", "fenced", "unknown-producer", "invalid-state", "stale"])
})

it("does not change a checkpoint that is being written when its open transactions grow", () => {
  const producer = producerOf(2)
  producer.stage(1)
  const before = digest(producer.state)
  const slices = checkpointSlices(producer.state)
  let step = slices.next()
  producer.stage(2)
  producer.produce(0)
  while (step.done !== true) step = slices.next()
  assert.equal(digest(restored(step.value.chunks)), before)
})

it("adds a partition to a transaction without visiting the transaction's groups", () => {
  const producer = producerOf(1)
  producer.add({ partitions: [], groupIds: ["first", "second"] })
  const groupIds = vi.spyOn(OpenTransaction.prototype, "groupIds")
  onTestFinished(() => groupIds.mockRestore())
  const { transactions } = producer.state
  transactions.noteRecords(producer.identity.producerId, placeOf(0), { seq: producer.state.seq, atMs: NOW_MS })
  assert.isTrue(producer.known.open!.hasPartition(placeOf(0)))
  assert.equal(groupIds.mock.calls.length, 0)
})

it("examines each committed partition once, however many transactions include the group", () => {
  const state = stateWithTransactions()
  const producers = ["a", "b", "c"].map((transactionalId) => producerOf(2, state, transactionalId))
  for (const producer of producers) producer.stage(1)
  let reads = 0
  const counted = (partition: number) => ({
    topicId: TOPIC,
    get partition() {
      reads += 1
      return partition
    }
  })
  state.transactions.discardStaged(GROUP, [0, 1, 2, 3].map(counted))
  assert.equal(reads, 4)
  for (const { known } of producers) assert.isUndefined(known.open!.offsetOf(GROUP, placeOf(0)))
})
