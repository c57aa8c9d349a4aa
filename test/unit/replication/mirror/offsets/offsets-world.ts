/**
 * A mirror whose topic "orders" is promoted and has a reverse feed. The log state, the sequencer's rules and the pages
 * are real. The test plays the reverse feed, the clients and the source.
 */
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { onTestFinished } from "vitest"
import { type Cluster, ClusterError } from "#core/client/cluster.ts"
import { type Command } from "#core/log/format/command.ts"
import { type FeedProgress, feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { readAtSeqOf } from "#core/model/copied-offset.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { makeController } from "#replication/mirror/sync/mirror-controller.ts"
import { syncGroups } from "#replication/mirror/sync/mirror-groups.ts"
import { type OpenMirror } from "#replication/mirror/mirror-services.ts"
import { CommitOrder } from "#replication/mirror/offsets/commit-order.ts"
import { feedGroups } from "#replication/mirror/offsets/group-feed.ts"
import { reconcileHomes, undoDelayedCommits } from "#replication/mirror/offsets/group-homes.ts"
import { toLocalOffset, toSourceOffset } from "#replication/mirror/offsets/translation.ts"
import { readSourceGroups } from "#replication/mirror/source/source-groups.ts"
import { promotionCommandOf } from "../../../log/features/feeds/feed-builders.ts"
import { applyEffects, batchOf, commitOf, idOf, NOW_MS, runOf, TOPIC } from "../../../log/log-builders.ts"
import { GROUP, offsetOf, stateWithTransactions } from "../../../log/features/transactions/transaction-driver.ts"

const BROKER = { host: "source", port: 9092 }
const LATEST = -1

/** A source with one partition and one group. */
class Source {
  committed: { offset: number; metadata: string } | undefined
  topicId = UUID_ZERO
  topicError: number = errorCodes.NONE
  hasMembers = false
  /** The error with which the source rejects a commit while the group has members. */
  membersError: number = errorCodes.UNKNOWN_MEMBER_ID
  isDenied = false
  /** The error of each commit that is not denied or rejected for the group's members. */
  commitError: number = errorCodes.NONE
  /** Runs before the source answers a request, which fails if this throws. */
  onRequest: (api: string) => void = () => {}
  commits = 0
  /** If true, commits fail, and `delayed` gets the offsets that the source may still store. */
  isDelaying = false
  readonly delayed: Array<{ offset: number; metadata: string }> = []
  /** Runs after a commit has been sent, and before the source stores it. */
  onCommit: () => Promise<unknown> = async () => {}
  readonly batches: Array<Buffer> = []
  logStartOffset = 0

  get endOffset(): number {
    const last = this.batches.at(-1)
    return last === undefined ? 0 : batchHeader.nextOffset(last, 0)
  }

  readonly #view = {
    number: 1,
    from: BROKER,
    brokers: new Map([[1, BROKER]]),
    topics: new Map([["orders", { errorCode: 0, topicId: UUID_ZERO, leaders: [1] }]])
  }

  readonly cluster = {
    view: () => this.#view,
    viewAfter: () => Effect.succeed(this.#view),
    follow: () => {},
    request: (_broker, { api, body, keeps }) =>
      Effect.tryPromise({
        try: async () => {
          this.onRequest(api.name)
          const response = await this.#responses[api.name](body)
          if (api.name === "Metadata") response.topics.forEach(keeps["topics[]"])
          return response
        },
        catch: (error) => error
      })
  } as unknown as Cluster

  readonly #responses = {
    Metadata: () => ({
      topics: [{ name: "orders", errorCode: this.topicError, topicId: this.topicId, partitions: [] }]
    }),
    FindCoordinator: () => ({ errorCode: 0, ...BROKER }),
    ListGroups: () => ({
      errorCode: 0,
      groups: [{ groupId: GROUP, groupState: this.hasMembers ? "Stable" : "Empty", groupType: "classic" }]
    }),
    OffsetFetch: () => {
      const { offset = -1, metadata = "" } = this.committed ?? {}
      const partitions = [{ partitionIndex: 0, committedOffset: offset, metadata, errorCode: 0 }]
      return { groups: [{ groupId: GROUP, errorCode: 0, topics: [{ name: "orders", partitions }] }] }
    },
    OffsetCommit: async ({ memberId, topics }) => {
      const [{ committedOffset: offset, committedMetadata: metadata }] = topics[0].partitions
      if (this.isDelaying) {
        this.delayed.push({ offset, metadata })
        throw new ClusterError({
          reason: "GivenUp",
          outcome: "indefinite",
          operation: "OffsetCommit",
          cause: "timeout"
        })
      }
      await this.onCommit()
      this.commits += 1
      const unknown = this.hasMembers || memberId !== "" ? this.membersError : this.commitError
      const errorCode = this.isDenied ? errorCodes.GROUP_AUTHORIZATION_FAILED : unknown
      if (errorCode === 0) this.committed = { offset, metadata }
      return { topics: [{ name: "orders", partitions: [{ partitionIndex: 0, errorCode }] }] }
    },
    ListOffsets: ({ topics }) => {
      const offset = topics[0].partitions[0].timestamp === LATEST ? this.endOffset : this.logStartOffset
      const partitions = [{ partitionIndex: 0, errorCode: 0, offset, timestamp: -1 }]
      return { topics: [{ name: "orders", partitions }] }
    },
    Fetch: ({ topics }) => {
      const { fetchOffset } = topics[0].partitions[0]
      const isAhead = (batch: Buffer) => batchHeader.lastOffset(batch, 0) >= fetchOffset
      const records = fetchOffset < this.logStartOffset ? null : Buffer.concat(this.batches.filter(isAhead))
      const ends = { highWatermark: this.endOffset, lastStableOffset: this.endOffset }
      return { responses: [{ topic: "orders", partitions: [{ partitionIndex: 0, errorCode: 0, records, ...ends }] }] }
    }
  }
}

