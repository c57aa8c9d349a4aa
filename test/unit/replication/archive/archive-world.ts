/**
 * A log, three buckets and their archive in memory and in simulated time, so the tests are plain synchronous code.
 *
 * The test itself appends to the log (../recovery/transaction-world.ts). An *agent* is a simulated process that follows
 * that log, holds its epoch, and runs the real archiver. The commands are the real ones too.
 */
import assert from "node:assert/strict"
import { Cause, Context, Effect, Exit, Layer, Logger, Scope } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { decorated, READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { startPartitions } from "#core/groups/shares/start-offsets.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type Command } from "#core/log/format/command.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { WriteHold } from "#core/ports/write-hold.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { Membership } from "#regions/membership.ts"
import { openAgentAccess } from "#replication/archive/agent-access.ts"
import * as Archiver from "#replication/archive/archiver.ts"
import * as Closing from "#replication/archive/closing.ts"
import * as FinalStatement from "#replication/archive/final-statement.ts"
import * as Reopening from "#replication/archive/reopening.ts"
import { requireNewestHistory } from "#replication/archive/history-check.ts"
import { custodyIn } from "#replication/archive/key-shares.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { openOfflineAccess } from "#replication/recovery/succession.ts"
import { proveArchive } from "../../../../bin/commands/metadata/archive-proof.ts"
import { type ArchivedCluster, recoverFromArchive } from "../../../../bin/commands/metadata/from-archive.ts"
import { type RecoverFlags } from "../../../../bin/commands/metadata/recover-text.ts"
import { openLog } from "../../../../bin/commands/shared/offline-log.ts"
import { FaultPlan, make as makeFaulty } from "../../../fakes/faulty-object-store.ts"
import { unpublishedMetrics } from "../../../fakes/stand-in-layers.ts"
import { Process } from "../../../simulation/engine/process.ts"
import { EPOCH_MS, World } from "../../../simulation/engine/world.ts"
import { testSeed } from "../../../support/random-runs.ts"
import { appendEffects } from "../../log/upkeep/index-flusher-harness.ts"
import { produced } from "../recovery/recovery-world.ts"
import { makeTransactionWorld } from "../recovery/transaction-world.ts"

export const [BASE_MS, GRACE_MS, PAGE_RUNS] = [60_000, 30_000, 2]
/** With these limits, a base of a few records has several parts, and its pages need several reads. */
export const SMALL_PARTS = { inlinePartBytesMax: 100, partBytes: 300, firstPagesPerRange: 2, laterPagesPerRange: 3 }
/** It has the size of a key's share. */
export const JUNK = Buffer.alloc(66, 1)
export const STARTS = "agents can start now"
const [HOUR_MS, FREE_DELAY_MS] = [3_600_000, 1e9]

export interface CommandOptions extends Partial<RecoverFlags>, Partial<ArchivedCluster> {
  /** The bucket that is unavailable. */
  readonly without?: string
}

export class ArchiveWorld {
  readonly world: World
  /** The log, with its database and its buckets. These buckets have no faults. */
  readonly log
  readonly faults = { b1: new FaultPlan(), b2: new FaultPlan(), b3: new FaultPlan() }
  /** The errors that any process has logged. */
  readonly errors: Array<string> = []
  /** What a command knows about the cluster. */
  cluster: ReturnType<ArchiveWorld["clusterOf"]>
  readonly #own: Process
  readonly #agents: Array<ReturnType<ArchiveWorld["start"]>> = []
  #processes = 0

  constructor({
    members = ["b1", "b2", "b3"],
    peerSecrets = new Array<string>(),
    seed = testSeed(),
    formatLevel = FORMAT_LEVEL
  } = {}) {
    this.world = new World({ seed, trace: "none" })
    this.#own = this.spawn()
    this.log = this.run(makeTransactionWorld())
    this.cluster = this.clusterOf(members, peerSecrets)
    this.pass(0)
    this.submit({ kind: "raise-format", level: formatLevel })
  }

  /** Returns what a topology file with these buckets and secrets would say. */
  clusterOf(members: ReadonlyArray<string>, peerSecrets: ReadonlyArray<string> = []) {
    const buckets = this.log.buckets
      .filter(({ name }) => members.includes(name))
      .map((bucket) => ({ ...bucket, store: makeFaulty(bucket.store, this.faults[bucket.name]) }))
    const set = { name: QUORUM_SET, buckets: members, writes: Math.min(2, members.length), failureDomain: "region" }
    const declared = { buckets, bucketSets: new Map([[QUORUM_SET, set]]) }
    const custody = custodyIn(declared.bucketSets, () => peerSecrets)
    const settings = { region: "b1", pageRuns: PAGE_RUNS, freeDelayMs: FREE_DELAY_MS }
    return { ...settings, declared, buckets, custody, entropy: this.#own.entropy }
  }

  get state() {
    return this.log.backup.state
  }

  spawn(): Process {
    const logger = Logger.make(
      ({ logLevel, message }) => void (logLevel === "Error" && this.errors.push(String(message)))
    )
    return new Process(this.world, { name: "process", region: "b1", generation: ++this.#processes, logger })
  }

  /** Returns the effect's result, or undefined if its process is killed. */
  run<A>(effect: Effect.Effect<A, unknown>, process = this.#own): A {
    const fiber = process.fork(effect)
    this.#runUntil(HOUR_MS, () => fiber.pollUnsafe() !== undefined || process.state === "dead")
    const exit = fiber.pollUnsafe() ?? (process.state === "dead" ? Exit.void : Exit.die(new Error("the effect hangs")))
    if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
    return exit.value as A
  }

  /** Lets the agents read the log, and lets time pass. */
  pass(ms: number): void {
    for (const { process, tail } of this.#agents) if (process.state === "running") process.fork(tail.ownBarrier)
    this.#runUntil(ms, () => false)
    this.log.backup.nowMs = Math.max(this.log.backup.nowMs, EPOCH_MS + Math.floor(this.world.nowMs))
  }

  submit(command: Command): void {
    this.run(this.log.submit(command))
  }

  /** Commits one segment for each value, and gives the archive 2 s for it. */
  write(...values: ReadonlyArray<string>): void {
    for (const value of values) {
      this.run(this.log.write([produced(value)]))
      this.pass(2_000)
    }
  }

  /** Adds a user or an ACL. */
  grant(table: "credentials" | "acls", key: string, after = ""): void {
    this.submit({ kind: "change-security", table, changes: [{ key, before: undefined, after }] })
    this.pass(1_000)
  }

  /** Appends effects that only a sequencer of version 0.4.0 emits. No agent may be running. */
  appendAsOldVersion(...effects: Parameters<typeof appendEffects>[2]): void {
    Object.assign(this.log.backup, { state: this.run(this.log.state) })
    this.run(appendEffects(this.log.store, this.state, effects))
  }

  /** Moves all runs to index pages. */
  flushIndex(): void {
    const { runOnce } = this.#flusher()
    this.run(Effect.andThen(runOnce, runOnce))
  }

  checkpoint(): void {
    this.run(this.#flusher().checkpoint)
  }

  /** Starts an agent, which by default begins a new epoch. It throws if the agent refuses the database. */
  start({ isSequencer = true, times = { baseIntervalMs: BASE_MS, graceMs: GRACE_MS }, store = this.log.store } = {}) {
    const [process, scope] = [this.spawn(), Scope.makeUnsafe()]
    const self = { name: "agent", session: process.entropy.uuid(), region: "b1" }
    const options = {
      ...this.cluster,
      zone: "b1",
      readPreference: [],
      incarnationOf: () => undefined,
      bucketSets: new ActiveBucketSets(this.cluster.declared),
      times: { freeDelayMs: FREE_DELAY_MS, ...times }
    }
    const takeOver = Effect.gen({ self: this }, function* () {
      const { tail } = yield* FollowedLog.FollowedLog
      yield* requireNewestHistory(yield* openAgentAccess(options), tail)
      Object.assign(this.log.backup, { state: yield* this.log.state })
      if (isSequencer) yield* appendEffects(store, this.state, [{ kind: "epoch-begun", holder: self }])
      yield* tail.ownBarrier
      return { submit: (command: Command) => Effect.andThen(this.log.submit(command), tail.ownBarrier) }
    })
    const layer = Archiver.layer(options).pipe(
      Layer.provide(Layer.effect(CommitLog, takeOver)),
      Layer.provide(FinalStatement.layer(options)),
      Layer.provideMerge(Reopening.layer(options)),
      Layer.provide(Closing.layer(options)),
      Layer.provideMerge(FollowedLog.layer({ shard: 0, pollIntervalMs: HOUR_MS })),
      Layer.provide([Layer.succeed(MetadataStore, store), Layer.succeed(Entropy, process.entropy)]),
      Layer.provide([Layer.succeed(Membership, { self, agents: () => [] }), unpublishedMetrics])
    )
    const context = this.run(Layer.buildWithScope(layer, scope), process)
    const agent = {
      process,
      tail: Context.get(context, FollowedLog.FollowedLog).tail,
      status: Context.get(context, Archiver.ArchiveStatus),
      waits: Context.get(context, ArchiveWaits),
      hold: Context.get(context, WriteHold),
      stop: (): void => this.run(Scope.close(scope, Exit.void), process)
    }
    this.#agents.push(agent)
    this.pass(2_000)
    return agent
  }

  /** Kills all agents, and drops the database. */
  crash(): void {
    for (const { process } of this.#agents) process.kill()
    this.log.dropDatabase()
  }

  /** By default, this is `metadata recover --accept --accept-gaps`. It returns the whole output, and how it has failed. */
  command({ without, ...options }: CommandOptions): Effect.Effect<string> {
    const cluster = { ...this.cluster, existing: this.log.store, ...options }
    const buckets = cluster.buckets.filter(({ name }) => name !== without)
    let printed = ""
    const print = (text: string) => Effect.sync(() => (printed += text))
    const command = recoverFromArchive({ ...cluster, buckets }, { accept: true, acceptGaps: true, ...options }, print)
    return Effect.matchEffect(command, {
      onSuccess: () => print(""),
      onFailure: ({ message, exitCode }) => print(`FAILED: ${message} (exit code ${exitCode})`)
    })
  }

  recover(options: CommandOptions = {}, process = this.spawn()): string {
    return this.run(this.command(options), process) ?? "KILLED"
  }

  rebuild(options: CommandOptions = {}): string {
    return this.recover({ command: "rebuild", ...options })
  }

  /** Runs a command, and calls `before` with the name of each call that would change the database or a bucket. */
  watched(options: CommandOptions, before: (call: string) => Effect.Effect<void>, process = this.spawn()): string {
    const watch = (name: string, call) =>
      Effect.andThen(
        Effect.suspend(() => before(name)),
        call
      )
    const existing = decorated(this.log.store, (name, call) => (READ_OPERATIONS.has(name) ? call : watch(name, call)))
    const buckets = this.cluster.buckets.map(({ store, ...bucket }) => {
      const changes = ["put", "replace", "deleteMany"].map((name) => [
        name,
        (...all) => watch(name, store[name](...all))
      ])
      return { ...bucket, store: { ...store, ...Object.fromEntries(changes) } }
    })
    return this.recover({ ...options, existing, buckets }, process)
  }

  /** Runs a command that must write nothing, and returns its output. */
  assertChangesNothing(options: CommandOptions, expected: RegExp): string {
    const calls: Array<string> = []
    const output = this.watched(options, (call) => Effect.sync(() => calls.push(call)))
    assert.match(output, expected)
    assert.deepEqual(calls, [])
    return output
  }

  /** Returns the offset at which an agent would start a new `latest` share group in the first partition. */
  findShareStart(laterMs = 0, topic = "orders"): number {
    const [state, nowMs] = [this.stateOf(), this.run(this.log.store.now)]
    state.shares.apply({ kind: "shares-reset", groupId: "workers", offsets: [], removed: [], ends: false })
    let start = -1
    const submit = ({ offsets }) => Effect.sync(() => ((start = offsets[0].offset), { result: "done" }))
    const log = { state, submit, barrier: Effect.void, databaseMs: () => nowMs + laterMs }
    this.run(startPartitions({ log, cluster: { region: "b1" } }, "workers", state.topicByName(topic).partitions))
    return start
  }

  /** Runs `metadata check --archive`. */
  check() {
    this.pass(0)
    return this.run(proveArchive({ ...this.cluster, store: this.log.store }))
  }

  /** Opens the archive's buckets, as a command does. */
  access() {
    return this.run(Scope.provide(openOfflineAccess(this.cluster), Scope.makeUnsafe()))
  }

  newDatabase() {
    return this.run(MemoryMetadata.make)
  }

  stateOf(store = this.log.store) {
    return this.run(openLog(store)).tail.state
  }

  /** Returns the values in the first partition, as the database shows them. */
  values(): string {
    return this.run(this.log.read())
      .map((text) => text.split(" ")[1])
      .join(" ")
  }

  /** Returns the archive's keys in a bucket that contain this text. */
  keys(text = "", bucket = "b1"): Array<string> {
    return [...this.objects(bucket).keys()].filter((key) => key.includes(text))
  }

  objects(bucket: string, prefix = ARCHIVE_PREFIX): Map<string, Buffer> {
    const store = this.log.storeOf(bucket)
    const heads = this.run(store.list({ prefix, limit: 1_000 }))
    return new Map(
      this.run(Effect.forEach(heads, ({ key }) => Effect.map(store.get(key), ({ bytes }) => [key, bytes])))
    )
  }

  /** Replaces an object, or deletes it if there are no bytes. */
  set(key: string, bytes: Buffer | undefined, buckets = ["b1", "b2", "b3"]): void {
    for (const store of buckets.map(this.log.storeOf))
      this.run(bytes === undefined ? store.deleteMany([key]) : store.replace(key, [bytes]))
  }

  /** Returns every object of every bucket. */
  allObjects() {
    return Object.fromEntries(this.log.buckets.map(({ name }) => [name, this.objects(name, "")]))
  }

  setAll(all: Readonly<Record<string, ReadonlyMap<string, Buffer>>>): void {
    for (const [name, objects] of Object.entries(all)) {
      const [store, old] = [this.log.storeOf(name), [...this.objects(name, "").keys()]]
      if (old.length > 0) this.run(store.deleteMany(old))
      this.run(Effect.forEach(objects, ([key, bytes]) => store.put(key, [bytes])))
    }
  }

  /** Makes every call to these buckets fail, and returns a function that ends the outage. */
  cut(...buckets: ReadonlyArray<string>): () => void {
    const ends = buckets.map((name) => this.faults[name].add({ fault: { kind: "bucket-vanished" } }))
    return () => ends.forEach((end) => end())
  }

  #flusher() {
    const { store, submit } = this.log
    const parts = { store, shard: 0, state: () => this.state, submit: (command) => Effect.as(submit(command), {}) }
    return makeIndexFlusher({ ...parts, options: { homeRegion: "b1", maxMs: 0, pageRuns: PAGE_RUNS } })
  }

  #runUntil(ms: number, isDone: () => boolean): void {
    this.world.runUntil(this.world.nowMs + ms, isDone)
    if (this.world.failure !== undefined) throw this.world.failure
  }
}
