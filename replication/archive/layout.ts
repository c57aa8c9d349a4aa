/**
 * The keys of the archive's objects [pure]. They are a stored format.
 *
 *     meridian-archive/claims/T                       a timeline's number is taken (timelines.ts)
 *     meridian-archive/T/keys/NAME                    this bucket's share of the timeline's key (key-shares.ts)
 *     meridian-archive/T/keys/from/P                  the key, encrypted with that of the earlier timeline P (key-store.ts)
 *     meridian-archive/T/bases/EPOCH-NUMBER-SEQ-ID    the manifest of a base (base.ts)
 *     meridian-archive/T/log/FIRST-LAST-EPOCH         consecutive rows of the log (log-objects.ts)
 *     meridian-archive/T/closed/SEQ                   the last agent has stopped at this row (close-marks.ts)
 *     meridian-archive/T/final/EPOCH-HOLDER           the last rows of a sequencer that has stopped (final-statement.ts)
 *     meridian-archive/epochs/T-EPOCH-HOLDER          a sequencer may have appended rows (epoch-markers.ts)
 *     meridian-archive/parts/ID                       a part of one or more bases (parts.ts)
 *
 * Numbers have a fixed width, so a listing returns them in order.
 */
import { type Uuid } from "#core/model/uuid.ts"

export const ARCHIVE_PREFIX = "meridian-archive/"
export const CLAIMS_PREFIX = `${ARCHIVE_PREFIX}claims/`
export const PARTS_PREFIX = `${ARCHIVE_PREFIX}parts/`
export const MARKERS_PREFIX = `${ARCHIVE_PREFIX}epochs/`

const DIGITS = 15

const numbersText = (...numbers: ReadonlyArray<number>): string =>
  numbers.map((each) => String(each).padStart(DIGITS, "0")).join("-")

/** Returns the numbers at the end of a key, or undefined unless there are exactly `count`. */
const numbersOf = (key: string, count: number): ReadonlyArray<number> | undefined => {
  const name = key.slice(key.lastIndexOf("/") + 1)
  const numbers = name.split("-").map(Number)
  const isValid = numbers.length === count && numbers.every(Number.isSafeInteger) && numbersText(...numbers) === name
  return isValid ? numbers : undefined
}

export const prefixOf = (timeline: number, folder: "keys" | "bases" | "log" | "closed" | "final"): string =>
  `${ARCHIVE_PREFIX}${numbersText(timeline)}/${folder}/`

/** Returns the timeline that an object belongs to. Claims, epoch markers and parts belong to none. */
export const timelineOf = (key: string): number | undefined => numbersOf(key.split("/")[1] ?? "", 1)?.[0]

export const claimKeyOf = (timeline: number): string => CLAIMS_PREFIX + numbersText(timeline)

export const closedKeyOf = (timeline: number, seq: number): string => prefixOf(timeline, "closed") + numbersText(seq)

const linksPrefixOf = (timeline: number): string => `${prefixOf(timeline, "keys")}from/`

export const linkKeyOf = (timeline: number, earlier: number): string => linksPrefixOf(timeline) + numbersText(earlier)

export const isLinkOf = (timeline: number, key: string): boolean => key.startsWith(linksPrefixOf(timeline))

/** Returns the timeline of a claim, the earlier timeline of a link, or the seq at which a timeline was closed. */
export const parseNumberedKey = (key: string): number | undefined => numbersOf(key, 1)?.[0]

export const partKeyOf = (id: Uuid): string => PARTS_PREFIX + id

export interface EpochName {
  readonly timeline: number
  readonly epoch: number
  /** A number that is derived from the session of the epoch's sequencer. */
  readonly holderId: number
}

export const compareEpochs = (left: EpochName, right: EpochName): number =>
  left.timeline - right.timeline || left.epoch - right.epoch

export const statementKeyOf = ({ timeline, epoch, holderId }: EpochName): string =>
  prefixOf(timeline, "final") + numbersText(epoch, holderId)

export const markerKeyOf = ({ timeline, epoch, holderId }: EpochName): string =>
  MARKERS_PREFIX + numbersText(timeline, epoch, holderId)

export const parseMarkerKey = (key: string): EpochName | undefined => {
  const numbers = key.startsWith(MARKERS_PREFIX) ? numbersOf(key, 3) : undefined
  return numbers && { timeline: numbers[0]!, epoch: numbers[1]!, holderId: numbers[2]! }
}

export interface BaseName {
  readonly key: string
  /** The epoch of the writer. A deposed sequencer's late base therefore never looks like the newest one. */
  readonly epoch: number
  readonly number: number
  readonly seq: number
  /** A random number. Two manifests for the same row list different parts, so they must not have the same key. */
  readonly id: number
}

export const baseNameOf = (timeline: number, name: Omit<BaseName, "key">): BaseName => ({
  ...name,
  key: prefixOf(timeline, "bases") + numbersText(name.epoch, name.number, name.seq, name.id)
})

export const parseBaseName = (key: string): BaseName | undefined => {
  const numbers = numbersOf(key, 4)
  return numbers && { key, epoch: numbers[0]!, number: numbers[1]!, seq: numbers[2]!, id: numbers[3]! }
}

export interface LogObjectName {
  readonly key: string
  readonly firstSeq: number
  readonly lastSeq: number
  /** The log's epoch after the last row. */
  readonly epoch: number
}

export const logObjectNameOf = (timeline: number, name: Omit<LogObjectName, "key">): LogObjectName => ({
  ...name,
  key: prefixOf(timeline, "log") + numbersText(name.firstSeq, name.lastSeq, name.epoch)
})

export const parseLogObjectName = (key: string): LogObjectName | undefined => {
  const numbers = numbersOf(key, 3)
  return numbers && { key, firstSeq: numbers[0]!, lastSeq: numbers[1]!, epoch: numbers[2]! }
}
