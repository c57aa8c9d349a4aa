/**
 * The runs of one partition in offset order [pure]. It holds either the in-memory runs or the runs of one index page.
 *
 * Invariant: the runs are contiguous and in commit order. They are added at the end and dropped from the front.
 *
 * An agent holds millions of runs, so a run is not an object. Its numbers are a row in one typed array, which is outside
 * the heap. Each run starts where the previous one ends, so neighbouring rows share those two numbers:
 *
 *     numbers   offset position | timestamp place checksum | offset position | timestamp place checksum | offset position
 *               \_______________________ run 0 ______________________________/
 *                                                           \_______________________ run 1 ______________________________/
 *
 * A row takes 48 bytes, and a table about 400 more (`npm run bench -- runs`), so a partition without runs has no table.
 * Each lookup of a run creates a new `RunRef`, which the caller must not hold for long.
 */
import { assert, AssertionFailed } from "#core/model/assert.ts"
import { type RunRef, type SegmentRef } from "../format/run-ref.ts"
import { FLAG_APPEND_TIME, FLAG_COPIED, FLAG_EXCLUDED, flagsOf, NOTHING_EXCLUDED } from "#core/log/format/run-codec.ts"

/** The distance between rows, and the index of each number in a row. */
const ROW = 5
const OFFSET = 0
/** The total size of the runs that were added to the table before this run. */
const POSITION = 1
const MAX_TIMESTAMP = 2
const BYTE_OFFSET = 3
/** The CRC, plus the flags times `FLAGS_UNIT`. */
const CHECKSUM = 4

const FLAGS_UNIT = 2 ** 32

/** Returns the capacity for a table that has this many runs and is expected to grow. */
const capacityFor = (runs: number): number => runs + Math.max(4, runs >>> 1)

const numbersFor = (capacity: number): Float64Array => new Float64Array(capacity * ROW + POSITION + 1)

// oxlint-disable-next-line unicorn/no-new-array -- An array that grows by itself reserves at least 16 more elements.
const segmentsFor = (capacity: number): Array<SegmentRef | undefined> => new Array<SegmentRef | undefined>(capacity)

export class RunTable {
  runCount = 0
  private numbers: Float64Array
  /** The segment of each row. The length of this array is the table's capacity. */
  private segments: Array<SegmentRef | undefined>
  /** The row of the first run. The earlier rows belonged to runs that have been dropped. */
  private first = 0
  /** True if a capture reads the same `numbers`. Rows may then be added, but not moved or overwritten. */
  private isShared = false
  /** The excluded batches of each run, by base offset. There are almost never any. */
  private excluded: Map<number, ReadonlyArray<number>> | undefined = undefined

  /** The table grows beyond `capacity` if necessary. */
  constructor(capacity: number = capacityFor(0), numbers: Float64Array = numbersFor(capacity)) {
    this.numbers = numbers
    this.segments = segmentsFor(capacity)
  }

  /** The number of runs that the table has memory for. */
  get capacity(): number {
    return this.segments.length
  }

  get baseOffset(): number {
    assert(this.runCount > 0, "an empty table has no base offset")
    return this.numbers[this.first * ROW + OFFSET]!
  }

  /** The offset after the last run. */
  get nextOffset(): number {
    return this.numbers[(this.rowOf(this.runCount - 1) + 1) * ROW + OFFSET]!
  }

  /** The segment of the last run. */
  get lastSegment(): SegmentRef {
    return this.segments[this.rowOf(this.runCount - 1)]!
  }

  /** Returns the run at an index below `runCount`. */
  run(index: number): RunRef {
    const { numbers } = this
    const row = this.rowOf(index)
    const at = row * ROW
    const baseOffset = numbers[at + OFFSET]!
    const flags = (numbers[at + CHECKSUM]! / FLAGS_UNIT) | 0
    const run: RunRef = {
      segment: this.segments[row]!,
      byteOffset: numbers[at + BYTE_OFFSET]! >>> 0,
      byteLength: (numbers[at + ROW + POSITION]! - numbers[at + POSITION]!) >>> 0,
      crc: numbers[at + CHECKSUM]! >>> 0,
      baseOffset,
      nextOffset: numbers[at + ROW + OFFSET]!,
      maxTimestampMs: numbers[at + MAX_TIMESTAMP]!,
      timestampType: (flags & FLAG_APPEND_TIME) === 0 ? "create" : "append",
      excluded: (flags & FLAG_EXCLUDED) === 0 ? NOTHING_EXCLUDED : this.excluded!.get(baseOffset)!
    }
    return (flags & FLAG_COPIED) === 0 ? run : { ...run, isCopied: true }
  }

  /** Returns the index of the run that contains the offset. */
  runIndexOf(offset: number): number {
    if (!(offset >= this.baseOffset && offset < this.nextOffset)) {
      throw new AssertionFailed(`no run contains offset ${offset}`)
    }
    return this.countWhile((row) => this.numbers[row * ROW + OFFSET]! <= offset) - 1
  }

  /** Returns the total size of the runs with indexes in [first, end). */
  byteLengthOf(first: number, end: number): number {
    if (first < 0 || end > this.runCount) throw new AssertionFailed(`runs ${first} to ${end} of ${this.runCount}`)
    const { numbers } = this
    return numbers[(this.first + end) * ROW + POSITION]! - numbers[(this.first + first) * ROW + POSITION]!
  }

