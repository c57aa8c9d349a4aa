/** Counts what `meridian metadata refused` finds, and formats its report [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { bytesText, isoSeconds, plural } from "#core/model/text/formatting.ts"
import { isLocalSet, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { parseUuid, type Uuid, uuidToBase64 } from "#core/model/uuid.ts"
import { type FoundBucket } from "#replication/copies/scrub/full-scrub.ts"
import { matches } from "#replication/mirror/document/topic-patterns.ts"
import { type KeptObject } from "#replication/recovery/kept-objects.ts"
import { REFUSAL_TEXTS } from "#replication/recovery/refused-keys.ts"
import { programLimits } from "../../../limits.ts"
import { dryRunNote, linesText, listed, textTable } from "../../shared/output.ts"
import type { RefusedFlags } from "../flags.ts"

interface Row {
  /** Null if the log does not know the topic. The id is null too in the rows that count all other topics. */
  readonly topic: string | null
  readonly topicId: string | null
  readonly reason: KeptObject["reason"]
  records: number
  bytes: number
  /** The creation times of the first and the last object. */
  fromMs: number
  untilMs: number
}

type RefusedResult = ReturnType<Tally["result"]>

export class Tally {
  objects = 0
  deleted = 0
  /** The segments that cannot be deleted yet. */
  undecided = 0
  /** The reason for each bucket that could not be listed. */
  readonly unavailable: Map<string, string>
  readonly #flags: RefusedFlags
  readonly #state: LogState
  readonly #rows = new Map<string, Row>()
  readonly #unreadable: Array<{ readonly key: string; readonly why: string }> = []
  #unreadableCount = 0
  readonly #unexportedSets = new Set<string>()

  constructor(flags: RefusedFlags, state: LogState, found: ReadonlyArray<FoundBucket>) {
    this.#flags = flags
    this.#state = state
    this.unavailable = new Map(found.flatMap(({ name, problem }) => (problem === undefined ? [] : [[name, problem]])))
  }

  /** Counts the objects, and returns those to read. Only `--set` lets pinned records leave their buckets. */
  select(objects: ReadonlyArray<KeptObject>): ReadonlyArray<KeptObject> {
    const { set, exportFile } = this.#flags
    return objects.filter(({ address: { bucketSet }, reason, isDeletable }) => {
      if (set !== undefined && set !== bucketSet) return false
      this.objects++
      if (!isDeletable) this.undecided++
      if (reason === "salvaged") return false
      const isPinned = exportFile !== undefined && set === undefined && isLocalSet(bucketSet)
      if (isPinned) this.#unexportedSets.add(bucketSet)
      return !isPinned
    })
  }

