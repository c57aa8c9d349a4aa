/**
 * Collects the evidence for the forecast of a promotion (producer-model.ts has the model).
 *
 * Each agent knows the connections whose writes it forwards, the direct producers of the partitions that it copies, and
 * the times of its own writes. The forecast of a running mirror therefore sends no request to the source. A forecast is
 * only a warning, so it never fails: whatever is missing becomes a gap.
 */
import { Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { type ClientConnection } from "#core/agent/client-table.ts"
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { brokerIdsFor } from "#core/model/client-libraries.ts"
import { plural } from "#core/model/text/formatting.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { queryAllAgents } from "#core/peer/peer-commands.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { WriteTimes } from "#core/produce/write-times.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type ProduceLoad } from "#core/telemetry/produce-load.ts"
import { libraryOf } from "#core/agent/producer-settings.ts"
import { type ArgumentsOf } from "#core/server/cluster-commands.ts"
import { pinnedSettings } from "../document/mirror-document.ts"
import { type SourcePreview } from "../document/preview.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { MirrorCommand } from "../mirror-requests.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { Mirrors } from "../mirrors.ts"
import { type AgentObservations, type ForwardedConnection } from "./agent-observations.ts"
import { buildForecast, type Evidence } from "./build-forecast.ts"
import { type ThroughputForecast } from "./forecast-document.ts"
import { type Sample, sampleSource } from "./source-sample.ts"

type Selection = ArgumentsOf<MirrorCommand, "observations">

export interface Forecaster {
  /** Returns this agent's part of the evidence. */
  readonly observe: (selection: Selection) => AgentObservations
  /** Forecasts the promotion of the selected mirror topics. */
  readonly forecast: (selection: Selection) => Effect.Effect<ThroughputForecast>
  /** Forecasts the promotion of all topics of a document that is not applied yet. It samples the new topics. */
  readonly preview: (mirror: OpenMirror, preview: SourcePreview) => Effect.Effect<ThroughputForecast>
}

const partsOfAgent = Effect.all({ agent: Agent, mirrors: Mirrors, links: PeerLinks, writeTimes: WriteTimes })
type Parts = Effect.Success<typeof partsOfAgent>

export const makeForecaster = Effect.map(partsOfAgent, (parts): Forecaster => ({
  observe: (selection) => observe(parts, selection),
  forecast: (selection) =>
    selectedTopicsOf(parts, selection).length === 0
      ? Effect.succeed(NO_PRODUCERS)
      : Effect.map(collectEvidence(parts, selection), buildForecast),
  preview: (mirror, surveyed) => preview(parts, mirror, surveyed)
}))

const NO_PRODUCERS: ThroughputForecast = {
  producers: { total: 0, shown: [] },
  verdicts: { "falls-behind": 0, unknown: 0, "keeps-up": 0 },
  latencies: [],
  gaps: []
}

const selectedTopicsOf = ({ mirrors }: Parts, { name, topics }: Selection): ReadonlyArray<TopicState> =>
  topicsOfMirror(mirrors.services.log.state, name).filter((topic) => isSelected(topics, topic.name))

const observe = (parts: Parts, selection: Selection): AgentObservations => {
  const { agent, mirrors, writeTimes } = parts
  const nowMs = monotonicMsOf(mirrors.services.clock)
  const names = new Set(selectedTopicsOf(parts, selection).map(({ name }) => name))
  const clients = agent.clients.read(nowMs)
  const copied = mirrors.directLoadsOf(selection.name)
  const isOfSelection = ({ topics }: ProduceLoad): boolean => topics.some((topic) => names.has(topic))
  const busiest = <Item>(items: ReadonlyArray<Item>, loadOf: (item: Item) => ProduceLoad) => {
    const all = items
      .filter((item) => isOfSelection(loadOf(item)))
      .toSorted((left, right) => loadOf(right).recordsPerSecond - loadOf(left).recordsPerSecond)
    const shown = all.slice(0, mirrorLimits.mirrorForecastProducersMax)
    return { shown, isComplete: shown.length === all.length }
  }
  const open = clients.connections.flatMap((each) => forwardedConnectionOf(parts, each) ?? [])
  const closed = clients.connections.filter(
    ({ isOpen, producer }) => !isOpen && producer && isOfSelection(producer.load)
  )
  const others = open.flatMap(({ producer: { load } }) => (isOfSelection(load) ? [] : load.bytesPerSecond))
  const forwarded = busiest(open, ({ producer }) => producer.load)
  const direct = busiest(copied?.loads ?? [], ({ load }) => load)
  return {
    writeTimes: writeTimes.ranges(),
    forwarded: forwarded.shown,
    direct: direct.shown,
    closedConnections: closed.length,
    otherWriters: { count: others.length, bytesPerSecond: others.reduce((sum, rate) => sum + rate, 0) },
    watched: [...(copied?.watched ?? [])].filter(([topic]) => names.has(topic)),
    isComplete: [clients, copied, forwarded, direct].every((part) => part?.isComplete !== false)
  }
}

const forwardedConnectionOf = ({ agent }: Parts, connection: ClientConnection): ForwardedConnection | undefined => {
  const { clientId, principal, host, region, client, isOpen, producer } = connection
  if (!isOpen || producer === undefined) return undefined
  return {
    client: { clientId, principal, host, region, ...libraryOf(connection), version: client.version },
    producer,
    sendsOneBatchPerRequest: client.traits.has("sendsOneBatchPerRequest"),
    brokerIds: brokerIdsFor(client, agent.writePaths)
  }
}

const collectEvidence = Effect.fnUntraced(function* (parts: Parts, selection: Selection): Effect.fn.Return<Evidence> {
  const { log, directory } = parts.mirrors.services
  const args = { name: selection.name, topics: selection.topics }
  const { responses, missing } = yield* queryAllAgents(
    { directory, links: parts.links },
    { command: MirrorCommand, action: "observations", args },
    observe(parts, selection)
  )
  const watched = new Map<string, number>()
  for (const [topic, count] of responses.flatMap(({ result }) => result.watched))
    watched.set(topic, (watched.get(topic) ?? 0) + count)
  const unwatched = selectedTopicsOf(parts, selection).flatMap(({ name, partitions }) =>
    (watched.get(name) ?? 0) < partitions.length ? name : []
  )
  const behind = `the mirror has not kept up with ${namesText(unwatched)} in the last minute, so it cannot measure the producers at the source`
  const closedCount = responses.reduce((sum, { result }) => sum + result.closedConnections, 0)
  const closed = `the forecast omits the writes of ${plural(closedCount, "connection")} that closed in the last minute`
  return {
    otherWriters: responses.map(({ result }) => result.otherWriters),
    forwarded: responses.flatMap(({ result }) => result.forwarded),
    direct: responses.flatMap(({ result }) => result.direct),
    gaps: [
      ...(unwatched.length > 0 ? [behind] : []),
      ...(closedCount > 0 ? [closed] : []),
      ...missing.map(({ agent, why }) => `the producers that agent ${agent} sees are unknown: ${why}`),
      ...responses.flatMap(({ agent, result }) =>
        result.isComplete ? [] : `agent ${agent.name} sees too many producers to report all of them`
      )
    ],
    paths: {
      ...parts.agent.writePaths,
      regions: [...new Set(directory.allMembers().flatMap((agent) => (isProduction(agent) ? agent.region : [])))],
      measured: responses.map(({ agent, result }) => ({ region: agent.region, times: result.writeTimes }))
    },
    configsOf: (topic) => log.state.topicByName(topic)?.configs ?? new Map()
  }
})

const preview = Effect.fnUntraced(function* (parts: Parts, mirror: OpenMirror, { topics }: SourcePreview) {
  const { document, log, directory } = mirror
  const configs = withDefaultPlacement(new Map(pinnedSettings(document)), log.state.configsOf(ALL_BROKERS))
  const created = topics.filter(({ plan }) => plan === "create")
  const pinProblem = foreignReadProblem({ name: "each new topic", configs }, directory.self.region)
  const unsampled = (why: string): Effect.Effect<Sample> => Effect.succeed({ loads: [], gaps: [why] })
  const sampling = (): Effect.Effect<Sample> => {
    if (created.length === 0) return Effect.succeed({ loads: [], gaps: [] })
    if (pinProblem !== undefined) return unsampled(pinProblem)
    return Effect.catch(sampleSource(mirror, created), ({ message }) =>
      unsampled(`the source could not be sampled: ${message}`)
    )
  }
  const collecting = collectEvidence(parts, { name: document.name, topics: [] })
  const [evidence, sample] = yield* Effect.all([collecting, sampling()], { concurrency: 2 })
  return buildForecast({
    ...evidence,
    direct: [...evidence.direct, ...sample.loads],
    gaps: [...evidence.gaps, ...sample.gaps],
    configsOf: (topic) => log.state.topicByName(topic)?.configs ?? configs
  })
})
