/**
 * Combines concurrent reads of index pages into bulk calls to the database. Each caller reads the pages of one
 * partition, and a thousand such callers share one round trip.
 *
 * Invariants:
 * - At most `callsMax` calls are in flight. A read waits for the current turn of the event loop to end, or for a call
 *   to complete, and is then sent together with all other waiting reads.
 * - If a call fails, the waiting reads fail too, so that they do not each wait for a timeout.
 * - The callers of a large result resume in slices, so that decoding their pages does not block the event loop.
 *
 * The callers must limit the number of reads that wait.
 */
import { Deferred, Effect, Exit, type Scope } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  type IndexPageSearch,
  type MetadataCalls,
  type MetadataError,
  type ReadPurpose
} from "#core/ports/metadata-store.ts"

type PageList = ReadonlyArray<IndexPage>

interface WaitingRead {
  readonly range: IndexPageRange
  readonly done: Deferred.Deferred<PageList, MetadataError>
}

export interface SharedPageReadsOptions {
  readonly store: Pick<MetadataCalls, "readIndexPages">
  readonly purpose: ReadPurpose
  readonly callsMax: number
  /** The calls run in this scope, so that interrupting one caller does not affect the others. */
  readonly scope: Scope.Scope
}

export class SharedPageReads {
  readonly #options: SharedPageReadsOptions
  #waiting: Array<WaitingRead> = []
  #senders = 0

  constructor(options: SharedPageReadsOptions) {
    this.#options = options
  }

  /** Returns the first pages of the range. It returns at least one page if the range has any. */
  read(range: IndexPageRange): Effect.Effect<PageList, MetadataError> {
    return Effect.uninterruptibleMask((restore) => {
      const done = Deferred.makeUnsafe<PageList, MetadataError>()
      this.#waiting.push({ range, done })
      const result = restore(Deferred.await(done))
      if (this.#senders === this.#options.callsMax) return result
      this.#senders += 1
      return Effect.andThen(Effect.forkIn(this.#sendAll, this.#options.scope), result)
    })
  }

  /** Returns the page with the greatest base offset at or below the offset. */
  pageAt(key: Pick<IndexPage, "topicId" | "partition">, offset: number) {
    const { topicId, partition } = key
    const range = { topicId, partition, fromOffset: offset, toOffset: offset, pagesMax: 1 }
    return Effect.map(this.read(range), (pages) => pages.at(0))
  }

  /** Returns the page that the search finds. An instance that serves searches must serve no other reads. */
  find({ topicId, partition }: Pick<IndexPage, "topicId" | "partition">, search: IndexPageSearch) {
    const range = { topicId, partition, fromOffset: 0, toOffset: 0, pagesMax: 1, search }
    return Effect.map(this.read(range), (pages) => pages.at(0))
  }

  readonly #sendAll: Effect.Effect<void> = Effect.suspend(() => {
    if (this.#waiting.length > 0) return Effect.andThen(this.#send(), this.#sendAll)
    this.#senders -= 1
    return Effect.void
  })

  #send(): Effect.Effect<void> {
    const { store, purpose } = this.#options
    const sent = this.#waiting.splice(0, portLimits.indexRangesPerRead)
    const ranges = sent.map(({ range }) => range)
    return Effect.flatMap(Effect.exit(Effect.suspend(() => store.readIndexPages(ranges, purpose))), (exit) => {
      if (Exit.isSuccess(exit)) {
        this.#waiting = [...sent.slice(exit.value.length), ...this.#waiting]
        return deliver(sent, exit.value)
      }
      const failure = Exit.failCause(exit.cause)
      for (const { done } of [...sent, ...this.#waiting.splice(0)]) Deferred.doneUnsafe(done, failure)
      return Effect.void
    })
  }
}

/** Resumes the callers. It also yields after the last one, so that the next reads of all callers share a call. */
const deliver = Effect.fnUntraced(function* (reads: ReadonlyArray<WaitingRead>, lists: ReadonlyArray<PageList>) {
  let callers = 0
  let bytes = 0
  for (const [index, pages] of lists.entries()) {
    Deferred.doneUnsafe(reads[index]!.done, Exit.succeed(pages))
    callers += 1
    bytes += pages[0]?.page.length ?? 0
    if (callers < logLimits.pageReadersPerSlice && bytes < logLimits.pageBytesPerSlice) continue
    callers = bytes = 0
    yield* Effect.yieldNow
  }
  yield* Effect.yieldNow
})
