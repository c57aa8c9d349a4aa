/**
 * Port: the cluster as it is presented to an agent's clients. It is implemented in regions/.
 *
 * The results depend on the current membership and on the request's listener, because there is one listener for each
 * client region and protocol.
 */
import { Context } from "effect"
import { type Client } from "#core/model/client-libraries.ts"
import { type SecurityProtocol } from "#core/model/security-protocol.ts"

/** A broker as Kafka clients see it. */
export interface Broker {
  /** A node id always refers to the same host and port. */
  readonly nodeId: number
  /** The agent's own node id, which is the same for all listeners. `nodeId` may differ between listeners. */
  readonly agentId: number
  readonly host: string
  readonly port: number
  /** The zone, which Kafka calls the rack. */
  readonly rack: string
}

/** The node ids of the agents that are reported as a partition's replicas. */
export interface Replicas {
  readonly leader: number
  /**
   * The node ids of the replicas. There are as many as the topic's declared replication factor. The leader comes first,
   * unless a client declared a replica assignment with a different order.
   */
  readonly nodeIds: ReadonlyArray<number>
  /** The replicas that are alive. Clients of the listener may not know the addresses of all of them. */
  readonly inSync: ReadonlyArray<number>
  readonly offline: ReadonlyArray<number>
}

/** The replicas of a partition that has no leader. */
export const NO_REPLICAS: Replicas = { leader: -1, nodeIds: [], inSync: [], offline: [] }

/** The facts about a request from which its client's leaders are chosen. */
export interface RoutedClient {
  readonly listener: string
  readonly client: Client
  readonly clientId: string | null
  /** The client's address and port. */
  readonly peer: string
  readonly apiVersion: number
  /** What the request's connection has shown so far (core/server/connection-history.ts). */
  readonly history?: { readonly keepsOrderInMove?: boolean | undefined; readonly metadataRequests?: number }
  /** The number of node ids over which the leaders of a region spread the partitions. By default each has one. */
  readonly brokerIds?: number
}

/** One client's view of the partitions, for one request. It follows changes of the cluster. */
export interface Routes {
  /** Clients of a listener that have the same key get the same results, until `brokers` changes. */
  readonly key: () => string
  /** Returns `ClusterView.brokers` for the client's listener, with the aliases that `brokerIds` needs. */
  readonly brokers: () => ReadonlyArray<Broker>
  /** The leader epoch that Metadata reports (core/model/leader-epoch.ts). */
  readonly leaderEpoch: number
  /**
   * Returns the partition's replicas: its leader, followed by one agent of the `leaders` list from every other zone,
   * for the consumers in that zone. Java consumers read only from replicas, so `readerNear` returns one of these
   * agents. The list is shortened or extended to match the topic's declared replication factor (model/topic-id.ts).
   * If a client declared a replica assignment that contains the leader, that assignment is returned unchanged.
   *
   * For a pinned topic, the agents of its region take the place of `leaders`. If the listener's clients can reach
   * none of those agents, the result is `NO_REPLICAS`.
   */
  readonly replicasOf: (topicId: string, partition: number) => Replicas
  /**
   * Returns the replica from which a consumer in this rack should read: one in its zone, or otherwise one in its
   * region. Returns undefined if no replica is closer than this agent, or while the consumer's zone is overloaded.
   */
  readonly readerNear: (reader: {
    readonly rack: string
    readonly topicId: string
    readonly partition: number
  }) => Broker | undefined
}

/** An outage that only some clients see. A `returning` region is listed again, but its guests stay where they are. */
export interface PretendedOutage {
  readonly region: string
  readonly phase: "down" | "returning"
}

export class ClusterView extends Context.Service<
  ClusterView,
  {
    /** This agent's own node id, under which its settings are stored. */
    readonly selfNodeId: number
    /** This agent's region. */
    readonly region: string
    /** Returns the node id by which clients of the listener know this agent. */
    readonly nodeIdAt: (listener: string) => number
    /** Returns a listener name for which all functions here describe the cluster as it would be during the outage. */
    readonly listenerDuring: (listener: string, outage: PretendedOutage) => string
    /** Returns the region whose clients use the listener. */
    readonly clientRegionAt: (listener: string) => string
    readonly protocolAt: (listener: string) => SecurityProtocol
    /** Returns whether clients of any listener know this agent by this node id, which may be an alias. */
    readonly isSelf: (nodeId: number) => boolean
    /**
     * Returns whether this agent is in the listener's `leaders` list. If it is not, clients of the listener should move
     * to the agents in that list.
     */
    readonly isAdvertised: (listener: string) => boolean
    /**
     * Returns whether this agent serves the topics that are pinned to its region to the listener's clients. That does
     * not depend on `isAdvertised`, which applies to all other topics.
     */
    readonly servesPinned: (listener: string) => boolean
    /**
     * Returns the live agents that are advertised to clients of this listener, in node id order. The list is never
     * empty. Besides the agents in `leaders`, it includes some agents from every other region, which clients fall back
     * to if their own region fails, and the leaders of pinned topics. The function does no I/O, and returns the same
     * array until the list of any listener changes. An empty listener name means the clients of the agent's own region.
     */
    readonly brokers: (listener: string) => ReadonlyArray<Broker>
    /** Returns the agents that serve clients of this listener. The list is never empty. */
    readonly leaders: (listener: string) => ReadonlyArray<Broker>
    /**
     * Returns the regions that are in service and have live agents that clients of this region can reach, by any
     * protocol.
     */
    readonly regionsFor: (region: string) => ReadonlyArray<string>
    /**
     * Returns the `agentId` values of the live agents that clients of this region can reach, including agents in
     * drained regions.
     */
    readonly agentsFor: (region: string) => ReadonlyArray<number>
    /**
     * Returns the partition's leader among `leaders`. Rendezvous hashing spreads leaders evenly, and moves a partition
     * only when an agent joins or leaves.
     */
    readonly leaderOf: (listener: string, topicId: string, partition: number) => Broker
    /** Returns the leaders and replicas as one client sees them. `topicIds` are the topics that its request names. */
    readonly routesFor: (client: RoutedClient, topicIds?: ReadonlyArray<string>) => Routes
    /** Works like `Routes.replicasOf`, with each partition's own leader instead of one that is chosen for a client. */
    readonly replicasOf: (listener: string, topicId: string, partition: number) => Replicas
  }
>()("meridian/core/ports/ClusterView") {}
