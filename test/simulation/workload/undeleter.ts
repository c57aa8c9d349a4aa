/** Sets a short grace period for deleted topics, and undeletes some of them through a random agent. */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { undelete } from "../../../bin/commands/storage/handlers.ts"
import { streamOf } from "../engine/prng.ts"
import { type Simulation } from "../simulation.ts"
import { guarded } from "./actor.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

export const DELETE_GRACE_MS = 5_000
const GRACE_CONFIG = "meridian.delete.grace.ms"

/** Repeats until the workload ends. It ignores the results, because the log shows what has happened. */
export const undeleteTopics = (simulation: Simulation, isOver: () => boolean): void => {
  const { world, cluster, truth } = simulation
  const random = streamOf(world.seed, "undeleter")
  const step = (count: number): void => {
    if (isOver()) return
    const { running, process } = random.pick(cluster.agents)
    const kept = [...truth.topics.values()].filter(({ keptUntilMs }) => keptUntilMs !== undefined)
    if (running !== undefined && process !== undefined) {
      const { log } = running
      const ask = (asked: Effect.Effect<void>): void =>
        world.task(process, () => void process.fork(guarded({ name: process.name, world }, asked)))
      if (!log.state.configsOf(ALL_BROKERS).has(GRACE_CONFIG)) {
        const short = (configs: ReadonlyMap<string, string>) =>
          new Map(configs).set(GRACE_CONFIG, String(DELETE_GRACE_MS))
        ask(Effect.asVoid(changeConfigs({ log }, ALL_BROKERS, short)))
      } else if (kept.length > 0 && random.chance(0.3)) {
        const { name, topicId } = random.pick(kept)
        ask(
          Effect.ignore(undelete(log, { topic: name, id: topicId, as: `undeleted-${count}` }, () => Effect.undefined))
        )
      }
    }
    world.after(random.between(100, 2_000), undefined, () => step(count + 1))
  }
  step(0)
}
