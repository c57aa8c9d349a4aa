/**
 * Selects one client's leader among the candidates of a partition [pure].
 * See docs/internals/decisions/0047-leaders-for-each-client.md.
 *
 * 1. The client's zone narrows the candidates, unless it is unknown or has none of them.
 * 2. The client's turn selects one of the rest (`leaderAtTurn`). Without `leader.spread.enable`, rendezvous hashing of
 *    the partition does (routing.ts).
 *
 * Invariant: the choice depends only on the client's host and id, and on the list of agents. A producer without
 * idempotence reorders its records when its leader moves, so it must get the same leader from every agent, on every
 * connection and at any load. Load moves only a client whose connection has shown that it keeps its order.
 */
import { hostOfPeer } from "#core/model/host.ts"
import { seedOf, weightOf } from "#core/model/rendezvous.ts"
import { withoutZoneHint, zoneHintOf } from "#core/model/zone-hint.ts"
import { type Broker, type RoutedClient } from "#core/ports/cluster-view.ts"
import { type ClientView, type Leaders } from "./client-view.ts"
import { heaviestOf, leaderAmong, weightOfBroker } from "./routing.ts"
import { regionLimits } from "./limits.ts"

interface Partition {
  readonly topicId: string
  readonly partition: number
  /** A declared assignment is shown only if it contains the leader, so its partition keeps its own leader. */
  readonly isAssigned: boolean
}

export class LeaderChoice {
  readonly view: ClientView
  readonly #zone: string | undefined
  readonly #turn: number | undefined
  readonly #mayLeaveZone: boolean
  /** Replaces the partition for a client that needs a single leader. The host separates instances that share an id. */
  readonly #singleSeed: number | undefined

  /** A client without a `peer` stands for all clients, and gets each partition's own leader. */
  constructor(view: ClientView, { client, clientId, peer, history }: RoutedClient) {
    const host = hostOfPeer(peer)
    const isSingle = client.traits.has("needsSingleLeader")
    this.view = view
    this.#zone = view.keepsZones ? (zoneHintOf(clientId) ?? view.zoneOfHost(host)) : undefined
    // The address can differ between a client's connections. A client with a single leader has one request in flight.
    const spreadHost = view.spreadsByAddress || isSingle ? host : ""
    this.#turn = view.spreadsClients && peer !== "" ? turnOf({ host: spreadHost, clientId }) : undefined
    this.#mayLeaveZone = history?.keepsOrderInMove === true && !client.traits.has("reusesSequences")
    this.#singleSeed = isSingle ? seedOf(`${host} ${clientId ?? ""}`) : undefined
  }

  leaderOf(candidates: Leaders, { topicId, partition, isAssigned }: Partition): Broker {
    const near = this.nearOf(candidates)
    if (this.#singleSeed !== undefined) return this.#singleLeaderOf(near, this.#singleSeed)
    if (this.#turn === undefined || isAssigned) return leaderAmong(near, topicId, partition)
    return leaderAtTurn(near, seedOf(topicId, partition), this.#turn)
  }

  /** Clients of the view that have the same key get the same leaders. It contains no text that a client has chosen. */
  key(): string {
    const all = [this.view, ...this.view.pinned.values()].map((candidates) => this.nearOf(candidates))
    const seed = this.#singleSeed
    if (seed !== undefined) return `single ${all.map((near) => this.#singleLeaderOf(near, seed).nodeId).join()}`
    const turn = all.some(({ length }) => length > 1) ? this.#turn : undefined
    return `${turn} ${all.map((near) => near.map(({ nodeId }) => nodeId).join()).join(" ")}`
  }

  /** Returns the candidates that remain for the client's zone. */
  nearOf({ leaders, byZone }: Leaders): ReadonlyArray<Broker> {
    const inZone = this.#zone === undefined ? undefined : byZone.get(this.#zone)
    if (inZone === undefined) return leaders
    return this.#mayLeaveZone ? inZone.relieved : inZone.own
  }

  #singleLeaderOf(near: ReadonlyArray<Broker>, seed: number): Broker {
    return this.#turn === undefined ? near[heaviestOf(near, seed)]! : leaderAtTurn(near, 0, this.#turn)
  }
}

const PLACES = 3

export const turnOf = ({ host, clientId }: { readonly host: string; readonly clientId: string | null }): number =>
  (numberOf(host) + numberOf(withoutZoneHint(clientId))) % (PLACES * regionLimits.leaderRankings)

/**
 * Spreads the clients of one partition over its candidate leaders.
 *
 * A client's *turn* is a number that depends only on its client id, and optionally on its host, so every agent computes
 * the same turn. The instances of an application usually have numbered ids or consecutive addresses, and then have
 * consecutive turns. Three consecutive turns share one rendezvous ranking of the agents, and take different places in it:
 *
 *     turn      0      1     2         3      4     5
 *     ranking   b c a                  a b c
 *     place     first  last  second    first  last  second
 *     leader    b      a     c         a      c     b
 *
 * Thirty clients with consecutive turns give none of three agents more than 11, where a plain hash gives one agent 14 or
 * more in a quarter of all cases. If both the address and the id count up, the turns advance by two, and the division
 * can be less even.
 *
 * The first and the last place change only for the agent that joins or leaves. The second place also moves between the
 * other agents. With the turn modulo the number of agents, nearly all clients would move.
 *
 * `seed` identifies the partition.
 */
export const leaderAtTurn = (brokers: ReadonlyArray<Broker>, seed: number, turn: number): Broker => {
  const ranking = weightOf(seed, Math.floor(turn / PLACES))
  let [first, second, last] = [brokers[0]!, brokers[0]!, brokers[0]!]
  let [firstWeight, secondWeight, lastWeight] = [-1, -1, Infinity]
  for (const broker of brokers) {
    const weight = weightOfBroker(ranking, broker)
    if (weight < lastWeight) [last, lastWeight] = [broker, weight]
    if (weight > firstWeight) [second, secondWeight, first, firstWeight] = [first, firstWeight, broker, weight]
    else if (weight > secondWeight) [second, secondWeight] = [broker, weight]
  }
  const place = turn % PLACES
  return place === 0 ? first : place === 1 ? last : second
}

/** Adds the last number in a text to a hash of the rest, so that `app-7` and `app-8` differ by one. */
const numberOf = (text: string): number => {
  const { 0: digits = "", index = 0 } = /\d{1,9}(?=\D*$)/.exec(text) ?? {}
  return seedOf(text.slice(0, index) + text.slice(index + digits.length)) + Number(digits)
}
