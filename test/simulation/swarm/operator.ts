/** An operator of `swarm`. It takes any of the seed's actions at any time, on any topic, and accepts every refusal. */
import { Effect } from "effect"
import { makeCluster } from "#core/client/cluster.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { type Created } from "#replication/snapshots/snapshot-requests.ts"
import { createWithPlacement } from "../../../bin/commands/topic/create-with-placement.ts"
import { CLIENT_PORT } from "../cluster/agent.ts"
import { REGIONS } from "../cluster/regions.ts"
import { alterDefaults, alterTopic } from "../placements/changer.ts"
import { createTopicsRequest } from "../workload/topics.ts"
import { startApplicationsOf } from "./applications.ts"
import { type Action, applyFile, MIRROR_ACTIONS } from "./mirror-actions.ts"
import { drawPlacementConfigs } from "./plan.ts"
import { type Feature } from "./registry.ts"
import { deleteTopic, releaseName, send } from "./requests.ts"
import { runScrub } from "./scrub.ts"
import { manageUser } from "./security.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"

const PARTITIONS_MAX = 3
const OPERATORS_MIN = 2
/** An operator with more actions would not get to all of them. */
const ACTIONS_PER_OPERATOR = 5

export const startOperators = (swarm: Swarm): void => {
  const actions = [...swarm.plan.features].filter((feature) => feature in ACTIONS)
  for (let count = 0; count < Math.max(OPERATORS_MIN, actions.length / ACTIONS_PER_OPERATOR); count++)
    swarm.start(swarm.newUser("operator"), (user) => runOperator(user, actions))
}

const runOperator = Effect.fnUntraced(function* (user: SwarmUser, actions: ReadonlyArray<Feature>) {
  const { swarm, random } = user
  // An operator with few actions is slower, so that long operations such as moves can complete.
  const pauseMs = random.magnitude(3_000, 12_000) / actions.length
  while (actions.length > 0) {
    for (const feature of random.sample(actions, Infinity)) {
      yield* Effect.sleep(random.between(0, pauseMs))
      if (swarm.isOver) return
      if (swarm.isQuiet) continue
      const topics = feature in MIRROR_ACTIONS ? [...swarm.source.topics.keys()] : swarm.topics
      // Half of the actions go to the newest topic of the source, so that they meet there.
      const favorite = [...swarm.source.topics.keys()].at(-1) ?? topics[0]!
      yield* ACTIONS[feature]!(user, random.chance(0.5) ? favorite : random.pick(topics))
    }
  }
})

/** A mirror topic gets its placement from the mirror file. */
export const setPlacement = (
  user: SwarmUser,
  topic: string,
  configs: Readonly<Record<string, string>>
): Effect.Effect<boolean> => {
  const { swarm } = user
  if (swarm.model.state.topicByName(topic)?.configs.has(MIRROR_CONFIG) === true) {
    swarm.mirrorSettings = configs
    return applyFile(user)
  }
  swarm.model.requested.placements.push({ topic, placement: configs[PLACEMENT_CONFIG]! })
  return alterTopic(user, topic, configs)
}

export const setDefaultPlacement = (user: SwarmUser, placement: string): Effect.Effect<boolean> =>
  alterDefaults(user, { "meridian.default.placement": placement })

/** The low rates are within the reach of the applications, so that producers change their lanes. */
export const configureInline = (user: SwarmUser, isEnabled: boolean): Effect.Effect<boolean> =>
  alterDefaults(user, {
    "meridian.inline.auto.enable": String(isEnabled),
    "meridian.inline.max.bytes.per.second": String(user.random.pick([4_000, 15_000, 2 ** 23])),
    "meridian.inline.auto.bytes.per.second": String(user.random.pick([0, 2 ** 20]))
  })

/** Creates those topics of the plan that do not exist. */
export const createTopics = ({ client, swarm: { plan } }: SwarmUser): Effect.Effect<void> =>
  Effect.ignore(client.ask(CreateTopics, 7, createTopicsRequest(plan.topics)))

/** Runs `meridian topic create`. The topic's applications start as soon as the command has confirmed the placement. */
const addTopic: Action = Effect.fnUntraced(function* ({ swarm, client, random }) {
  const topic = { name: "own-added", partitions: 1, placement: random.pick(swarm.plan.placements) }
  const bootstrap = swarm.cluster.agents.map(({ name: host }) => ({ host, port: CLIENT_PORT }))
  swarm.model.requested.placements.push({ topic: topic.name, placement: topic.placement })
  const actual = yield* makeCluster({ bootstrap, clientId: client.process.name }).pipe(
    Effect.flatMap((cluster) =>
      createWithPlacement(cluster, { ...topic, configs: { [PLACEMENT_CONFIG]: topic.placement } })
    ),
    Effect.provide(client.network),
    Effect.scoped,
    Effect.orElseSucceed(() => undefined)
  )
  if (actual?.placement !== topic.placement || swarm.topics.includes(topic.name)) return
  swarm.coverage.used.add("topic create")
  swarm.coverage.observe("new-topic")
  swarm.topics.push(topic.name)
  startApplicationsOf(swarm, topic.name)
})

