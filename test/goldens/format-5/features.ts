/** What the data of format 5 must contain beyond the features of format 4. Clients cannot see most of it. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { Clock, Effect, Logger } from "effect"
import * as SqliteStore from "#backends/metadata/sqlite/store.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { readOn } from "../../../bin/commands/shared/offline-log.ts"
import { FEEDS_SECTION } from "#core/log/features/feeds/feature.ts"
import { LOCAL_SETS_SECTION } from "#core/log/features/placement/feature.ts"

type Features = Readonly<Record<string, boolean>>

const inCheckpoint = (state: MutableLogState): Features => ({
  "an open transaction with a staged offset": state.transactions.stagingFor("first").length > 0,
  "an abort page": (state.topicByName("ledger")?.partitions[0]!.transactions?.aborts.pagedOffset ?? 0) > 0,
  "packed inline records": (state.topicByName("inline")?.partitions[0]!.residentOffset ?? 0) > 0,
  "a local bucket set": LOCAL_SETS_SECTION.capture(state).length > 0,
  "a completed move":
    state.topicByName("moved-first")?.configs.has("meridian.placement") === true &&
    [...state.moves.values()].length === 0,
  "a snapshot": state.snapshots.taken.length > 0,
  "a reverse feed": FEEDS_SECTION.capture(state).length > 0,
  "an offset map": state.offsetMaps.capture().length > 0
})

const atEnd = ({ formatLevel, unpacked, moves }: MutableLogState, level: number): Features => ({
  "the format level of the release": formatLevel === level,
  "inline records without a pack": unpacked.firstSeq <= unpacked.lastRecordsSeq,
  "an unfinished move": [...moves.values()].some(({ misplaced }) => misplaced.size > 0)
})

const missingOf = (features: Features): ReadonlyArray<string> => Object.keys(features).filter((name) => !features[name])

/** Reads a copy of the database, because the current program must not change what the release has written. */
export async function findMissingAdditions(
  dir: string,
  level = 5
): Promise<Record<"inCheckpoint" | "atEnd", ReadonlyArray<string>>> {
  const work = mkdtempSync(join(tmpdir(), "meridian-features-"))
  const file = join(work, "metadata.db")
  const original = new DatabaseSync(join(dir, "metadata.db"), { readOnly: true })
  try {
    original.prepare("VACUUM INTO ?").run(file)
    return await Effect.runPromise(Effect.provide(findMissingIn(file, level), Logger.layer([])))
  } finally {
    original.close()
    rmSync(work, { recursive: true })
  }
}

const findMissingIn = Effect.fnUntraced(function* (file: string, level: number) {
  const store = yield* SqliteStore.make({ file, fsync: false })
  const tail = new LogTail({ store, clock: yield* Clock.Clock, shard: 0, pollIntervalMs: 1_000 })
  yield* tail.restore
  const missing = missingOf(inCheckpoint(tail.state))
  yield* readOn(tail)
  return { inCheckpoint: missing, atEnd: missingOf(atEnd(tail.state, level)) }
}, Effect.scoped)
