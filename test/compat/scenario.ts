/**
 * A compatibility scenario tests one client behavior against a cluster that is already running.
 *
 * Each scenario uses its own topics and groups, with unique names. Scenarios can therefore run concurrently, and
 * against clusters that hold other data. A scenario must pass against Apache Kafka, so it cannot test features that
 * only Meridian has.
 */
import { type ToolShell } from "../peers/apache-kafka/tool-shell.ts"
import { type Need } from "../system/requirements.ts"

export const CLIENTS = [
  "java",
  "streams",
  "librdkafka",
  "librdkafka-2.0",
  "kcat",
  "kafkajs",
  "platformatic",
  "franz-go"
] as const
export type Client = (typeof CLIENTS)[number]

export interface Scenario {
  readonly client: Client
  /** The behavior under test, worded so that a failure shows what broke. */
  readonly name: string
  readonly needs: readonly Need[]
  /** Whether `npm run test:system`, which must finish in a few minutes, also runs the scenario. */
  readonly isBrief?: true
  readonly run: (place: Place) => Promise<void>
}

export interface Place {
  /** Returns the addresses for a scenario's n-th client. The clients are spread over the cluster's regions. */
  readonly bootstrap: (client?: number) => string
  /** Returns a name that is unique to this scenario and this run. */
  readonly named: (word: string) => string
  /** An empty folder. */
  readonly dir: string
  /** Kafka's administration tools, shared by all scenarios. */
  readonly tools: ToolShell
}

/** The deadline of every step that waits for a client. A KIP-848 group needs several heartbeats to rebalance. */
export const stepDeadlineMs = 90_000
