/**
 * Three simulated agents and a simulated source cluster, for scripted tests. Time advances only during a test's calls.
 */
import { Cause, Effect, Exit } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { assert, onTestFinished, vi } from "vitest"
import { type Settings } from "#core/config/settings.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { atOnce } from "#core/model/at-once.ts"
import { eachCommittedRecord } from "#replication/mirror/ownership/translated-ranges.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { type MirrorResponses } from "#replication/mirror/mirror-requests.ts"
import { type Send } from "../../../bin/commands/mirror/mirror.ts"
import { mirrorStatusText } from "../../../bin/commands/mirror/status-text.ts"
import { CommandFailed } from "../../../bin/process/command-failed.ts"
import { changeLimits } from "../../support/limits.ts"
import { type RunningAgent } from "../cluster/agent.ts"
import { REGIONAL } from "../cluster/bucket-plan.ts"
import { Cluster, type ClusterPlan, RARE_POLLS } from "../cluster/cluster.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { Process } from "../engine/process.ts"
import { EPOCH_MS, World } from "../engine/world.ts"
import { SourceCluster, SourceGroup } from "../outside/source/source-cluster.ts"
import { type SourceLog, type SourceTransaction } from "../outside/source/source-log.ts"
import { SELDOM } from "../plan.ts"
import { SimClient } from "../workload/client.ts"

const WAIT_MS_MAX = 60_000
const KNOBS = {
  formatUpgradeDelayMs: 100,
  formatCheckMs: 100,
  mirrorSourceCheckMs: 1_000,
  mirrorQuietMs: 1_000,
  mirrorOffsetFreshMs: 3_000,
  clockSteadyMs: 6_000,
  logClockReadMs: 1_000
}

export class ScriptedMirror {
  readonly world = new World({ seed: 1, trace: "none" })
  readonly cluster: Cluster
  readonly source: SourceCluster
  readonly #client: SimClient

