/** What the operators of `swarm` do with the mirror and its source, rightly or by mistake. */
import { Effect } from "effect"
import { MIRROR_CONFIG, MIRROR_SEALED_CONFIG } from "#core/model/mirror-config.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type MirrorResponses } from "#replication/mirror/mirror-requests.ts"
import { isRollbackInProgress } from "#replication/mirror/ownership/rollback.ts"
import { problemsOf } from "#replication/mirror/status/problems.ts"
import { isInProgress, type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { MIRROR_NAME } from "../migration/operator.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type NewTopic } from "../workload/topics.ts"
import { startApplicationsOf } from "./applications.ts"
import { groupOf } from "./group.ts"
import { contentsAtSource, encodeRecord } from "./records.ts"
import { deleteTopic, sendMirror } from "./requests.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"

export type Action = (user: SwarmUser, topic: string) => Effect.Effect<unknown>

const REQUESTS_MAX = 10
const REPEAT_MS = 300
const STAGING_RECORDS = 12
/** No application reaches this record number. */
const FIRST_STAGING_NUMBER = 1_000_000

const createIn = (cluster: SourceCluster, { name, partitions, configs = {} }: NewTopic) => {
  const topic = cluster.createTopic(name, Object.entries(configs))
  return Array.from({ length: partitions }, () => cluster.addPartition(topic, 0))
}

export const createSourceTopic = ({ source, staging, model, topics, world }: Swarm, topic: NewTopic): void => {
  world.trace.add("source", () => `creates ${topic.name}`)
  createIn(source, topic)
  model.owners.set(topic.name, "source")
  topics.push(topic.name)
  for (const log of createIn(staging, topic)) {
    for (let index = 0; index < STAGING_RECORDS; index++)
      log.append({
        timestampMs: EPOCH_MS,
        records: [encodeRecord({ number: FIRST_STAGING_NUMBER + index, key: "staging" })]
      })
    staging.groupNamed(groupOf(topic.name)).commit(log, { offset: STAGING_RECORDS, metadata: "" })
  }
}

/**
 * Sends a deletion of the mirror or a file with a wrong source, and counts it while it may still take effect. The callers
 * send no command of the other kind meanwhile.
 * If the file arrived after the deletion, it would create a new mirror, whose source no check can recognize as wrong.
 */
const sendCounted = Effect.fnUntraced(function* <Kind extends "delete" | "apply">(
  user: SwarmUser,
  kind: Kind,
  args = {}
) {
  const { unanswered } = user.swarm
  unanswered[kind]++
  const response = yield* sendMirror(user, kind, args, () => unanswered[kind]--)
  if (response !== undefined) unanswered[kind]--
  return response
})

/** Applies the correct mirror file, or a variant with other fields. Returns whether it is accepted. */
export const applyFile = Effect.fnUntraced(function* (user: SwarmUser, fields: object = {}) {
  const { swarm } = user
  const settings = swarm.mirrorSettings
  const placement = settings[PLACEMENT_CONFIG]
  if (placement !== undefined) swarm.model.requested.placements.push({ placement })
  const document = {
    name: MIRROR_NAME,
    source: { bootstrap: swarm.source.bootstrap },
    topics: { include: ["old-*"] },
    forward: swarm.has("forward"),
    reverse: swarm.has("reverse"),
    settings,
    ...fields
  }
  // The operator confirms the placement of the correct file, but not that of a file which is applied by mistake.
  const allowsUnpin = Object.keys(fields).length === 0
  const sendFile = "source" in fields ? sendCounted : sendMirror
  return (yield* sendFile(user, "apply", { document, allowsUnpin }))?.applied !== undefined
})

/** The operator notices the mistake after some seconds, and applies the correct file. */
const applyWrongFile = Effect.fnUntraced(function* (
  user: SwarmUser,
  mistake: "wrong-source" | "older-file",
  fields: object
) {
  if (!user.swarm.model.hasMirror || (mistake === "wrong-source" && user.swarm.unanswered.delete > 0)) return
  const isAccepted = yield* applyFile(user, fields)
  // A refusal is the best response to a mistake, so it counts too.
  user.swarm.coverage.observe(mistake)
  if (!isAccepted) return
  yield* Effect.sleep(user.random.magnitude(500, 5_000))
  if (user.swarm.model.hasMirror) yield* applyFile(user)
})

/** Repeats the request as the command does. Returns the last response. */
export const promote = Effect.fnUntraced(function* (user: SwarmUser, topic: string, isDryRun = false) {
  const { model, coverage } = user.swarm
  const configs = model.state.topicByName(topic)?.configs
  const isCopying = configs?.has(MIRROR_CONFIG) === true && !configs.has(MIRROR_SEALED_CONFIG)
  const atSource = model
    .recordsOf(topic)
    .filter((record) => record.acknowledgedBy === "source" && !record.isDeletedAtSource)
  const isAlone = model.runningPromotions++ === 0
  const allowsActiveClients = user.swarm.has("late-writer")
  let response: Promotion | undefined
  for (let request = 0; request < REQUESTS_MAX; request++) {
    response = yield* sendMirror(user, "promote", {
      topics: [topic],
      isDryRun,
      allowsActiveClients,
      since: response?.watch?.since ?? "now"
    })
    if (response === undefined) return undefined
    if (!isInProgress(response, isDryRun)) break
    yield* Effect.sleep(REPEAT_MS)
  }
  model.runningPromotions--
  if (isCopying && response!.promoted.length > 0 && model.owners.get(topic) === "meridian") {
    coverage.observe("promote", topic)
    // A promotion that was already running may have compared the end offsets before these records arrived.
    if (isAlone) for (const record of atSource) record.isPromoted = true
  }
  return response
})

const promoteWithoutSource: Action = Effect.fnUntraced(function* (user, topic) {
  const { model, coverage } = user.swarm
  if (model.owners.get(topic) !== "source") return
  model.requested.forcedPromotions.add(topic)
  const response = yield* sendMirror(user, "promote", { topics: [topic], isWithoutSource: true })
  if (response?.promoted.length === 1) coverage.observe("forced-promotion", topic)
})

export const rollBack = Effect.fnUntraced(function* (user: SwarmUser, topic: string, isDryRun = false) {
  for (let request = 1; ; request++) {
    const response = yield* sendMirror(user, "rollback", { topics: [topic], isDryRun })
    if (response?.rolledBack.length === 1) user.swarm.coverage.observe("rollback", topic)
    if (response === undefined || !isRollbackInProgress(response, isDryRun) || request === REQUESTS_MAX) return response
    yield* Effect.sleep(REPEAT_MS)
  }
})

const restart: Action = Effect.fnUntraced(function* (user, topic) {
  const chosen = (yield* sendMirror(user, "topics", { topics: [topic], isForDeletion: true })) ?? []
  if (chosen.length === 0) return
  const response = yield* sendMirror(user, "restart", { topicIds: chosen.map(({ topicId }) => topicId) })
  if (response !== undefined) user.swarm.coverage.observe("restart", topic)
})

const carryOver: Action = Effect.fnUntraced(function* (user, topic) {
  for (const late of (yield* sendMirror(user, "late-partitions", { topics: [topic] }))?.partitions ?? []) {
    if (yield* sendMirror(user, "carry-over", { ...late, fromOffset: 0, isDryRun: false }))
      user.swarm.coverage.observe("carry-over", topic)
  }
})

const endFeed: Action = Effect.fnUntraced(function* (user, topic) {
  const response = (yield* sendMirror(user, "end-feed", { topics: [topic] })) as MirrorResponses["end-feed"] | undefined
  for (const ended of response?.topics ?? []) user.swarm.coverage.observe("end-feed", ended)
})

const deleteMirror: Action = Effect.fnUntraced(function* (user) {
  if (user.swarm.unanswered.apply === 0 && (yield* sendCounted(user, "delete")))
    user.swarm.coverage.observe("delete-mirror")
})

/** The operator takes these steps if the status or the plan prints them. They are no consent to the loss of a record. */
const ADVICE: ReadonlyArray<readonly [text: RegExp, action: Action]> = [
  [/ordinary topic ([\w-]+): delete that topic/, (user, topic) => deleteTopic(user, topic, "on advice")],
  [/meridian mirror restart \w+ --topic ([\w-]+)/, restart],
  [/meridian mirror promote \w+ --topic ([\w-]+)/, promote],
  [/meridian mirror rollback \w+ --topic ([\w-]+)/, rollBack],
  [/meridian mirror carry-over \w+(?: --topic ([\w-]+))?/, carryOver],
  [/meridian mirror end-feed \w+ --topic ([\w-]+)/, endFeed],
  [/meridian mirror resume/, (user) => sendMirror(user, "resume")],
  [/meridian mirror delete/, deleteMirror]
]

export const followAdvice = Effect.fnUntraced(function* (user: SwarmUser) {
  const [status, plan] = [yield* sendMirror(user, "status"), yield* sendMirror(user, "plan")]
  const lines = [
    ...(status ? problemsOf(status) : []),
    ...(plan?.topics.shown ?? []).flatMap(({ command }) => command ?? [])
  ]
  for (const [text, action] of ADVICE) {
    const match = text.exec(lines.join("\n"))
    if (match === null) continue
    user.world.trace.add(user.name, () => `follows the advice "${match[0]}"`)
    user.swarm.coverage.observe("advice")
    yield* action(user, match[1] ?? "*")
  }
})

const recreateAtSource = ({ source, model, coverage, world, expectedErrors }: Swarm, name: string): void => {
  const { partitions, configs } = source.topics.get(name)!
  world.trace.add("source", () => `deletes and recreates ${name}`)
  for (const log of partitions) {
    log.replicate(log.nextOffset)
    for (const each of contentsAtSource(log).values()) {
      const record = model.records.get(each)
      if (record !== undefined) record.isDeletedAtSource = true
      if (model.owners.get(name) === "source") record?.excuses.add("deleted")
    }
    for (const { committed } of source.groups.values()) committed.delete(log)
  }
  createIn(source, { name, partitions: partitions.length, configs: Object.fromEntries(configs) })
  source.changed()
  expectedErrors.add("mirror.source_diverged")
  coverage.observe("recreated-source-topic", name)
}

/** Each action gets the name of one of the source's topics. */
export const MIRROR_ACTIONS = {
  promote,
  "forced-promotion": promoteWithoutSource,
  rollback: rollBack,
  restart,
  "carry-over": carryOver,
  "end-feed": endFeed,
  "delete-mirror": deleteMirror,
  advice: followAdvice,
  pause: Effect.fnUntraced(function* (user: SwarmUser) {
    if (yield* sendMirror(user, "pause")) user.swarm.coverage.observe("pause")
    yield* Effect.sleep(user.random.magnitude(100, 3_000))
    yield* sendMirror(user, "resume")
  }),
  "new-source-topic": ({ swarm }) =>
    Effect.sync(() => {
      const topic = { ...swarm.plan.sourceTopics[0]!, name: "old-new" }
      if (swarm.source.topics.has(topic.name) || !swarm.model.hasMirror) return
      createSourceTopic(swarm, topic)
      startApplicationsOf(swarm, topic.name)
      swarm.coverage.observe("new-source-topic", topic.name)
    }),
  "recreated-source-topic": ({ swarm }, topic) => Effect.sync(() => recreateAtSource(swarm, topic)),
  "wrong-source": (user) => {
    user.swarm.expectedErrors.add("mirror.source_diverged")
    return applyWrongFile(user, "wrong-source", { source: { bootstrap: user.swarm.staging.bootstrap } })
  },
  "older-file": (user) =>
    applyWrongFile(user, "older-file", user.random.pick([{ forward: false }, { reverse: false }, { settings: {} }]))
} as const satisfies Record<string, Action>
