/**
 * The host and supervisor of one agent. It tracks the current process, and kills and restarts it.
 *
 * An agent that exits by itself is restarted, as in the playground. The exit fails the simulation unless the agent
 * could not start, was superseded after a restart, or had to exit because the database lost rows. A defect or a stopped
 * log state is not a valid reason.
 */
import { type IndexFlusherOptions } from "#core/log/upkeep/index-flusher.ts"
import { Cause, Exit, type Fiber } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { loggerTo } from "../../support/log-collector.ts"
import { watchReplicated } from "../checkers/replicated.ts"
import { type ClockError, type Place, Process } from "../engine/process.ts"
import { EPOCH_MS, type World } from "../engine/world.ts"
import { type SimNetwork } from "../network/network.ts"
import { type SimBucket } from "../outside/bucket.ts"
import { withPools } from "../outside/connection-pools.ts"
import { type SimDatabase } from "../outside/database.ts"
import { RandomFaults } from "../outside/random-faults.ts"
import { type BucketPlan, topologyOf } from "./bucket-plan.ts"
import { type AgentParts, runAgent, type RunningAgent, type ScrubPace } from "./agent.ts"
import { type WorkerFault, workersOf } from "./workers.ts"

/** The supervisor's pause before it restarts an agent. */
const RESTART_MS = 200

export interface AgentHostOptions extends Place {
  readonly world: World
  readonly network: SimNetwork
  readonly database: SimDatabase
  readonly registries?: AgentParts["registries"]
  readonly hasPools?: boolean | undefined
  /** All buckets of the simulation, including those that the agent's topology does not list. */
  readonly buckets: ReadonlyArray<SimBucket>
  readonly plan: BucketPlan
  readonly settings: Settings
  readonly roles: ReadonlyArray<Role>
  readonly agentGroup?: AgentGroup | undefined
  readonly scrub: ScrubPace
  /** Overrides the simulation's small flush windows. Omitted options get the product's defaults. */
  readonly indexFlusher?: Partial<IndexFlusherOptions> | undefined
  readonly clock: ClockError
  /** Whether the agent is expected to exit by itself and to log errors. */
  readonly mustEnd: () => boolean
  /** Whether a logged error is an expected consequence of an external event. */
  readonly isExpected: (event: string, facts: unknown) => boolean
  /** Whether the agent must redirect all of its clients when it stops, instead of disconnecting them. */
  readonly mustLeadAway: boolean
}

export class AgentHost implements Place {
  readonly name: string
  readonly region: string
  /** The current process, or undefined while the agent is down. */
  process: Process | undefined = undefined
  /** The services of the current process, once it serves clients. */
  running: RunningAgent | undefined = undefined
  /** The creation times of the segments that the log had to refuse because they relied on an evacuated bucket. */
  readonly outdatedSegmentsMs = new Set<number>()
  generation = 0
  readonly workerFaults = new RandomFaults<WorkerFault>()
  /** The buckets in the agent's topology file. A change applies at its next start. */
  plan: BucketPlan
  /** The number of faults that keep the agent down. It restarts when this reaches zero. */
  #holds = 0
  #main: Fiber.Fiber<string, unknown> | undefined = undefined
  readonly #options: AgentHostOptions
  #clock: ClockError

  constructor(options: AgentHostOptions) {
    this.#options = options
    this.#clock = options.clock
    this.plan = options.plan
    this.name = options.name
    this.region = options.region
  }

  get roles(): ReadonlyArray<Role> {
    return this.#options.agentGroup === undefined ? this.#options.roles : ["serve"]
  }

  get mustEnd(): boolean {
    return this.#options.mustEnd()
  }

  get mustLeadAway(): boolean {
    return this.#options.mustLeadAway
  }

  isExpected(event: string, facts: unknown): boolean {
    return this.#options.isExpected(event, facts)
  }

  get meetsStrangeBucket(): boolean {
    return this.#options.buckets.some(({ isStrange }) => isStrange)
  }