  /** Returns the number of runs, counted from the front, that were committed by entries up to this seq. */
  countThrough(seq: number): number {
    return this.countWhile((row) => this.segments[row]!.seq <= seq)
  }

  add(run: RunRef): void {
    assert(run.nextOffset > run.baseOffset, "a run must have records")
    if (this.runCount > 0) {
      assert(run.baseOffset === this.nextOffset, "a run must start where the previous run ends")
      assert(run.segment.seq >= this.lastSegment.seq, "runs must be added in commit order")
    }
    if (this.first + this.runCount === this.capacity) this.makeRoom()
    const { numbers } = this
    const row = this.first + this.runCount
    const at = row * ROW
    numbers[at + OFFSET] = run.baseOffset
    numbers[at + ROW + OFFSET] = run.nextOffset
    numbers[at + ROW + POSITION] = numbers[at + POSITION]! + run.byteLength
    this.write(row, run)
    if (run.excluded.length > 0) (this.excluded ??= new Map()).set(run.baseOffset, run.excluded)
    this.runCount += 1
  }

  /**
   * Replaces runs with the given runs, which are in offset order. Each takes the place of one or more consecutive runs,
   * whose offsets and total size it must have.
   */
  replace(runs: ReadonlyArray<RunRef>): void {
    if (this.isShared) this.reallocate(capacityFor(this.runCount))
    const start = this.runIndexOf(runs[0]!.baseOffset)
    const old = Array.from({ length: this.runCount - start }, (_, index) => this.run(start + index))
    this.segments.fill(undefined, this.first + start, this.first + this.runCount)
    this.runCount = start
    let next = 0
    let nextOffset = runs[0]!.baseOffset
    for (const run of old) {
      if (run.baseOffset < nextOffset) continue
      const added = run.baseOffset === runs[next]?.baseOffset ? runs[next++]! : run
      this.add(added)
      nextOffset = added.nextOffset
    }
    assert(next === runs.length && nextOffset === old.at(-1)!.nextOffset, "new runs must have the offsets of old runs")
  }

  /** Drops the first runs. One entry drops runs from every partition, so this method normally copies nothing. */
  dropFirst(runs: number): void {
    if (runs < 0 || runs > this.runCount) throw new AssertionFailed(`${runs} of ${this.runCount} runs`)
    if (this.excluded !== undefined) this.forgetExcluded(runs)
    for (let row = this.first; row < this.first + runs; row += 1) this.segments[row] = undefined
    this.first += runs
    this.runCount -= runs
    // A table that is refilled at the same rate keeps its memory. An empty table must not share the end of its last run.
    const isOversized = this.capacity > 4 * capacityFor(this.runCount)
    if (isOversized || (this.runCount === 0 && this.isShared)) this.reallocate(capacityFor(this.runCount))
  }

  /** Returns a copy that later changes of either table do not affect. The two tables share their numbers. */
  capture(): RunTable {
    const capture = new RunTable(0, this.numbers)
    // The copy is full, so it reallocates before it adds a run.
    capture.segments = this.segments.slice(0, this.first + this.runCount)
    capture.first = this.first
    capture.runCount = this.runCount
    capture.excluded = this.excluded && new Map(this.excluded)
    capture.isShared = this.isShared = true
    return capture
  }

  private rowOf(index: number): number {
    if (!(index >= 0 && index < this.runCount)) throw new AssertionFailed(`run ${index} of ${this.runCount}`)
    return this.first + index
  }

  private write(row: number, run: RunRef): void {
    this.segments[row] = run.segment
    this.numbers[row * ROW + MAX_TIMESTAMP] = run.maxTimestampMs
    this.numbers[row * ROW + BYTE_OFFSET] = run.byteOffset
    this.numbers[row * ROW + CHECKSUM] = run.crc + flagsOf(run) * FLAGS_UNIT
  }

  /**
   * Returns the number of runs, counted from the front, whose rows satisfy `holds`. This is a binary search, so `holds`
   * must be false for all later rows.
   */
  private countWhile(holds: (row: number) => boolean): number {
    let low = 0
    for (let high = this.runCount; low < high;) {
      const middle = (low + high) >>> 1
      if (holds(this.first + middle)) low = middle + 1
      else high = middle
    }
    return low
  }

  private forgetExcluded(runs: number): void {
    for (let row = this.first; row < this.first + runs; row += 1)
      this.excluded!.delete(this.numbers[row * ROW + OFFSET]!)
    if (this.excluded!.size === 0) this.excluded = undefined
  }

  /** Reuses the rows of dropped runs if there are enough of them, so that a steady load allocates nothing. */
  private makeRoom(): void {
    const { first, runCount: count } = this
    if (this.isShared || first <= count >>> 3) return this.reallocate(capacityFor(count))
    this.numbers.copyWithin(0, first * ROW)
    // `copyWithin` is many times slower on an array.
    for (let row = 0; row < first + count; row += 1) this.segments[row] = this.segments[first + row]
    this.first = 0
  }

  private reallocate(capacity: number): void {
    const { numbers, segments, first, runCount: count } = this
    this.numbers = numbersFor(capacity)
    this.numbers.set(numbers.subarray(first * ROW, (first + count) * ROW + POSITION + 1))
    this.segments = segmentsFor(capacity)
    for (let index = 0; index < count; index += 1) this.segments[index] = segments[first + index]
    this.first = 0
    this.isShared = false
  }
}
