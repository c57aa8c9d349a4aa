/** The faults of requests at the simulated source. All but the last one affect Produce requests. */
export const SOURCE_FAULTS = [
  /** The batch is not appended, because too few replicas are in sync. */
  "refused",
  /** The batch is appended, but the response has an error. */
  "failed-after",
  /** The request takes effect, and the connection breaks before the response. */
  "response-lost",
  /** The request waits in the broker, often for longer than its client. */
  "late",
  "slow-replication",
  /** Another broker becomes the leader just before the append. */
  "leader-moves",
  /** The response to a Fetch request is delayed, so the mirror lags behind the writes that it forwards. */
  "slow-fetch"
] as const
export type SourceFault = (typeof SOURCE_FAULTS)[number]

export const operationOf = (fault: SourceFault): "fetch" | "produce" => (fault === "slow-fetch" ? "fetch" : "produce")
