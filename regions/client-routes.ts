/**
 * Chooses the leaders for one client [pure]. See docs/internals/decisions/0047-leaders-for-each-client.md.
 *
 * 1. The candidates are the brokers that serve the topic to the client's listener (client-view.ts).
 *    If a client needs a single leader, its unpinned topics follow one of its pinned topics.
 * 2. One candidate is selected, if possible in the client's zone (leader-choice.ts). A producer that is spread over
 *    several broker ids gets one of its aliases.
 * 3. The epoch is one that makes the client accept that leader (core/model/leader-epoch.ts).
 *
 * Invariant: every candidate serves every partition of the topic to the clients that may be sent to it. So agents remember
 * nothing about a client, and its requests succeed even if two agents choose differently. They must still choose alike,
 * because a producer without idempotence can reorder its records when its leader moves.
 */
import { INITIAL_DEFAULTS, NO_RISING_EPOCH } from "#core/log/features/configs/initial-defaults.ts"
import { assignmentOf } from "#core/log/features/topics/declared-replicas.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { epochKindOf, LOG_EPOCH, NO_EPOCH } from "#core/model/leader-epoch.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type Broker, NO_REPLICAS, type Replicas, type RoutedClient, type Routes } from "#core/ports/cluster-view.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { aliasOf, canHaveAliases } from "#core/model/broker-aliases.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { type ClientView, type Leaders } from "./client-view.ts"
import { LeaderChoice } from "./leader-choice.ts"
import { readerNear } from "./routing.ts"

interface RouteSources {
  readonly state: Pick<LogState, "configsOf">
  readonly directory: Pick<PeerDirectory["Service"], "self" | "members" | "risingEpoch">
  readonly viewOf: (listener: string) => ClientView
}

export const makeRoutes = (
  { state, directory, viewOf }: RouteSources,
  routed: RoutedClient,
  topicIds: ReadonlyArray<string> = []
): Routes => {
  const { listener, client, apiVersion, brokerIds = 1 } = routed
  // A connection's first response clears the epoch of another cluster, and a client that waits for 0 requests the next.
  const alternating = (routed.history?.metadataRequests ?? 0) % 2 === 1 ? NO_EPOCH : LOG_EPOCH
  const epochs = { log: LOG_EPOCH, none: NO_EPOCH, alternating, rising: directory.risingEpoch.current }
  const epoch = epochs[epochKindOf(client, apiVersion, state.configsOf(INITIAL_DEFAULTS).has(NO_RISING_EPOCH))]
  let choice: LeaderChoice | undefined
  const choiceNow = (): LeaderChoice =>
    choice?.view === viewOf(listener) ? choice : (choice = new LeaderChoice(viewOf(listener), routed))

  const regionOf = (topicId: string) => pinnedRegionOf(state.configsOf({ type: "topic", name: topicId }))
  const follows = client.traits.has("needsSingleLeader")
  const followed = follows ? followedRegionOf(viewOf(listener), topicIds.map(regionOf)) : undefined

  const candidatesOf = (topicId: string): Leaders | undefined => {
    const region = regionOf(topicId) ?? followed
    return region === undefined ? viewOf(listener) : viewOf(listener).pinned.get(region)
  }
  const brokers: Routes["brokers"] = () => {
    const view = viewOf(listener)
    if (brokerIds === 1) return view.brokers
    const candidateLists = [view, ...view.pinned.values()].map((serving) => choiceNow().nearOf(serving))
    return brokersWithAliases(view.brokers, candidateLists, brokerIds)
  }
  const replicasOf: Routes["replicasOf"] = (topicId, partition) => {
    const candidates = candidatesOf(topicId)
    if (candidates === undefined) return NO_REPLICAS
    const assigned = assignmentOf(state, topicId).get(partition)
    const leader = choiceNow().leaderOf(candidates, { topicId, partition, isAssigned: assigned !== undefined })
    const replicas = candidates.replicasOf(topicId, partition, assigned, leader)
    return brokerIds === 1
      ? replicas
      : withAliasedLeader(replicas, choiceNow().nearOf(candidates), { topicId, partition }, brokerIds)
  }

  return {
    key: () => `${epoch} ${follows} ${brokerIds} ${choiceNow().key()}`,
    brokers,
    replicasOf,
    leaderEpoch: epoch,
    readerNear: (reader) => {
      const candidates = candidatesOf(reader.topicId)
      // A consumer that has left its overloaded zone must not be sent back to it.
      if (candidates === undefined || candidates.byZone.get(reader.rack)?.isOverloaded === true) return undefined
      const near = readerNear(
        { self: directory.self, agents: directory.members(), leaders: candidates.leaders },
        reader
      )
      const { nodeIds } = replicasOf(reader.topicId, reader.partition)
      return near !== undefined && nodeIds.includes(near.nodeId) ? near : undefined
    }
  }
}

