/** What one agent contributes to the forecast of a promotion [pure]. Agents exchange it as JSON. */
import { Schema } from "effect"
import { ConnectedProducer } from "#core/agent/client-table.ts"
import { DirectLoad } from "./direct-loads.ts"

/** An open connection that has recently written to one of the topics. */
const ForwardedConnection = Schema.Struct({
  client: Schema.Struct({
    clientId: Schema.String,
    principal: Schema.String,
    host: Schema.String,
    region: Schema.String,
    library: Schema.String,
    isLibraryGuessed: Schema.optional(Schema.Boolean),
    version: Schema.String
  }),
  producer: ConnectedProducer,
  /** The trait of that name, and the result of `brokerIdsFor` (core/model/client-libraries.ts). */
  sendsOneBatchPerRequest: Schema.Boolean,
  brokerIds: Schema.Finite
})
export type ForwardedConnection = typeof ForwardedConnection.Type

/** The connections that write only to other topics. They compete for the budget of inline writes. */
const OtherWriters = Schema.Struct({ count: Schema.Finite, bytesPerSecond: Schema.Finite })
export type OtherWriters = typeof OtherWriters.Type

export const AgentObservations = Schema.Struct({
  /** See `RecentWriteTimes`. */
  writeTimes: Schema.Record(Schema.String, Schema.Struct({ lowMs: Schema.Finite, highMs: Schema.Finite })),
  forwarded: Schema.Array(ForwardedConnection),
  direct: Schema.Array(DirectLoad),
  /** The number of connections that have recently written to the topics, and have closed. */
  closedConnections: Schema.Finite,
  otherWriters: OtherWriters,
  /** Each topic, and the number of its partitions that the agent copies without a lag. It sees only their producers. */
  watched: Schema.Array(Schema.Tuple([Schema.String, Schema.Finite])),
  /** False if the agent has had to omit producers. */
  isComplete: Schema.Boolean
})
export type AgentObservations = typeof AgentObservations.Type