  constructor(settings: Partial<Settings> = {}, plan: Partial<ClusterPlan> = {}) {
    onTestFinished(changeLimits(KNOBS))
    const { world } = this
    this.cluster = new Cluster(world, {
      agentsPerRegion: [1, 1, 1],
      settings: { ...RARE_POLLS, ...settings },
      scrub: SELDOM,
      buckets: REGIONAL,
      laterBuckets: [],
      isLedAway: false,
      isExpected: (event) => event === "mirror.records_missed" || event === "mirror.source_diverged",
      clockOf: () => ({ offsetMs: 0, rate: 1 }),
      ...plan
    })
    const { network, agents } = this.cluster
    this.source = new SourceCluster(world, network, ["old-1", "old-2"])
    const process = new Process(world, { name: hostName(REGIONS[2], "client", 1), region: REGIONS[2], generation: 1 })
    this.#client = new SimClient({
      process,
      network: network.layerOf(process),
      agents: [agents[2]!.name],
      requestTimeoutMs: 30_000
    })
    this.source.start()
    this.cluster.start()
    this.until("the agents write copies", () =>
      agents.every(({ running }) => running?.log.state.formatLevel === FORMAT_LEVEL)
    )
  }

  get agent(): RunningAgent {
    return this.#host.running!
  }

  get state(): LogState {
    return this.agent.log.state
  }

  get #host() {
    return this.cluster.agents.find(({ running }) => running !== undefined)!
  }

  /** Creates a topic at the source. */
  topic(name: string, partitions = 1, configs: Record<string, string> = {}): ReadonlyArray<SourceLog> {
    const topic = this.source.createTopic(name, Object.entries(configs))
    return Array.from({ length: partitions }, () => this.source.addPartition(topic, 0))
  }

  /** Appends `count` batches of one record each at the source. */
  write(
    log: SourceLog,
    count: number,
    how: { bytes?: number; transaction?: SourceTransaction; producerId?: number } = {}
  ): void {
    const { bytes = 10, transaction, ...producer } = how
    const batch = { ...producer, timestampMs: this.#timestampMs, records: [{ key: null, value: Buffer.alloc(bytes) }] }
    for (let written = 0; written < count; written++) log.append(batch, transaction)
    this.source.changed()
  }

  /** Writes one record with a key. A null value is a tombstone. */
  put(log: SourceLog, key: string, value: string | null, transaction?: SourceTransaction): void {
    const records = [{ key: Buffer.from(key), value: value === null ? null : Buffer.from(value) }]
    log.append({ timestampMs: this.#timestampMs, records }, transaction)
    this.source.changed()
  }

  commit(groupId: string, log: SourceLog, offset: number): SourceGroup {
    const group = this.source.groups.get(groupId) ?? new SourceGroup()
    this.source.groups.set(groupId, group)
    group.committed.set(log, [{ offset, metadata: "" }])
    return group
  }

  /** Creates or updates the mirror `old`. */
  apply(fields: object = {}, args: object = {}): MirrorResponses["apply"] {
    const document = {
      name: "old",
      source: { bootstrap: this.source.bootstrap },
      topics: { include: ["*"] },
      ...fields
    }
    return this.ask("apply", { document, ...args })
  }

  /** Runs a mirror command, and throws if it is refused. */
  ask<Action extends keyof MirrorResponses>(action: Action, args: object = {}): MirrorResponses[Action] {
    return this.run(this.agent.changeMirror({ action, name: "old", ...args })) as MirrorResponses[Action]
  }

  /**
   * Runs a command of the `meridian` program in simulated time. Its output includes the message with which it fails.
   */
  command(use: (ask: Send) => Effect.Effect<unknown, CommandFailed>): {
    readonly exitCode: number
    readonly output: string
  } {
    const overJson = <A>(value: A): A => JSON.parse(JSON.stringify(value ?? null)) as A
    const ask = (action: string, args: object = {}) =>
      Effect.mapBoth(this.agent.changeMirror(overJson({ action, ...args })), {
        onSuccess: overJson,
        onFailure: ({ reason, message }) => new CommandFailed({ message, exitCode: reason === "invalid" ? 2 : 1 })
      })
    let output = ""
    const stdout = vi.spyOn(process.stdout, "write").mockImplementation((text, done: unknown) => {
      output += String(text)
      if (typeof done === "function") done()
      return true
    })
    try {
      const ended = this.run(Effect.result(use(ask as Send)))
      if (ended._tag === "Success") return { exitCode: 0, output }
      return { exitCode: ended.failure.exitCode, output: `${output}${ended.failure.message}` }
    } finally {
      stdout.mockRestore()
    }
  }

  statusText(): string {
    return mirrorStatusText(this.ask("status"), { partitions: true, groups: false })
  }

  /** Produces to Meridian, through the agent that is farthest from the sequencer. */
  produce(name: string, batch: Partial<NewBatch> = {}) {
    const body = this.#produceRequest(name, batch, -1)
    const { errorCode, errorMessage, baseOffset } = this.request(Produce, 9, body).responses[0]!.partitionResponses[0]!
    return { error: errorName(errorCode), errorMessage, baseOffset }
  }

  /** Sends each batch with acks=0, and closes the connection right after the last one. */
  produceAndDisconnect(name: string, batches: ReadonlyArray<Partial<NewBatch>>): void {
    const client = this.#client
    const sent = Effect.flatMap(client.session, (session) =>
      Effect.forEach(batches, (batch) => client.send(session, Produce, 9, this.#produceRequest(name, batch, 0)))
    )
    this.run(Effect.andThen(sent, client.close), client.process)
  }

  #produceRequest(name: string, batch: Partial<NewBatch>, acks: number): RequestInput<typeof Produce> {
    const records = buildBatch({ timestampMs: this.#timestampMs, records: [{ key: null, value: null }], ...batch })
    return {
      transactionalId: null,
      acks,
      timeoutMs: 30_000,
      topicData: [{ name, partitionData: [{ index: 0, records }] }]
    }
  }

  /** Returns the values that a consumer gets from partition 0 with one request, by offset. */
  fetch(topic: string): ReadonlyMap<number, string> {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000_000 }] }]
    this.pass(500)
    const { responses } = this.request(Fetch, 12, { maxWaitMs: 0, minBytes: 0, topics, forgottenTopicsData: [] })
    const values = new Map<number, string>()
    atOnce(
      eachCommittedRecord(
        responses[0]!.partitions[0]!.records!,
        () => true,
        (each) => values.set(each.offset, String(each.value()))
      )
    )
    return values
  }

  /** Sends a request to the agent that is farthest from the sequencer. */
  request<A extends Api>(api: A, version: number, body: RequestInput<A>): ResponseOf<A> {
    return this.run(this.#client.ask(api, version, body), this.#client.process).answer
  }

  endOf(topic: string, partition = 0): number | undefined {
    return this.state.topicByName(topic)?.partitions[partition]?.highWatermark
  }

  /** Returns the group's committed offset for partition 0. */
  committedOffsetOf(group: string, topic: string): number | undefined {
    return this.state.group(group)?.offsets.get(this.state.topicByName(topic)!.topicId, 0)?.offset
  }

  run<A>(effect: Effect.Effect<A, unknown>, process = this.#host.process!): A {
    const fiber = process.fork(effect)
    this.until("there is an answer", () => fiber.pollUnsafe() !== undefined)
    const exit = fiber.pollUnsafe()!
    if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
    return exit.value
  }

  pass(ms: number): void {
    this.run(Effect.sleep(ms), this.#client.process)
  }

  /** Runs until `isDone` returns true, and returns the elapsed time. */
  until(what: string, isDone: () => boolean): number {
    const { world } = this
    const startMs = world.nowMs
    world.runUntil(startMs + WAIT_MS_MAX, isDone)
    if (world.failure !== undefined) assert.fail(`${world.failure.message} ${JSON.stringify(world.failure)}`)
    assert.isTrue(isDone(), what)
    return world.nowMs - startMs
  }

  untilCopied(): number {
    const { logs } = this.source
    return this.until("all is copied", () =>
      logs.every((log) => this.endOf(log.topic, log.partition) === log.nextOffset)
    )
  }

  untilStatus(expected: RegExp): void {
    const untilMs = this.world.nowMs + WAIT_MS_MAX
    while (this.world.nowMs < untilMs) {
      if (expected.test(this.statusText())) return
      this.pass(250)
    }
    assert.match(this.statusText(), expected, this.statusText())
  }

  /** Runs `act` while the mirror is paused. No agent observes the source meanwhile, or keeps its earlier copy state. */
  whilePaused(act: () => void): void {
    this.ask("pause")
    this.until("no agent copies", () =>
      this.cluster.agents.every(({ running }) => running?.mirrors.reports().length === 0)
    )
    act()
    this.ask("resume")
  }

  get #timestampMs(): number {
    return Math.floor(EPOCH_MS + this.world.nowMs)
  }
}