/**
 * Chooses among the regions of a client's pinned topics. Their order is fixed, so a further topic never moves the
 * unpinned topics to a leader that the client already has. Neither does an outage, because kafkajs discards a response
 * in which a topic has no leader.
 */
const followedRegionOf = (view: ClientView, regions: ReadonlyArray<string | undefined>): string | undefined => {
  const led = [...view.pinned.keys()].filter((region) => regions.includes(region))
  return led.includes(view.clientsOf) ? view.clientsOf : led.toSorted()[0]
}

/**
 * Returns the brokers, each followed by its aliases. Each list of the client's candidates shares `brokerIds` ids.
 *
 * The listed aliases do not depend on the topics of a request, because librdkafka closes the connection of every node id
 * that a response omits. A broker that leads nothing for the client, such as one in another zone, has no aliases.
 */
const brokersWithAliases = (
  brokers: ReadonlyArray<Broker>,
  candidateLists: ReadonlyArray<ReadonlyArray<Broker>>,
  brokerIds: number
): ReadonlyArray<Broker> => {
  const counts = new Map<number, number>()
  for (const candidates of candidateLists) {
    for (const { nodeId } of candidates)
      counts.set(nodeId, Math.max(counts.get(nodeId) ?? 1, idCountOf(nodeId, candidates, brokerIds)))
  }
  return brokers.flatMap((broker) =>
    Array.from({ length: counts.get(broker.nodeId) ?? 1 }, (_, index) => ({
      ...broker,
      nodeId: aliasOf(broker.nodeId, index)
    }))
  )
}

/**
 * Replaces the leader, which is one of the client's `candidates`, with its alias for the partition.
 * This spreads the partitions of each leader over its aliases (core/model/broker-aliases.ts).
 *
 * A partition keeps its agent, and only the node id changes. With two agents and four broker ids:
 *
 *     agent 1    leads 0, 3, 4, 7    as 1 (partitions 0, 4) and as 1_001_000_001 (partitions 3, 7)
 *     agent 2    leads 1, 2, 5, 6    as 2 (partitions 2, 6) and as 1_001_000_002 (partitions 1, 5)
 */
const withAliasedLeader = (
  replicas: Replicas,
  candidates: ReadonlyArray<Broker>,
  { topicId, partition }: { readonly topicId: string; readonly partition: number },
  brokerIds: number
): Replicas => {
  // Consecutive partitions take turns, which is more even than a hash. The seed separates topics with few partitions.
  const index = (seedOf(topicId) + partition) % idCountOf(replicas.leader, candidates, brokerIds)
  const leader = aliasOf(replicas.leader, index)
  const renamed = (nodeIds: ReadonlyArray<number>) => nodeIds.map((id) => (id === replicas.leader ? leader : id))
  return { leader, nodeIds: renamed(replicas.nodeIds), inSync: renamed(replicas.inSync), offline: replicas.offline }
}

const idCountOf = (nodeId: number, candidates: ReadonlyArray<Broker>, brokerIds: number): number =>
  canHaveAliases(nodeId) ? Math.ceil(brokerIds / candidates.length) : 1
