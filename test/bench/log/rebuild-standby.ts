/**
 * Measures `meridian metadata rebuild` into a PostgreSQL whose synchronous standby is 65 ms away.
 *
 * Method: the history gives every partition one index page per hour. A real agent archives it, commits some more
 * segments, and is killed. The command then rebuilds the database on a new primary on loopback, from two directory
 * buckets. The standby is a real server, which reaches the primary through a proxy that delays both directions.
 *
 * npm run bench -- rebuild --case standby-10k [--backup-minutes 1440]
 */
import { mkdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { sql } from "../../peers/postgres/postgres.ts"
import { createTopicOf, idOf } from "../../unit/log/log-builders.ts"
import { startWithDistantStandby } from "../distant-standby.ts"
import { openHistory, writeRecord, writeTopology } from "./aged-start.bench.ts"
import { measureCommand, PARTITIONS } from "./recovery.bench.ts"
import { BUCKETS, MINUTE_MS } from "./written-history.ts"

export const STANDBY_CASES = {
  "standby-small": { partitions: 100, secondsMax: 120 },
  "standby-10k": { partitions: 10_000, secondsMax: 120 },
  "standby-100k": { partitions: 100_000, secondsMax: 600 }
}

const HOUR_MS = 60 * MINUTE_MS
const SETTINGS = { "merge.delay.ms": 0, "flush.interval.ms": 0, "metadata.standby.required": false }

interface Size {
  readonly partitions: number
  readonly minutes: number
}

const writeHistory = Effect.fnUntraced(function* (dir: string, { partitions, minutes }: Size) {
  const endMs = Date.now()
  const { history, stores } = yield* openHistory(dir, endMs - minutes * MINUTE_MS)
  const topics = Array.from({ length: partitions / PARTITIONS }, (_, index) => index + 1)
  for (const topic of topics.slice(1)) yield* history.submit(createTopicOf(`topic-${topic}`, topic, PARTITIONS))
  yield* writeRecord(history, stores)
  const { runOnce } = history.flusher({ maxMs: 0 })
  for (; history.nowMs < endMs; history.nowMs += HOUR_MS) {
    for (const topic of topics) {
      const segment = history.segment()
      yield* history.submit({
        ...segment,
        runs: segment.runs.map((run) => ({ ...run, topicId: idOf("topic", topic) }))
      })
    }
    yield* history.onItsClock(Effect.andThen(runOnce, runOnce))
  }
  history.nowMs = endMs
  yield* history.submit({ kind: "raise-format", level: FORMAT_LEVEL })
})

/** `archive` lets an agent archive the history in the directory. */
export async function measureWithStandby(dir: string, size: Size, archive: () => Promise<unknown>) {
  mkdirSync(dir)
  writeTopology(dir, SETTINGS)
  await Effect.runPromise(Effect.scoped(writeHistory(dir, size)))
  await archive()
  rmSync(join(dir, BUCKETS[2]), { recursive: true })
  await using stack = new AsyncDisposableStack()
  const url = await startWithDistantStandby(dir, stack)
  writeTopology(dir, SETTINGS, url)
  const { cost } = await measureCommand(dir, "rebuild")
  const [counted] = await sql(url, "SELECT count(*) AS pages FROM index_pages")
  return { ...cost, pages: Number(counted!["pages"]) }
}