  nameOf(topicId: Uuid | undefined): string | null {
    return topicId === undefined ? null : (this.#state.storedTopicById(topicId)?.name ?? null)
  }

  isSelected(topicId: Uuid | undefined): boolean {
    const { topics } = this.#flags
    if (topics.length === 0 || topicId === undefined) return topics.length === 0
    const name = this.nameOf(topicId) ?? uuidToBase64(topicId)
    return topics.some((pattern) => matches(pattern, name) || parseUuid(pattern) === topicId)
  }

  add(
    { reason, address: { createdAtMs } }: KeptObject,
    runs: ReadonlyArray<{ readonly topicId?: Uuid; readonly offsetCount: number; readonly byteLength: number }>
  ): void {
    for (const { topicId, offsetCount, byteLength } of runs.filter((run) => this.isSelected(run.topicId))) {
      const hasRow = this.#rows.size < programLimits.refusedRowsMax || this.#rows.has(`${topicId} ${reason}`)
      const id = hasRow ? topicId : undefined
      const row = this.#rows.getOrInsertComputed(`${id} ${reason}`, () => {
        const names = { topic: this.nameOf(id), topicId: id === undefined ? null : uuidToBase64(id) }
        return { ...names, reason, records: 0, bytes: 0, fromMs: createdAtMs, untilMs: createdAtMs }
      })
      row.records += offsetCount
      row.bytes += byteLength
      row.fromMs = Math.min(row.fromMs, createdAtMs)
      row.untilMs = Math.max(row.untilMs, createdAtMs)
    }
  }

  addUnreadable({ key }: KeptObject, why: string): void {
    if (this.#unreadableCount++ < programLimits.refusedUnreadableMax) this.#unreadable.push({ key, why })
  }

  result() {
    const sortKeyOf = (row: Row): string => `${topicTextOf(row)} ${row.reason}`
    return {
      dryRun: this.#flags.dryRun,
      objects: this.objects,
      deleted: this.deleted,
      undecided: this.undecided,
      topics: [...this.#rows.values()].sort((left, right) => (sortKeyOf(left) < sortKeyOf(right) ? -1 : 1)),
      unreadableCount: this.#unreadableCount,
      unreadable: this.#unreadable,
      unavailableBuckets: Array.from(this.unavailable, ([bucket, why]) => ({ bucket, why })),
      unexportedSets: [...this.#unexportedSets]
    }
  }
}

const topicTextOf = ({ topic, topicId }: Row): string => topic ?? topicId ?? "(other topics)"

const REASON_TEXTS: Readonly<Record<string, string>> = {
  ...REFUSAL_TEXTS,
  skipped: "the log does not refer to their segment. A mirror or a producer's retry may have written them again",
  rewritten: "they are in the output of a lost merge or compaction, and mostly repeat restored records"
}

export const textOf = (result: RefusedResult, flags: RefusedFlags): string => {
  const { topics, unreadable, unreadableCount, unavailableBuckets } = result
  const rows = topics.map((row) => {
    const times = [row.fromMs, row.untilMs].map(isoSeconds)
    return [topicTextOf(row), row.reason, row.records, bytesText(row.bytes), ...times]
  })
  const text = linesText(
    rows.length === 0 ? [] : textTable(["topic", "reason", "records", "bytes", "from", "until"], rows),
    Array.from(new Set(topics.map(({ reason }) => reason)), (reason) => `${reason}: ${REASON_TEXTS[reason]}`),
    listed(
      `no bucket returned a valid copy of ${plural(unreadableCount, "object")}`,
      unreadable.map(({ key, why }) => `${key}: ${why}`)
    ),
    listed(
      "these buckets are unavailable, and may have more records",
      unavailableBuckets.map(({ bucket, why }) => `${bucket}: ${why}`)
    ),
    listed(
      "pinned records are exported only by a command for their set",
      result.unexportedSets.map((set) => `in ${regionOfLocalSet(set)}, use --set ${set}`)
    ),
    [summaryOf(result, flags)]
  )
  return text + dryRunNote(flags.dryRun)
}

const summaryOf = (result: RefusedResult, flags: RefusedFlags): string => {
  const count = sumOf(result.topics, (row) => row.records)
  const records = plural(count, "record")
  if (flags.accept) return `${result.deleted} of ${plural(result.objects, "object")} deleted`
  if (flags.exportFile !== undefined && !flags.dryRun) return `${records} written to ${flags.exportFile}`
  const isAllSeen = result.unavailableBuckets.length === 0 && flags.set === undefined
  return result.objects === 0 && isAllSeen
    ? "nothing is kept"
    : `${records} found in ${plural(result.objects, "object")}`
}

/** Returns why the command fails after its report, if it does. */
export const problemOf = (result: RefusedResult, flags: RefusedFlags): string | undefined => {
  const { isDelete, accept, dryRun, topics } = flags
  if (result.unavailableBuckets.length > 0) {
    return `not all buckets could be listed: ${result.unavailableBuckets.map(({ bucket }) => bucket).join(", ")}`
  }
  if (isDelete && !accept && !dryRun && result.objects > 0) {
    return "nothing was changed. To delete these records for good, run the command again with --accept"
  }
  if (isDelete && result.undecided > 0) {
    return `${plural(result.undecided, "segment")} cannot be deleted yet, because the log may still commit or refer to such a segment. Run the command again after agents have run for 30 minutes`
  }
  if (isDelete) return undefined
  if (result.unreadableCount > 0) return `${plural(result.unreadableCount, "object")} could not be read completely`
  if (result.unexportedSets.length > 0) return "the export does not include pinned records"
  return topics.length > 0 && result.topics.length === 0 ? "--topic matches no kept record" : undefined
}