const takeOut = (action: "drain" | "evacuate"): Action =>
  Effect.fnUntraced(function* (user) {
    const region = user.random.pick(REGIONS)
    if ((yield* send(user, `region ${action}`, { region })) === undefined) return
    user.swarm.coverage.observe(action)
    yield* Effect.sleep(user.random.magnitude(300, 3_000))
    yield* send(user, "region restore", { region })
  })

/** Takes a region from one kind of application. The operator may vanish, so that the lease ends the drill. */
const drillApplication: Action = Effect.fnUntraced(function* (user) {
  const { random, swarm, world } = user
  const clientId = `*-${random.pick(["producer", "producer", "transactional", "consumer", "worker"])}*`
  const forMs = random.pick([1_500, 5_000, 60_000])
  const order = { id: `${user.name} ${world.nowMs}`, region: random.pick(REGIONS), clientId, forMs, elapsedMs: 0 }
  if ((yield* send(user, "drill run", order)) === undefined) return
  swarm.coverage.used.add("drill")
  swarm.coverage.observe("application-drill")
  yield* Effect.sleep(random.magnitude(300, 5_000))
  if (random.chance(0.8)) yield* send(user, "drill stop", order)
})

const ACTIONS: Partial<Record<Feature, Action>> = {
  ...MIRROR_ACTIONS,
  scrub: (user) => runScrub(user, user.random.chance(0.3)),
  users: manageUser,
  "new-topic": addTopic,
  "application-drill": drillApplication,
  drain: takeOut("drain"),
  evacuate: takeOut("evacuate"),
  "hasty-abandon": Effect.fnUntraced(function* (user) {
    const { random, swarm } = user
    swarm.coverage.observe("hasty-abandon")
    yield* send(user, "region abandon", { region: random.chance(0.7) ? swarm.plan.region : random.pick(REGIONS) })
  }),
  move: Effect.fnUntraced(function* (user) {
    const { random, swarm } = user
    const configs = drawPlacementConfigs(random, swarm.plan)
    for (const topic of random.sample(swarm.topics, random.whole(1, swarm.topics.length)))
      yield* setPlacement(user, topic, configs)
  }),
  "auto-inline": (user) => Effect.asVoid(configureInline(user, user.random.chance(0.7))),
  "changed-default": Effect.fnUntraced(function* (user) {
    const { plan, coverage } = user.swarm
    const placement = user.random.pick(plan.placements)
    if ((yield* setDefaultPlacement(user, placement)) && placement !== plan.defaultPlacement)
      coverage.observe("changed-default")
  }),
  "recreated-topic": Effect.fnUntraced(function* (user, topic) {
    yield* deleteTopic(user, topic, "on purpose")
    if (user.random.chance(0.3)) yield* releaseName(user, topic)
    // Producers may create the topic automatically meanwhile.
    yield* Effect.sleep(user.random.pick([0, 500]))
    yield* createTopics(user)
  }),
  undelete: Effect.fnUntraced(function* (user, topic) {
    const { model } = user.swarm
    const id = model.state.topicByName(topic)?.topicId
    if (id === undefined) return
    yield* deleteTopic(user, topic, "on purpose")
    yield* send(user, "storage status")
    // A mirror topic comes back as an ordinary topic, so the operator does not restore it under a name that the source owns.
    const isRestored = model.owners.get(topic) !== "source" && (yield* send(user, "storage undelete", { topic, id }))
    if (!isRestored) yield* send(user, "storage undelete", { topic, id, as: `undeleted-${id}` })
  }),
  "add-partitions": ({ client, swarm }, name) => {
    const count = Math.min(PARTITIONS_MAX, (swarm.model.state.topicByName(name)?.partitions.length ?? 0) + 1)
    const atSource = swarm.model.owners.get(name) === "source" ? swarm.source.topics.get(name) : undefined
    if (atSource !== undefined && atSource.partitions.length < count) swarm.source.addPartition(atSource, 0)
    return Effect.ignore(
      client.ask(CreatePartitions, 3, {
        topics: [{ name, count, assignments: null }],
        timeoutMs: 30_000,
        validateOnly: false
      })
    )
  },
  "delete-records": ({ client, random, swarm: { model } }, topic) => {
    const state = model.state.topicByName(topic)
    if (state === undefined) return Effect.void
    const { partition, highWatermark } = random.pick(state.partitions)
    const offset = random.whole(0, highWatermark)
    model.requested.logStarts.push({ topic, partition, offset })
    return Effect.ignore(
      client.ask(DeleteRecords, 2, {
        topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
        timeoutMs: 30_000
      })
    )
  },
  snapshot: Effect.fnUntraced(function* (user) {
    const { swarm, random, name } = user
    const topics = random.sample(swarm.topics, random.whole(1, swarm.topics.length))
    yield* send(user, "snapshot delete", { name })
    const created = yield* send<Created>(user, "snapshot create", {
      name,
      topics,
      ttlMs: random.pick([2_000, 3_600_000]),
      waitMs: 2_000
    })
    if (created === undefined || created.outcome === "timed-out") return
    for (const { topic } of created.snapshot.topics) swarm.coverage.observe("snapshot", topic)
  })
}