  start(): void {
    if (this.process !== undefined || this.#holds > 0) return
    const { world, network, database, buckets, settings, scrub, indexFlusher } = this.#options
    const declared = this.plan.buckets.map(({ name }) => name)
    this.generation++
    const process = new Process(world, {
      name: this.name,
      region: this.region,
      generation: this.generation,
      clock: this.#clock,
      logger: loggerOf(world, this)
    })
    this.process = process
    world.trace.add(this.name, () => `starts, generation ${this.generation}`)
    const main = process.fork(
      runAgent(
        {
          process,
          network: network.layerOf(process),
          workers: workersOf(process, this.workerFaults),
          store: this.#options.hasPools === true ? withPools(database.storeOf(process)) : database.storeOf(process),
          buckets: buckets
            .filter((bucket) => declared.includes(bucket.truth.bucket))
            .map((bucket) => ({
              name: bucket.truth.bucket,
              region: bucket.region,
              zone: bucket.zone,
              store: bucket.storeOf(process)
            })),
          topology: topologyOf(this.plan),
          registries: this.#options.registries,
          settings,
          roles: this.roles,
          primaryRegion: () => this.#options.database.primaryRegion,
          isOnCockroachDb: database.kind === "cockroachdb",
          agentGroup: this.#options.agentGroup,
          indexFlusher,
          scrub
        },
        (running) => {
          if (this.process !== process) return
          this.running = running
          watchReplicated(world, database, this.name, running.log)
          world.trace.add(this.name, () => "serves clients")
        }
      )
    )
    this.#main = main
    main.addObserver((exit) => this.#ended(process, exit))
  }

  /**
   * Kills the agent as `kill -9` does, and keeps it down until the returned function is called. With `vanish`, the
   * machine disappears too, so its peers get no reset.
   */
  kill(manner: "reset" | "vanish"): () => void {
    const release = this.hold()
    this.#bury(manner)
    return release
  }

  /** Stops the agent gracefully, and keeps it down until the returned function is called. */
  stop(): () => void {
    const release = this.hold()
    const { process } = this
    const main = this.#main
    // A signal reaches a frozen process when it thaws.
    if (process !== undefined && main !== undefined) {
      this.#options.world.task(process, () => main.interruptUnsafe())
    }
    return release
  }

  freeze(): () => void {
    const { process } = this
    process?.freeze()
    return () => process?.thaw()
  }

  /** Corrects the offset of the host's clock. Its drift remains. */
  healClock(): void {
    this.#clock = { ...this.#clock, offsetMs: 0 }
    this.process?.clock.setRight()
  }

  /** Prevents a restart until the returned function is called. */
  hold(): () => void {
    this.#holds++
    let isReleased = false
    return () => {
      if (isReleased) return
      isReleased = true
      this.#holds--
      this.start()
    }
  }

  #bury(manner: "reset" | "vanish"): void {
    const { process } = this
    if (process === undefined) return
    this.#options.world.trace.add(this.name, () => `is dead (${manner})`)
    if (this.running !== undefined) this.#options.database.history.lastApplied.add(this.running.log.state.nonce)
    process.kill()
    this.#options.network.died(process, manner)
    this.process = undefined
    this.running = undefined
    this.#main = undefined
  }

  #ended(process: Process, exit: Exit.Exit<string, unknown>): void {
    if (this.process !== process) return
    const { world } = this.#options
    const hasServed = this.running !== undefined
    this.#bury("reset")
    // Omit the stack trace, because its paths would make the trace depend on the machine.
    world.trace.add(this.name, () => `has ended: ${endText(exit).split("\n")[0]}`)
    const isOrderly = Exit.isFailure(exit) && Cause.hasInterruptsOnly(exit.cause)
    const isSuperseded = Exit.isSuccess(exit) && exit.value === "superseded" && this.generation > 1
    const couldNotStart = Exit.isFailure(exit) && !hasServed && !Cause.hasDies(exit.cause)
    if (!isOrderly && !isSuperseded && !couldNotStart && !this.mustEnd) {
      world.fail("healthy", `${this.name} ended by itself`, { why: endText(exit) })
      return
    }
    const release = this.hold()
    world.after(RESTART_MS, undefined, release)
  }
}

const endText = (exit: Exit.Exit<string, unknown>): string =>
  Exit.isSuccess(exit) ? exit.value : causeText(exit.cause)

/**
 * Errors about another cluster's bucket, or about one that was used with a later log. They are allowed if such a bucket
 * exists.
 */
const STRANGE_BUCKET_EVENTS = ["bucket.rejected", "database.later_log_found"]

/** Matches an error in which the database denies access. Only an injected fault causes it. */
const ACCESS_DENIED = /: Misconfigured \(/

const loggerOf = (world: World, host: AgentHost) =>
  loggerTo(({ level, event, fields, cause }) => {
    if (host.mustLeadAway && event === "agent.clients_disconnected")
      world.fail("led-away", `${host.name} cuts clients off`)
    const isError = level === "Error" || level === "Fatal"
    if (!isError && !world.trace.isOn) return
    const parts = [event, ...Object.entries(fields).map(([name, value]) => `${name}=${textOf(value)}`)]
    if (cause.reasons.length > 0) parts.push(causeText(cause))
    const text = parts.join(" ")
    world.trace.add(host.name, () => `${level}: ${text}`)
    if (!isError || host.isExpected(event, fields) || host.mustEnd) return
    if (event === "agent.name_taken_over" && host.generation > 1) return
    // Scenarios shorten the orphan horizon, so a freeze can outlast it. The error is correct only if the segment really
    // is that old.
    const ageMs = EPOCH_MS + world.nowMs - Number(fields["createdAtMs"])
    if (event === "produce.segment_too_old" && ageMs > limits.orphanHorizonMs) return
    if (event === "produce.segment_too_old" && host.outdatedSegmentsMs.has(Number(fields["createdAtMs"]))) return
    if (ACCESS_DENIED.test(text)) return
    if (STRANGE_BUCKET_EVENTS.includes(event) && host.meetsStrangeBucket) return
    world.fail("healthy", `${host.name} logs an error`, { text })
  })

/** Omits stack traces, because their paths differ between machines. */
const causeText = (cause: Cause.Cause<unknown>): string => String(Cause.squash(cause))

const textOf = (part: unknown): string => {
  if (typeof part === "string") return part
  if (Cause.isCause(part)) return causeText(part)
  if (part instanceof Error) return String(part)
  return JSON.stringify(part) ?? String(part)
}
