/**
 * Submits commands without clients. Offsets are committed at any agent that believes it is the sequencer, as a group
 * coordinator would. The configs of one resource are changed at any agent.
 */
import { Effect } from "effect"
import { type SubmittableCommand } from "#core/log/format/command.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { COUNT, COUNTED, type KeptOffsets } from "../checkers/kept-offsets.ts"
import { type Truth } from "../checkers/truth.ts"
import { type RunningAgent } from "../cluster/agent.ts"
import { type Cluster } from "../cluster/cluster.ts"
import { type Prng } from "../engine/prng.ts"
import { type World } from "../engine/world.ts"
import { guarded } from "./actor.ts"

const PAUSE_MS = [20, 400] as const

export interface DirectCommits {
  readonly world: World
  readonly cluster: Cluster
  readonly truth: Truth
  readonly kept: KeptOffsets
  readonly random: Prng
  readonly isOver: () => boolean
}

export const commitDirectly = (parts: DirectCommits): void => {
  const { world, cluster, random, isOver } = parts
  if (isOver()) return
  for (const { running, process } of cluster.agents) {
    if (running === undefined || process === undefined) continue
    const isCoordinator = running.sequencer.isActing()
    if (!isCoordinator && !random.chance(0.1)) continue
    // Build the command only when it is submitted, so that its counter values follow the order of submission.
    const submit = Effect.suspend(() =>
      running.log.submit(isCoordinator ? groupCommand(parts, running) : count(running))
    )
    world.task(process, () => void process.fork(guarded({ name: process.name, world }, Effect.ignore(submit))))
  }
  world.after(random.whole(...PAUSE_MS), undefined, () => commitDirectly(parts))
}

const groupCommand = ({ truth, kept, random }: DirectCommits, { sequencer }: RunningAgent): SubmittableCommand => {
  const epoch = sequencer.epoch()
  const groupId = `direct-${random.whole(0, 2)}`
  // Skip mirror topics, because a promotion commits their offsets a second time.
  const topics = [...truth.topics.values()].filter(({ isMirrored }) => !isMirrored)
  const topic = random.pick(topics)
  const offsets = topic.partitions.map(({ partition }) => ({
    topicId: topic.topicId,
    partition,
    offset: kept.next(),
    leaderEpoch: -1,
    metadata: random.chance(0.2) ? "noted" : "",
    expiresAtMs: -1
  }))
  const some = random.sample(offsets, random.whole(1, offsets.length))
  if (random.chance(0.9)) return { kind: "commit-offsets", epoch, groupId, offsets: some }
  return { kind: "remove-offsets", epoch, groupId, offsets: some, committedByMs: Number.MAX_SAFE_INTEGER }
}

const count = ({ log }: RunningAgent): SubmittableCommand => {
  const before = sortedConfigs(log.state.configsOf(COUNTED))
  return { kind: "configure", resource: COUNTED, before, after: [[COUNT, String(Number(before[0]?.[1] ?? 0) + 1)]] }
}
