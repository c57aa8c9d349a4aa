/** Writes bytes.json: `node test/goldens/format-5/write.ts`. Do not run it after the format has been released. */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { encodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type Command, type SentCommand } from "#core/log/format/command.ts"
import { encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { packIdOf } from "#core/log/features/inline/format.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { buildPack } from "#core/log/upkeep/pack-builder.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  idOf,
  NOW_MS,
  runOf,
  TOPIC
} from "../../unit/log/log-builders.ts"
import { AbortList } from "#core/log/state/transaction-log.ts"

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex")
const state = createLogState(0)
const entries: Array<string> = []
const commands: Array<readonly [command: string, result: string]> = []

const append = (effects: ReadonlyArray<LogEffect>): void => {
  entries.push(hex(encodeEntry(effects)))
  applyEffects(state, effects)
}

const apply = (command: Command) => {
  const { effects, results } = decide(state, [command], { nowMs: NOW_MS + state.seq })
  assert(effects.length > 0, `${command.kind} has no effect: ${JSON.stringify(results)}`)
  append(effects)
  return results[0]!
}

const send = (command: SentCommand): void =>
  void commands.push([hex(encodeCommand(command)), hex(encodeResult(command, apply(command)))])

const init = (transactionalId: string): void =>
  send({ kind: "init-producer", transactionalId, owner: 7, timeoutMs: 60_000, current: undefined, seenSeq: state.seq })

const requestOf = (transactionalId: string) => {
  const { producerId, producerEpoch } = state.transactions.get(transactionalId)!
  return { transactionalId, producerId, producerEpoch, seenSeq: state.seq }
}

/** Writes three records to partition 0. */
const produce = (transactionalId: string): void => {
  const { producerId, producerEpoch, seenSeq } = requestOf(transactionalId)
  const transaction = { kind: "records", seenSeq, addsPartition: true } as const
  send(
    commitOf(seenSeq, [runOf([batchOf({ producerId, producerEpoch, baseSequence: 0, offsetCount: 3, transaction })])])
  )
}

const stage = (transactionalId: string, offset: number): void => {
  const offsets = [{ topicId: TOPIC, partition: 1, offset, leaderEpoch: 2, metadata: "note", expiresAtMs: -1 }]
  apply({
    kind: "stage-offsets",
    ...requestOf(transactionalId),
    epoch: state.epoch,
    groupId: "ledger",
    offsets,
    addsGroup: true
  })
}

append([{ kind: "genesis", clusterId: idOf("cluster", 1) }])
apply(createTopicOf("orders"))
apply({ kind: "raise-format", level: 5 })
for (const transactionalId of ["payments", "audit", "idle"]) init(transactionalId)
produce("payments")
stage("payments", 40)
send({ kind: "end-transaction", ...requestOf("payments"), outcome: "committed", bumpsEpoch: true })
produce("payments")
send({ kind: "abort-transaction", ...requestOf("payments") })
const address = { segmentId: packIdOf(idOf("segment", 1_000)), createdAtMs: NOW_MS, bucketSet: "quorum" }
const { pack, chunks } = buildPack(state, address)
apply({ kind: "pack-runs", pack: { ...pack, ackedBuckets: ["east", "west"] } })
produce("audit")
const place = { topicId: TOPIC, partition: 1 }
send({ kind: "extend-transaction", ...requestOf("audit"), partitions: [place], groupIds: ["reports"] })
const { transactionalId: _, ...auditor } = requestOf("audit")
send({ kind: "write-abort-marker", ...auditor, topicId: TOPIC, partition: 0 })
send({ kind: "expire-transactional-ids", transactionalIds: ["idle"], seenSeq: state.seq })
produce("payments")
stage("payments", 50)

const resident = new AbortList([
  { producerId: 1, firstOffset: 4, lastOffset: 7 },
  { producerId: 2, firstOffset: 2, lastOffset: 11 }
])
const aborts = { resident, cleanedOffset: 0, pagedOffset: 0, sealedCount: 2, sealedStableOffset: 12 }
const { page } = encodeAbortPage(abortPageKeyOf(TOPIC, 0), aborts, 0)
const bytes = {
  entries,
  checkpoint: encodeCheckpoint(state).map(hex),
  commands,
  pack: hex(Buffer.concat(chunks)),
  abortPage: { ...page, page: hex(page.page) }
}
writeFileSync(new URL("bytes.json", import.meta.url), `${JSON.stringify(bytes, undefined, 2)}\n`)
