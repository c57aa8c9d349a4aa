/**
 * Writes and reads log objects, which hold consecutive rows of the log.
 *
 * Log objects may overlap, because several agents can archive the same rows. They archive only rows that they have
 * applied, so the rows are the same. They differ only if the database has lost rows and continued without them. A reader
 * therefore follows the nonces, and changes to a higher epoch at the first row of that epoch's object:
 *
 *     epoch 7   [1 … 40] [41 … 52] [53 … 60]          The deposed sequencer wrote its last object late.
 *     epoch 8                      [53 … 57] [58 … 71]     A reader takes these two.
 */
import { Effect, Option } from "effect"
import { byteArray, flag, list, number, record, uuid } from "#core/log/format/field.ts"
import { chainAfter } from "#core/log/tail/row-chain.ts"
import { type LogRow, type LogTail } from "#core/ports/metadata-store.ts"
import { type ArchiveUnavailable, type Listing } from "./archive-buckets.ts"
import { type LogObjectName, logObjectNameOf, parseLogObjectName, prefixOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { encode } from "./sealing.ts"
import { putSealed, readSealed, type TimelineAccess } from "./timelines.ts"

/** A row, and the log's epoch after it. */
export interface LogPlace extends LogTail {
  readonly epoch: number
}

export const placeOf = ({ seq, nonce, epoch }: LogPlace): LogPlace => ({ seq, nonce, epoch })

export const ROWS = list(
  "rows",
  37,
  record<Omit<LogRow, "isUnconfirmed">>({
    shard: number("shard"),
    seq: number("seq"),
    epoch: number("epoch"),
    nonce: uuid("nonce"),
    prevNonce: uuid("previous nonce"),
    isKept: flag("whether the row is kept"),
    entry: byteArray("entry")
  })
)

const placeAfter = (before: LogPlace, rows: ReadonlyArray<LogRow>): LogPlace =>
  rows.reduce((place, { seq, nonce, epoch }) => ({ seq, nonce, epoch: Math.max(epoch, place.epoch) }), before)

/** The rows must follow `end`. Returns the new end. */
export const writeLogObject = (
  access: TimelineAccess,
  end: LogPlace,
  rows: ReadonlyArray<LogRow>
): Effect.Effect<LogPlace, ArchiveUnavailable> => {
  const last = placeAfter(end, rows)
  const name = { firstSeq: end.seq + 1, lastSeq: last.seq, epoch: last.epoch }
  return Effect.as(putSealed(access, logObjectNameOf(access.timeline.number, name).key, encode(ROWS, rows)), last)
}

/** Returns undefined if no copy is valid. */
export const readLogObject = (
  access: TimelineAccess,
  { key }: LogObjectName
): Effect.Effect<ReadonlyArray<LogRow> | undefined, ArchiveUnavailable> => readSealed(access, key, ROWS)

/** Returns whether a writer with the timeline's key has written the object, even if no copy is valid any more. */
const isGenuine = (access: TimelineAccess, { strays }: Listing, name: LogObjectName) =>
  strays.has(name.key) ? Effect.map(readLogObject(access, name), Boolean) : Effect.succeed(true)

const logObjectsIn = ({ holders }: Listing, timeline: number): ReadonlyArray<LogObjectName> =>
  Array.from(holders.keys()).flatMap((key) =>
    key.startsWith(prefixOf(timeline, "log")) ? (parseLogObjectName(key) ?? []) : []
  )

export const listLogObjects = ({ buckets, timeline }: TimelineAccess) =>
  Effect.map(buckets.list(prefixOf(timeline.number, "log")), (listing) => logObjectsIn(listing, timeline.number))

type Position = Omit<LogPlace, "nonce">

const isAfter = (name: LogObjectName, { seq, epoch }: Position): boolean => name.lastSeq > seq && name.epoch >= epoch

export const newestFirst = (left: LogObjectName, right: LogObjectName): number =>
  right.epoch - left.epoch || right.lastSeq - left.lastSeq

/** Returns the last row that a reader takes from an object, if the other one follows it. */
const lastSeqBefore = (name: LogObjectName, following: LogObjectName | undefined): number =>
  following !== undefined && following.epoch > name.epoch ? following.firstSeq - 1 : name.lastSeq

/** Returns the objects that continue the log without a gap, as far as their names show it. */
const chainOfNames = (names: ReadonlyArray<LogObjectName>, from: Position): ReadonlyArray<LogObjectName> => {
  const waiting = names.toSorted((left, right) => right.firstSeq - left.firstSeq)
  const chain: Array<LogObjectName> = []
  for (let end = from, begun: Array<LogObjectName> = []; ;) {
    while ((waiting.at(-1)?.firstSeq ?? Infinity) <= end.seq + 1) begun.push(waiting.pop()!)
    begun = begun.filter((name) => isAfter(name, end)).sort(newestFirst)
    const [next] = begun
    if (next === undefined) return chain
    chain.push(next)
    let { lastSeq } = next
    while ((waiting.at(-1)?.firstSeq ?? Infinity) <= lastSeq + 1) {
      begun.push(waiting.pop()!)
      lastSeq = Math.min(lastSeq, lastSeqBefore(next, begun.at(-1)))
    }
    end = { seq: lastSeq, epoch: next.epoch }
  }
}

/** Like `chainOfNames`, but without the objects that someone has added to a single bucket. */
export const findChain = (
  access: TimelineAccess,
  from: Position,
  listing: Listing
): Effect.Effect<ReadonlyArray<LogObjectName>, ArchiveUnavailable> => {
  const names = logObjectsIn(listing, access.timeline.number).filter((name) => isAfter(name, from))
  const genuine = Effect.filter(names, (name) => isGenuine(access, listing, name))
  return Effect.map(genuine, (some) => chainOfNames(some, from))
}

export interface LogRead {
  readonly end: LogPlace
  /** Describes the rows that cannot be read, if the archive continues after `end`. */
  readonly gap: string | undefined
  /** Whether the archive has a row after `end`, which follows another row than `end`. */
  readonly isForked: boolean
  /** A damaged object after `end` that only a minority of buckets has. It is no gap, because anyone may have added it. */
  readonly ignored: LogObjectName | undefined
}

/** Passes the rows after `from` to `take`, in order. */
export const readLog = Effect.fnUntraced(function* <E>(
  access: TimelineAccess,
  { from, untilSeq = Infinity }: { readonly from: LogPlace; readonly untilSeq?: number | undefined },
  take: (rows: ReadonlyArray<LogRow>) => Effect.Effect<void, E>
): Effect.fn.Return<LogRead, E | ArchiveUnavailable> {
  const { buckets, timeline } = access
  const listing = yield* buckets.list(prefixOf(timeline.number, "log"))
  const names = logObjectsIn(listing, timeline.number)
  const unusable = new Map<LogObjectName, "damaged" | "forked">()
  let end = placeOf(from)
  let planned = chainOfNames(names, end)
  while (planned.length > 0 && end.seq < untilSeq) {
    const window = planned.slice(0, archiveLimits.objectsInFlight)
    planned = planned.slice(window.length)
    const contents = yield* Effect.forEach(window, (name) => readLogObject(access, name), { concurrency: "unbounded" })
    for (const [index, content] of contents.entries()) {
      const lastSeq = Math.min(untilSeq, lastSeqBefore(window[index]!, window[index + 1] ?? planned[0]))
      const rows = chainAfter(end, content?.filter(({ seq }) => seq > end.seq && seq <= lastSeq) ?? [])
      if (rows.length > 0) {
        yield* take(rows)
        end = placeAfter(end, rows)
      } else if (end.seq < untilSeq) {
        unusable.set(window[index]!, content === undefined ? "damaged" : "forked")
        const usable = names.filter((name) => !unusable.has(name))
        planned = chainOfNames(usable, end)
        break
      }
    }
  }
  const later = end.seq < untilSeq ? names.filter((name) => isAfter(name, end)) : []
  const next = Option.getOrUndefined(yield* Effect.findFirst(later, (name) => isGenuine(access, listing, name)))
  const state = next && unusable.get(next)
  return {
    end,
    gap: next && gapText(end, next, state),
    isForked: state === "forked",
    ignored: next === undefined ? later[0] : undefined
  }
})

const gapText = (end: LogPlace, next: LogObjectName, state: "damaged" | "forked" | undefined): string => {
  if (state === undefined) return `no available bucket has the archived rows ${end.seq + 1} to ${next.firstSeq - 1}`
  const rows = `the archived rows ${end.seq + 1} to ${next.lastSeq}`
  return state === "forked"
    ? `${rows} in ${next.key} do not follow row ${end.seq}`
    : `no available bucket has a valid copy of ${next.key}, with ${rows}`
}
