/**
 * The workload of a mirror: applications that keep writing to the source, an operator who applies the mirror and
 * sometimes pauses it, and consumers of the mirror topics.
 */
import { Effect, Exit } from "effect"
import { type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { REGIONS } from "../cluster/regions.ts"
import { Copied } from "../checkers/copied.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { SourceCluster } from "../outside/source/source-cluster.ts"
import { type Simulation } from "../simulation.ts"
import { type Actor } from "./actor.ts"
import { type Isolation, readCopy } from "./copy-reader.ts"
import { writeToCopies } from "./copy-writer.ts"
import { type SourcePlan, SourceWriter } from "./source-writer.ts"

const NAME = "old-kafka"
const RETRY_MS = 500
const COMMAND_MS = 15_000
const PAUSES_MS = [2_000, 30_000] as const
const DEATH_PAUSES_MS = [50, 800] as const
const READ_PAUSE_MS = 500
const ISOLATIONS: ReadonlyArray<Isolation> = ["all", "committed"]
/** All mirror topics must be read within this time. */
const READ_MS_MAX = 120_000
/** The time limit for the promotion, and again for the first writes after it. */
const PROMOTE_MS_MAX = 60_000

export class Mirroring {
  readonly source: SourceCluster
  readonly copied: Copied
  /** Agents that were killed while they had records to copy. */
  workerDeaths = 0
  readonly #simulation: Simulation
  readonly #plan: SourcePlan
  readonly #random: Prng
  /** The operator's pending command, which is repeated until it succeeds. */
  #wanted: "apply" | "pause" | "resume" | "promote" | undefined = "apply"
  #isMoving = false
  #isStopped = false
  /** Whether a write that must be refused is still waiting for its result. */
  #awaitsRefusal = false

  constructor(simulation: Simulation, plan: SourcePlan) {
    const { world, cluster } = simulation
    this.#simulation = simulation
    this.#plan = plan
    this.#random = streamOf(world.seed, "mirror")
    this.source = new SourceCluster(world, cluster.network, plan.brokers)
    this.copied = new Copied(this.source)
  }

  start(isOver: () => boolean): void {
    const { world } = this.#simulation
    const random = this.#random
    this.source.start()
    new SourceWriter(this.source, this.#plan).start(isOver)
    this.#askOn()
    const change = (): void => {
      if (isOver()) return
      if (this.#wanted === undefined) this.#wanted = random.pick(["apply", "pause"])
      world.after(random.magnitude(...PAUSES_MS), undefined, () => {
        if (isOver()) return
        this.settle()
        world.after(random.magnitude(...PAUSES_MS), undefined, change)
      })
    }
    if (this.#simulation.plan.killsWorkers) this.#killOn(isOver)
    else world.after(random.magnitude(...PAUSES_MS), undefined, change)
    for (const isolation of ISOLATIONS) {
      const reader = this.#simulation.actor("copy-reader", random.pick(REGIONS))
      this.#simulation.start(reader, this.#readOn(reader, isolation))
    }
    const stranger = this.#simulation.actor("stranger", random.pick(REGIONS))
    this.#simulation.start(stranger, this.#writeOn(stranger, isOver))
  }

  /**
   * For the scenario `restore`: only the source and the mirror work. Applications leave the source when the promotion
   * starts.
   */
  startQuietly(isOver: () => boolean): void {
    this.source.start()
    new SourceWriter(this.source, this.#plan).start(() => isOver() || this.#isMoving)
    this.#askOn()
  }

  /** Promotes the mirror in the background, and then writes to its topics. */
  promoteAndWrite(): void {
    const simulation = this.#simulation
    if (this.#isStopped) return
    if (this.#isMoving && this.copied.isPromoted) {
      const producer = simulation.actor("heir", REGIONS[0])
      return void simulation.start(producer, writeToCopies(producer, this.copied.partitions, "written"))
    }
    if (!this.#isMoving && this.copied.partitions.length > 0) {
      this.#isMoving = true
      this.#wanted = "promote"
    }
    simulation.world.after(RETRY_MS, undefined, () => this.promoteAndWrite())
  }

  /** The operator sends no further commands. */
  stopAsking(): void {
    this.#wanted = undefined
    this.#isStopped = true
  }

  /** Resumes the mirror if it may be paused. */
  settle(): void {
    if (this.#wanted !== "apply") this.#wanted = "resume"
  }

  /** Describes what has not been copied yet. */
  missing(): ReadonlyArray<string> {
    const running = this.#simulation.cluster.agents.find((agent) => agent.running !== undefined)?.running
    if (running === undefined || this.#wanted !== undefined) return ["the mirror"]
    const missing = this.copied.missing(running.log.state)
    if (missing.length === 0) this.#simulation.world.trace.add("mirror", () => "all is copied")
    return missing
  }

  /** Promotes the mirror in half of the seeds, and then reads all mirror topics through every agent. */
  checkAtEnd(): void {
    const { world, cluster } = this.#simulation
    if (this.#random.chance(0.5)) this.#promote()
    if (world.failure !== undefined) return
    const readers = cluster.servingAgents.flatMap(({ name, region }) =>
      ISOLATIONS.map((isolation) => {
        const actor = this.#simulation.actor("copy-reader", region, [name])
        return { name, fiber: this.#simulation.start(actor, this.#readAll(actor, isolation)) }
      })
    )
    const unread = () => readers.filter(({ fiber }) => fiber.pollUnsafe() === undefined).map(({ name }) => name)
    world.runUntil(world.nowMs + READ_MS_MAX, () => unread().length === 0)
    if (unread().length > 0) world.fail("copied", "not all that is copied can be read", { agents: unread() })
  }

  /**
   * Repeatedly kills an agent that has already copied records and has more to copy, so that the mirror progresses
   * between the kills.
   */
  #killOn(isOver: () => boolean): void {
    if (isOver()) return
    const { world, cluster } = this.#simulation
    const random = this.#random
    const busy = cluster.agents.filter(({ running }) => {
      const [report] = running?.mirrors.reports() ?? []
      return (
        report !== undefined && report.bytesCopied > 0 && report.partitions.some(({ lag }) => (lag?.records ?? 0) > 0)
      )
    })
    if (busy.length > 0) {
      this.workerDeaths++
      world.after(random.between(...DEATH_PAUSES_MS), undefined, random.pick(busy).kill("reset"))
    }
    world.after(random.between(...DEATH_PAUSES_MS), undefined, () => this.#killOn(isOver))
  }

  #promote(): void {
    const { world } = this.#simulation
    // Wait for the writes that must be refused. A request to a vanished agent times out after 30 s, and the promoted
    // topic would correctly accept its retry.
    world.runUntil(world.nowMs + PROMOTE_MS_MAX, () => !this.#awaitsRefusal)
    if (this.#awaitsRefusal) return world.fail("liveness", "a write to a mirror topic gets no final response")
    this.#wanted = "promote"
    world.runUntil(world.nowMs + PROMOTE_MS_MAX, () => this.copied.isPromoted)
    if (!this.copied.isPromoted) return world.fail("liveness", `topics are not promoted in ${PROMOTE_MS_MAX} ms`)
    const producer = this.#simulation.actor("heir", REGIONS[0])
    const written = this.#simulation.start(producer, writeToCopies(producer, this.copied.partitions, "written"))
    world.runUntil(world.nowMs + PROMOTE_MS_MAX, () => written.pollUnsafe() !== undefined)
    if (written.pollUnsafe() === undefined) world.fail("liveness", "nobody can write to promoted topics")
  }

  readonly #writeOn = Effect.fnUntraced(
    { self: this },
    function* (this: Mirroring, actor: Actor, isOver: () => boolean) {
      while (!isOver()) {
        yield* Effect.sleep(this.#random.magnitude(...PAUSES_MS))
        if (isOver()) return
        this.#awaitsRefusal = true
        yield* writeToCopies(actor, this.copied.partitions, "refused")
        this.#awaitsRefusal = false
      }
    }
  )

  readonly #readAll = (actor: Actor, isolation: Isolation): Effect.Effect<void> =>
    Effect.forEach(this.copied.partitions, (copy) => readCopy(actor, copy, isolation), { discard: true })

  readonly #readOn = (actor: Actor, isolation: Isolation): Effect.Effect<void> =>
    Effect.forever(
      Effect.andThen(
        Effect.suspend(() => this.#readAll(actor, isolation)),
        Effect.sleep(READ_PAUSE_MS)
      )
    )

  /** Keeps sending the pending command to random agents until it succeeds. */
  #askOn(): void {
    const { world, cluster } = this.#simulation
    const again = (): void => void world.after(RETRY_MS, undefined, () => this.#askOn())
    const action = this.#wanted
    const serving = cluster.agents.filter(({ running }) => running !== undefined)
    if (action === undefined || serving.length === 0) return again()
    const { name, process, running } = this.#random.pick(serving)
    const document = { name: NAME, source: { bootstrap: this.source.bootstrap }, topics: { include: ["old-*"] } }
    world.trace.add("operator", () => `asks ${name} to ${action} the mirror`)
    world.task(process!, () => {
      const args = { action, name: NAME, document, allowsTransactional: true }
      const asked = process!.fork(Effect.timeout(running!.changeMirror(args), COMMAND_MS))
      asked.addObserver((exit) => {
        world.trace.add("operator", () => `${action}: ${answerText(exit)}`)
        if (action === "promote" && Exit.isSuccess(exit)) this.copied.told(exit.value as Promotion)
        // A successful promotion may have left some topics unpromoted.
        const isDone = Exit.isSuccess(exit) && (action !== "promote" || this.copied.isPromoted)
        if (isDone && this.#wanted === action) this.#wanted = undefined
      })
    })
    // Retry on a timer, because a dead agent never responds.
    world.after(this.#isMoving ? 2 * RETRY_MS : COMMAND_MS / 5, undefined, () => this.#askOn())
  }
}

const answerText = (exit: Exit.Exit<unknown, unknown>): string =>
  Exit.isSuccess(exit) ? JSON.stringify(exit.value) : String(exit.cause.reasons[0])