export class World {
  readonly state = stateWithTransactions()
  readonly partition = this.state.topicById(TOPIC)!.partitions[0]!
  readonly source = new Source()
  readonly pages = new Map<number, IndexPage>()
  /** The batches that a carry-over has committed. */
  readonly carried: Array<Buffer> = []
  nowMs = NOW_MS
  failovers = 0
  pageReads = 0
  #segments = 0
  #writes = 0
  readonly #listeners = new Set<(applied: AppliedEntry) => void>()

  constructor(promotion: Parameters<typeof promotionCommandOf>[1] = {}) {
    this.submit(promotionCommandOf(this.state, promotion))
  }

  submit(command: Command) {
    const { effects, results } = decide(this.state, [command], { nowMs: (this.nowMs += 1) })
    const applied = applyEffects(this.state, effects)
    for (const listener of this.#listeners) listener(applied)
    return results[0]
  }

  /** The archive has the markers up to this entry. */
  settledSeq = Infinity
  readonly mirror = {
    archive: { settledSeq: () => this.settledSeq },
    document: { name: "old", reverse: true },
    source: this.source.cluster,
    order: new CommitOrder(),
    entropy: { uuid: () => idOf("nonce", (this.#writes += 1)) },
    log: {
      state: this.state,
      submit: (command) => Effect.sync(() => this.submit(command)),
      ownBarrier: Effect.void,
      onApplied: (listener) => {
        this.#listeners.add(listener)
        return () => this.#listeners.delete(listener)
      },
      databaseMs: () => this.nowMs
    },
    // The runs of this world have no bytes.
    runs: { read: () => [] },
    store: {
      writeIndexPages: (pages) => Effect.sync(() => pages.forEach((page) => this.pages.set(page.baseOffset, page))),
      serverId: Effect.sync(() => String(this.failovers)),
      findIndexPage: ({ query }) => Effect.sync(() => ((this.pageReads += 1), this.pages.get(query.offset))),
      deleteIndexPagesBefore: ([{ offset }]) =>
        Effect.sync(() => {
          for (const number of this.pages.keys()) if (number < offset) this.pages.delete(number)
          return { pages: 0, completed: 1 }
        })
    },
    directory: { self: { region: "us-east-1", session: "self" }, members: () => [] },
    coordinator: {
      submit: (_api, { topics }, { clientId }) =>
        Effect.sync(() => {
          const [{ committedOffset, committedMetadata }] = topics[0].partitions
          this.commit(committedOffset, committedMetadata, { readAtSeq: readAtSeqOf(clientId) })
          return { topics: [] }
        })
    },
    buffer: {
      append: ([{ batch, summary, carried }], onResolved) => {
        const [[outcome]] = this.submit(commitOf((this.#segments += 1), [runOf([summary], { carried })])).runs
        if (outcome.result === "accepted") this.carried.push(batch)
        onResolved([outcome])
      }
    }
  } as unknown as OpenMirror & { readonly order: CommitOrder }

  /** Runs the real controller, which only follows the log: it owns no mirror, and its clock stands still. */
  startController(): void {
    const { run } = makeController(this.mirror, this.mirror.order)
    onTestFinished(Effect.runCallback(Effect.provide(run, TestClock.layer())) as () => void)
  }

  /** Forgets what only the controller knows. */
  replaceController(): void {
    this.mirror.order.clear()
  }

  /** Appends offsets in this cluster. */
  produce(offsetCount: number, fields: Parameters<typeof batchOf>[0] = {}): void {
    this.submit(commitOf((this.#segments += 1), [runOf([batchOf({ offsetCount, ...fields })])]))
  }

  get progress(): FeedProgress {
    return feedProgressOf(this.state, this.partition)!
  }

  /** Records that the feed has passed these offset pairs and is at the last one. Returns whether the log stored it. */
  feed(points: ReadonlyArray<readonly [number, number]>, more: Partial<FeedProgress> = {}): boolean {
    const jumps = points.map(([offset, sourceOffset]) => ({ offset, sourceOffset }))
    const missing = jumps.at(-1)!.offset - this.partition.highWatermark
    if (missing > 0) this.produce(missing)
    const progress = { ...this.progress, ...jumps.at(-1), revision: this.progress.revision + 1, ...more }
    const updates = [{ topicId: TOPIC, partition: 0, progress, jumps, bytes: 0 }]
    return this.submit({ kind: "advance-feed", updates }).areStored[0]
  }

  /** Commits the group's offset in this cluster. */
  commit(offset: number, metadata = "", copy?: { readAtSeq: number | undefined }): void {
    const offsets = [{ ...offsetOf(offset), metadata }]
    this.submit({ kind: "commit-offsets", epoch: this.state.epoch, groupId: GROUP, offsets, copy })
  }

  get committed() {
    return this.state.group(GROUP)?.offsets.get(TOPIC, 0)
  }

  readonly toSource = async (offset: number): Promise<number> =>
    (await Effect.runPromise(toSourceOffset(this.mirror, this.partition, offset))).offset

  readonly toLocal = (offset: number): Promise<number> =>
    Effect.runPromise(toLocalOffset(this.mirror, this.partition, offset))

  /** Feeds the committed offsets once, and returns the group's state. */
  async feedOffsets(): Promise<string> {
    return (await Effect.runPromise(feedGroups(this.mirror, [this.partition.topic])))[0].state
  }

  /** Feeds the committed offsets once, as a rollback on another agent does. */
  async feedByCommand(): Promise<void> {
    const { order: _order, ...command } = this.mirror
    await Effect.runPromise(feedGroups(command, [this.partition.topic]))
  }

  /** Copies the source's offsets once. `meanwhile` runs after they have been read. Returns the state of an unrestored group. */
  async followOffsets(meanwhile = async (): Promise<unknown> => undefined): Promise<string | undefined> {
    const topics = [this.partition.topic]
    const found = await Effect.runPromise(readSourceGroups(this.mirror, new Set(["orders"])))
    await meanwhile()
    await Effect.runPromise(reconcileHomes(this.mirror, topics, found))
    const valid = await Effect.runPromise(undoDelayedCommits(this.mirror, topics, found))
    await Effect.runPromise(syncGroups(this.mirror, topics, valid))
    return valid.unrestored.get(GROUP)?.state
  }
}
