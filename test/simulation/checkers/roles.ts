/**
 * Checks that the agents of a stable cluster do the work of their roles, and no other work unless a role is missing.
 *
 * The rules of docs/reference/roles.md are restated here, independently of the product. The other checkers show that no
 * work stops.
 */
import { Effect, Exit } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { type AgentHost } from "../cluster/agent-host.ts"
import { REGIONS } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Process } from "../engine/process.ts"
import { type ObservedDelete, type ObservedPut } from "../outside/bucket.ts"
import { type Simulation } from "../simulation.ts"

const LOOK_MS = 250
/** Work that an agent started as a substitute has ended once all agents have known each other for this long. */
const SETTLE_MS = 12_000
/** A fenced agent may wait this long before it rejoins. */
const STABLE_MS_MAX = 150_000

export class Roles {
  readonly #simulation: Simulation
  /** The process that first wrote each segment. */
  readonly #authors = new Map<string, Process>()
  #unstableAtMs = 0

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  /** Observes until the end of the run whether every agent is running and knows all other agents. */
  watch(): void {
    const { world, cluster } = this.#simulation
    const isSettled = ({ running, process }: AgentHost): boolean =>
      process?.state === "running" && running?.isFenced() === false && running.memberCount() === cluster.agents.length
    if (!cluster.agents.every(isSettled)) this.#unstableAtMs = world.nowMs
    world.after(LOOK_MS, undefined, () => this.watch())
  }

  put({ key, writer, isBackground }: ObservedPut): void {
    const author = this.#authors.get(key) ?? writer
    this.#authors.set(key, author)
    if (isOutputId(key.slice(-32))) this.#checkBackground(writer, "merges or compacts")
    // A relayed PUT also has a writer that is not the author, but it is not background work.
    else if (author !== writer && isBackground) this.#checkBackground(writer, "repairs")
  }

  deleted({ process }: ObservedDelete): void {
    this.#checkBackground(process, "deletes segments")
  }

  /** Waits until the cluster is stable, and then checks which agents sequence, serve and mirror. */
  checkAtEnd(): void {
    const { world } = this.#simulation
    world.runUntil(world.nowMs + STABLE_MS_MAX, () => this.#isStable)
    if (!this.#isStable)
      return world.fail("liveness", "the agents do not all become members after everything has healed")
    this.#checkSequencer()
    if (world.failure === undefined) this.#checkMirrors()
    for (const agent of this.#simulation.cluster.agents) if (world.failure === undefined) this.#checkMetadata(agent)
  }

  get #isStable(): boolean {
    return this.#simulation.world.nowMs - this.#unstableAtMs >= SETTLE_MS
  }

  #agentsIn(region: string): ReadonlyArray<AgentHost> {
    return this.#simulation.cluster.agents.filter((agent) => agent.region === region)
  }

  #checkBackground({ name, region }: Process, work: string): void {
    const expected = performersOf("background", this.#agentsIn(region))
    if (!this.#isStable || expected.includes(name)) return
    throw new CheckFailed("roles", `an agent ${work}, although others do its region's background work`, {
      name,
      expected
    })
  }

  #checkSequencer(): void {
    const { world, truth } = this.#simulation
    const home = this.#agentsIn(REGIONS[0])
    const preferred = home.filter(({ roles }) => roles.includes("sequence"))
    const expected = namesOf(preferred.length > 0 ? preferred : home)
    const isExpected = (): boolean => expected.includes(truth.holder ?? "")
    // The sequencer may first move to another agent that became eligible sooner.
    world.runUntil(world.nowMs + 3 * (logLimits.sequencerHomeAfterMaxMs + logLimits.sequencerMoveWaitMs), isExpected)
    if (!isExpected()) world.fail("roles", "the sequencer stays on the wrong agent", { holder: truth.holder, expected })
  }

  #checkMirrors(): void {
    const { world, cluster } = this.#simulation
    const expected = performersOf("mirror", cluster.agents)
    for (const { name, running } of cluster.agents) {
      const isCopying = running!.mirrors.reports().some(({ partitions }) => partitions.length > 0)
      if (isCopying && !expected.includes(name)) world.fail("roles", "the wrong agent mirrors", { name, expected })
    }
  }

  /** The metadata must list all serving agents of the region, and no agent of any region that should not serve. */
  #checkMetadata({ name, region }: AgentHost): void {
    const simulation = this.#simulation
    const { world, cluster } = simulation
    const actor = simulation.actor("bootstrap", region, [name])
    const request = actor.client.ask(Metadata, 12, { topics: [], allowAutoTopicCreation: false })
    const fiber = actor.client.process.fork(Effect.ensuring(request, actor.client.close))
    world.runUntil(world.nowMs + SETTLE_MS, () => fiber.pollUnsafe() !== undefined)
    const exit = fiber.pollUnsafe()
    const listed = exit !== undefined && Exit.isSuccess(exit) ? exit.value.answer.brokers.map(({ host }) => host) : []
    const serving = performersOf("serve", cluster.agents)
    const local = namesOf(this.#agentsIn(region)).filter((host) => serving.includes(host))
    if (
      listed.length > 0 &&
      listed.every((host) => serving.includes(host)) &&
      local.every((host) => listed.includes(host))
    )
      return
    world.fail("roles", "the metadata lists the wrong agents", { name, listed, serving })
  }
}

const namesOf = (agents: ReadonlyArray<AgentHost>): ReadonlyArray<string> => agents.map(({ name }) => name)

/** Returns the names of the agents with the role, or else of the serving agents, or else of all agents. */
const performersOf = (role: Role, agents: ReadonlyArray<AgentHost>): ReadonlyArray<string> => {
  const having = (wanted: Role) => agents.filter(({ roles }) => roles.includes(wanted))
  return namesOf([having(role), having("serve")].find(({ length }) => length > 0) ?? agents)
}
