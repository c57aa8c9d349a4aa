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
    version: Schema.String
  }),
  producer: ConnectedProducer
})
export type ForwardedConnection = typeof ForwardedConnection.Type

export const AgentObservations = Schema.Struct({
  /** See `RecentWriteTimes`. */
  writeTimes: Schema.Record(Schema.String, Schema.Struct({ lowMs: Schema.Finite, highMs: Schema.Finite })),
  forwarded: Schema.Array(ForwardedConnection),
  direct: Schema.Array(DirectLoad),
  /** Each topic, and the number of its partitions that the agent copies without a lag. It sees only their producers. */
  watched: Schema.Array(Schema.Tuple([Schema.String, Schema.Finite])),
  /** False if the agent has had to omit producers. */
  isComplete: Schema.Boolean
})
export type AgentObservations = typeof AgentObservations.Type
