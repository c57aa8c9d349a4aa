/**
 * The pauses and errors that defects of client libraries cause. Add a row only if Apache Kafka shows the problem too,
 * and describe it in docs/reference/client-failover.md#client-defects. No row excuses a violation that ledger.ts finds.
 */
import { type FaultName } from "./faults.ts"
import { type Activity } from "./workload.ts"

const PAUSES: ReadonlyArray<{ client: RegExp; faults: readonly FaultName[]; activities: readonly Activity[] }> = [
  // The consumer's socket timeout must exceed the shortest session timeout, and it rejoins only after that.
  { client: /^kafkajs/, faults: ["hang", "cut", "freeze"], activities: ["group"] }
]

const ERRORS: ReadonlyArray<{ client: RegExp; error: RegExp; faults?: readonly FaultName[] }> = [
  // The client never retries EndTxn or AddOffsetsToTxn, and retries other requests only a few times.
  { client: /^kafkajs/, error: /KafkaJS(Connection(Closed)?Error|NumberOfRetriesExceeded)/ },
  // The client fails a batch if another goroutine forgets the dead leader while the retry looks it up.
  { client: /^sarama/, error: /Failed to produce message .* connection refused/ },
  // The client drops a transactional request if it cannot connect, so its calls need a deadline.
  { client: /^kafka-python/, error: /^transactions .*(TimeoutError|RequestTimedOutError)/ },
  // The client does not retry offsets whose broker leaves Metadata. On Kafka that requires a failure, but a stopping agent
  // leaves Metadata too. The producers that go through the upgrade and its `scale-in` refresh it every second.
  {
    client: /^confluent-kafka 2\.\d\d\./,
    error: /^transactions offset: .*_DESTROY_BROKER/,
    faults: ["upgrade", "scale-in"]
  }
]

export const isKnownPause = (client: string, fault: FaultName, activity: Activity): boolean =>
  PAUSES.some((row) => row.client.test(client) && row.faults.includes(fault) && row.activities.includes(activity))

export const isKnownError = (client: string, fault: FaultName, error: string): boolean =>
  ERRORS.some((row) => row.client.test(client) && (row.faults?.includes(fault) ?? true) && row.error.test(error))
