/**
 * Describes the connections of an agent's clients, for `meridian clients`, the status and the forecast of a promotion.
 *
 * A request only increments counters in its connection's row. Everything else happens when somebody reads the table.
 * The table has at most `agentLimits.clientRowsMax` rows, and reports when it had no room for a connection. A closed
 * connection counts for as long as its traffic is recent, because some programs connect again for each record.
 *
 * An unsupported request usually closes its connection, and the client then repeats it on a new one. Such requests
 * therefore have their own table, with one entry for each client, API and version.
 */
import { Schema } from "effect"
import { type Client, type Refusal, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { zoneHintOf } from "#core/model/zone-hint.ts"
import { type LeaderPolicy } from "#core/ports/leader-policy.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type ConnectionHistory } from "#core/server/connection-history.ts"
import { type Sender } from "#core/server/reply.ts"
import { telemetryLimits } from "#core/telemetry/limits.ts"
import { LoadMeter, type MeteredPartition, ProduceLoad } from "#core/telemetry/produce-load.ts"
import { type Counting, isRecent, RecentCounts } from "#core/telemetry/recent-counts.ts"
import { agentLimits } from "./limits.ts"

/** What a connection shows about a producer. Agents exchange this as JSON. */
export const ConnectedProducer = Schema.Struct({
  load: ProduceLoad,
  /** The id in the last batch. It is -1 if the producer is not idempotent. */
  producerId: Schema.Finite,
  /** The mean time from reading a request to responding, or null if no request has had its response. */
  latencyMs: Schema.NullOr(Schema.Finite),
  /** The part of its load that it writes inline. */
  inlineBytesPerSecond: Schema.Finite,
  /** The most requests that the producer has had in flight. */
  requestsInFlightMax: Schema.Finite,
  /** Whether the producer is blocked on its window now (core/server/producer-window.ts). */
  isBlocked: Schema.Boolean
})
export type ConnectedProducer = typeof ConnectedProducer.Type

export interface ClientConnection {
  readonly clientId: string
  readonly principal: string
  readonly host: string
  /** The region whose clients the listener serves. It differs from the agent's region for a guest. */
  readonly region: string
  /** Whether the client id has a zone hint that is not a zone of `region`. */
  readonly hasUnknownZone: boolean
  readonly client: Client
  readonly isOpen: boolean
  /** Undefined unless the client has recently produced, or fetched. */
  readonly producer: ConnectedProducer | undefined
  readonly consumer: ConnectedConsumer | undefined
  /** If set, this entry stands for the past connections on which the client has sent this unsupported request. */
  readonly refusal?: Refusal
}

type Origin = Pick<ClientConnection, "clientId" | "principal" | "host" | "region" | "hasUnknownZone">

interface RefusedRequest extends Omit<Refusal, "agoMs"> {
  readonly origin: Origin
  readonly client: Client
  readonly atMs: number
}

export interface ConnectedConsumer {
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
  readonly topics: ReadonlyArray<string>
}

export const topicsOf = ({ producer, consumer }: ClientConnection): ReadonlyArray<string> => [
  ...(producer?.load.topics ?? []),
  ...(consumer?.topics ?? [])
]

export class ClientTable {
  readonly #rows = new Map<ConnectionHistory, ClientRow>()
  readonly #refusals = new BoundedMap<string, RefusedRequest>(agentLimits.refusalsMax, ({ atMs }) => {
    this.#droppedAtMs = Math.max(this.#droppedAtMs, atMs)
  })
  /** The connections that have sent ApiVersions, and no Metadata yet. */
  readonly #opening = new WeakSet<ConnectionHistory>()
  readonly #regionOf: (listener: string) => string
  readonly #hasZone: LeaderPolicy["hasZone"]
  #sweptAtMs = -Infinity
  #droppedAtMs = -Infinity

  constructor(regionOf: (listener: string) => string, hasZone: LeaderPolicy["hasZone"]) {
    this.#regionOf = regionOf
    this.#hasZone = hasZone
  }

  /** Returns the connection's row, or undefined if the table is full. The client must have authenticated. */
  rowOf(sender: Sender): ClientRow | undefined {
    const row = this.#rows.get(sender.history) ?? this.#add(sender)
    // Only some requests reveal a library that reports no name, and a later request can rule it out.
    const { client, history } = sender
    if (row !== undefined && client !== row.client && client !== UNKNOWN_CLIENT)
      row.client = client.isGuessed && this.#opening.has(history) ? row.client : client
    return row
  }

  /**
   * Java 2.3 uses the request versions of kafkajs, but sends ApiVersions on every connection. kafkajs sends it only on
   * its way to Metadata, and the sockets in docs/clients.md send it without a client id.
   */
  noteOpening({ history, clientId }: Sender, apiKey: number): void {
    if (apiKey === ApiVersions.key && clientId !== null) this.#opening.add(history)
    else if (apiKey === Metadata.key) this.#opening.delete(history)
  }

  /** Records a request whose API or version is not supported. The client must have authenticated. */
  noteRefusal(sender: Sender, api: string, version: number): void {
    const [origin, { client, history }] = [this.#originOf(sender), sender]
    const key = JSON.stringify([origin, api, version])
    this.#refusals.set(key, { origin, client, api, version, atMs: history.lastArrivalMs })
  }

  read(nowMs: number): { readonly connections: ReadonlyArray<ClientConnection>; readonly isComplete: boolean } {
    const connections: Array<ClientConnection> = []
    for (const [history, row] of this.#rows) {
      const connection = row.read(nowMs)
      if (connection.isOpen || connection.producer || connection.consumer) connections.push(connection)
      else this.#rows.delete(history)
    }
    for (const { origin, client, api, version, atMs } of this.#refusals.values()) {
      const refusal = { api, version, agoMs: Math.round(nowMs - atMs) }
      if (refusal.agoMs >= agentLimits.refusalKeptMs) continue
      connections.push({ ...origin, client, isOpen: false, producer: undefined, consumer: undefined, refusal })
    }
    return { connections, isComplete: !isRecent(this.#droppedAtMs, nowMs) }
  }

  #add(sender: Sender): ClientRow | undefined {
    const nowMs = sender.history.lastArrivalMs
    if (this.#rows.size >= agentLimits.clientRowsMax) this.#removeClosed(nowMs)
    if (this.#rows.size >= agentLimits.clientRowsMax) {
      this.#droppedAtMs = nowMs
      return undefined
    }
    const row = new ClientRow(sender.history, this.#originOf(sender))
    this.#rows.set(sender.history, row)
    return row
  }

  #originOf({ clientId, principal, peer, listener }: Sender): Origin {
    const [region, zone] = [this.#regionOf(listener), zoneHintOf(clientId)]
    return {
      clientId: truncate(clientId ?? ""),
      principal: truncate(principal),
      host: hostOfPeer(peer),
      region,
      hasUnknownZone: zone !== undefined && !this.#hasZone({ region, zone })
    }
  }

  /** Every request of a connection without a row calls this method, so it searches only once in a while. */
  #removeClosed(nowMs: number): void {
    if (nowMs - this.#sweptAtMs < agentLimits.clientRowsSweepMs) return
    this.#sweptAtMs = nowMs
    const closed = [...this.#rows.keys()].filter(({ isClosed }) => isClosed)
    const expired = closed.filter(({ lastArrivalMs }) => !isRecent(lastArrivalMs, nowMs))
    for (const history of expired.length > 0 ? expired : closed) this.#rows.delete(history)
    if (expired.length === 0) this.#droppedAtMs = nowMs
  }
}

/** Counters use the arrival of the connection's last request as the time, so that they need not read the clock. */
class ClientRow {
  client = UNKNOWN_CLIENT
  readonly #history: ConnectionHistory
  readonly #origin: Origin
  #load: LoadMeter | undefined
  #producerId = -1
  #requestsInFlightMax = 0
  #responses: RecentCounts<{ count: number; totalMs: number }> | undefined
  #fetches: RecentCounts<{ records: number; bytes: number; readonly topics: Set<string> }> | undefined

  constructor(history: ConnectionHistory, origin: Origin) {
    this.#history = history
    this.#origin = origin
  }

  /** Counts the batches of one request, before the request enters the producer's window. */
  noteBatches(batches: ReadonlyArray<SegmentBatch & { readonly state: MeteredPartition }>, acks: number): void {
    const { lastArrivalMs, producerWindow } = this.#history
    const load = (this.#load ??= new LoadMeter(lastArrivalMs))
    load.beginRequest(lastArrivalMs)
    for (const { state, batch, summary } of batches) load.addBatch(state, batch.length, summary.offsetCount)
    load.endRequest()
    const { batch, summary } = batches[0]!
    load.isCompressed ||= batchHeader.codec(batch, 0) !== 0
    load.isTransactional ||= summary.transaction !== undefined
    this.#producerId = summary.producerId
    // Only the agent limits the requests of a producer that expects no responses.
    const inFlight =
      acks === 0 ? agentLimits.requestsInFlightPerConnection : (producerWindow?.requestsInFlight ?? 0) + 1
    if (inFlight > this.#requestsInFlightMax) this.#requestsInFlightMax = inFlight
  }

  noteProduceResponse(tookMs: number): void {
    const nowMs = this.#history.lastArrivalMs
    const responses = (this.#responses ??= new RecentCounts(() => ({ count: 0, totalMs: 0 }), nowMs)).at(nowMs)
    responses.count++
    responses.totalMs += tookMs
  }

  noteFetched(topic: string, fetched: { readonly bytes: number; readonly offsetCount: number }): void {
    const nowMs = this.#history.lastArrivalMs
    this.#fetches ??= new RecentCounts(() => ({ records: 0, bytes: 0, topics: new Set() }), nowMs)
    const fetches = this.#fetches.at(nowMs)
    fetches.records += fetched.offsetCount
    fetches.bytes += fetched.bytes
    if (fetches.topics.size < telemetryLimits.meteredTopicsMax) fetches.topics.add(topic)
  }

  read(nowMs: number): ClientConnection {
    const isOpen = !this.#history.isClosed
    const counting = isOpen ? "continues" : "ended"
    const [producer, consumer] = [this.#readProducer(nowMs, counting), this.#readConsumer(nowMs, counting)]
    return { ...this.#origin, client: this.client, isOpen, producer, consumer }
  }

  #readProducer(nowMs: number, counting: Counting): ConnectedProducer | undefined {
    const load = this.#load?.read(nowMs, counting)
    if (load === undefined) return undefined
    const responses = this.#responses?.read(nowMs)
    const responsesPerSecond = responses?.rateOf(({ count }) => count) ?? 0
    return {
      load,
      producerId: this.#producerId,
      latencyMs: responsesPerSecond === 0 ? null : responses!.rateOf(({ totalMs }) => totalMs) / responsesPerSecond,
      inlineBytesPerSecond: this.#history.producerWindow?.inlineBytes.perSecond(nowMs) ?? 0,
      requestsInFlightMax: this.#requestsInFlightMax,
      isBlocked: this.#history.producerWindow?.isBlocked(nowMs) === true
    }
  }

  #readConsumer(nowMs: number, counting: Counting): ConnectedConsumer | undefined {
    const fetches = this.#fetches?.read(nowMs, counting)
    const topics = [...new Set(fetches?.periods.flatMap((period) => [...period.topics]))]
    if (fetches === undefined || topics.length === 0) return undefined
    const { rateOf } = fetches
    return { recordsPerSecond: rateOf(({ records }) => records), bytesPerSecond: rateOf(({ bytes }) => bytes), topics }
  }
}
