/** Applies the commands of an incomplete rebuild to the database of a playground whose agents are down. */
import { join } from "node:path"
import { Effect, Layer } from "effect"
import * as entropy from "#backends/entropy.ts"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import { type Command } from "#core/log/format/command.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { checkedEntry } from "#core/log/state/log-state.ts"
import { FollowedLog, layer } from "#core/log/tail/followed-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Cluster } from "../harness.ts"

const submitAll = Effect.gen(function* () {
  const { tail, writer } = yield* FollowedLog
  const { state } = tail
  const transactionalIds = Array.from(state.transactions.values(), ({ transactionalId }) => transactionalId)
  const partitions = state
    .storedTopics()
    .flatMap(({ topicId, partitions: all }) => all.map(({ partition }) => ({ topicId, partition })))
  const commands: readonly Command[] = [
    { kind: "expire-transactional-ids", transactionalIds, seenSeq: state.seq },
    { kind: "skip-offsets", partitions, count: 10 ** 12 },
    { kind: "note-lost-batches" }
  ]
  const { effects } = decide(state, commands, { nowMs: state.timeMs })
  yield* writer.append(checkedEntry(state, effects, state.epoch), { epoch: state.epoch, isKept: true })
})

export function rebuildWithGaps({ dir }: Cluster): Promise<void> {
  const store = Layer.effect(MetadataStore, SqliteMetadata.make({ file: join(dir, "metadata.db"), fsync: false }))
  return Effect.runPromise(Effect.provide(submitAll, Layer.provide(layer({ shard: 0 }), [store, entropy.layer])))
}
