/**
 * The operators of the cluster. During the workload, they drain, evacuate and restore regions. They also roll out
 * topologies that add a region or omit an evacuated one.
 *
 * Like `meridian region`, they send each command to any running agent, and accept a refusal. A new topology is applied
 * by a rolling restart.
 */
import { Exit, type Effect } from "effect"
import { type BucketPlan, regionalPlan } from "../cluster/bucket-plan.ts"
import { type AgentHost } from "../cluster/agent-host.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type Simulation } from "../simulation.ts"

/** An additional region, which has a bucket but no agents. */
export const FOURTH = "ap-south-1"

const ACTIONS = ["evacuate", "evacuate", "drain", "restore"] as const
/** The pause between two changes. An evacuation often takes longer, so other changes sometimes overlap with it. */
const PAUSES_MS = [500, 60_000] as const
const RETRY_MS = 1_000

export class Operator {
  readonly #simulation: Simulation
  readonly #random: Prng
  #regions: ReadonlyArray<string> = REGIONS

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.#random = streamOf(simulation.world.seed, "operator")
  }

  start(isOver: () => boolean): void {
    const { world } = this.#simulation
    const random = this.#random
    if (random.chance(0.5)) {
      world.after(random.between(1_000, 20_000), undefined, () => this.#roll([...this.#regions, FOURTH]))
    }
    const next = (): void => {
      if (isOver()) return
      const [action, region] = [random.pick(ACTIONS), random.pick(this.#regions)]
      this.#ask(action, region)
      // A second operator acts at the same time.
      if (random.chance(0.3)) this.#ask("evacuate", random.pick(this.#regions))
      // Sometimes remove an evacuated region from the topology. Skip the region of the current command, because agents
      // refuse a topology that omits a region that has just been restored.
      const left = this.#simulation.evacuated.left().find((name) => this.#regions.includes(name) && name !== region)
      if (left !== undefined && random.chance(0.3)) this.#remove(left)
      world.after(random.magnitude(...PAUSES_MS), undefined, next)
    }
    world.after(random.magnitude(...PAUSES_MS), undefined, next)
  }

  /** Restores all drained regions, except those that have been evacuated. */
  settle(): void {
    const { evacuated, world } = this.#simulation
    const waiting = evacuated.out().filter((region) => !evacuated.left().includes(region))
    for (const region of waiting) this.#ask("restore", region)
    if (waiting.length > 0) world.after(RETRY_MS, undefined, () => this.settle())
  }

  #ask(action: "drain" | "evacuate" | "restore", region: string): void {
    const { world, cluster } = this.#simulation
    const serving = cluster.agents.filter(({ running }) => running !== undefined)
    if (serving.length === 0) return
    const { name, process, running } = this.#random.pick(serving)
    world.trace.add("operator", () => `asks ${name} to ${action} ${region}`)
    const asked = process!.fork(running!.changeRegion(action, region) as Effect.Effect<unknown, unknown>)
    asked.addObserver((exit) => world.trace.add("operator", () => `${action} ${region}: ${answerText(exit)}`))
  }

  /**
   * Removes an evacuated region from the topology. An earlier `restore` can still take effect afterwards. The operator
   * then puts the region back, as `topology.bucket_missing` advises.
   */
  #remove(region: string): void {
    const { evacuated, world } = this.#simulation
    const watch = (): void => {
      if (evacuated.left().includes(region)) world.after(RETRY_MS, undefined, watch)
      else this.#roll([...REGIONS, FOURTH].filter((name) => name === region || this.#regions.includes(name)))
    }
    const restartsMs = this.#roll(this.#regions.filter((name) => name !== region))
    world.after(restartsMs, undefined, watch)
  }

  /** Applies the topology with these regions by a rolling restart, and returns its duration in milliseconds. */
  #roll(regions: ReadonlyArray<string>): number {
    const { world, cluster } = this.#simulation
    this.#regions = regions
    const plan: BucketPlan = regionalPlan(regions)
    world.trace.add("operator", () => `new topology: ${regions.join(" ")}`)
    let atMs = 0
    for (const agent of this.#random.sample(cluster.agents, cluster.agents.length)) {
      world.after(atMs, undefined, () => restart(agent, plan))
      atMs += this.#random.magnitude(100, 5_000)
    }
    return atMs
  }
}

const restart = (agent: AgentHost, plan: BucketPlan): void => {
  agent.plan = plan
  agent.stop()()
}

const answerText = (exit: Exit.Exit<unknown, unknown>): string =>
  Exit.isSuccess(exit) ? JSON.stringify(exit.value) : String(exit.cause.reasons[0])
