/** The bucket metrics. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const BUCKET_METRICS = {
  bucketWrites: counter(
    "meridian_bucket_writes",
    "{write}",
    "Segment writes by bucket and outcome: `acked`, `late`, `failed`, `skipped`. A write that is acknowledged after the quorum was reached counts as both `acked` and `late`.",
    "bucket",
    "outcome"
  ),
  relayedPuts: counter(
    "meridian_forwarded_puts",
    "{write}",
    "Copies that this agent asked the sequencer's agent to write, by outcome: `stored`, `refused`, `failed`. The agent writes a copy itself if it was not stored.",
    "outcome"
  ),
  relayedPutBytes: counter(
    "meridian_forwarded_put_bytes",
    "By",
    "Bytes of relayed PUTs that this agent has `sent` to another region, or has `stored` for other agents.",
    "bucket",
    "direction"
  ),
  bucketReads: counter(
    "meridian_bucket_reads",
    "{read}",
    "Segment reads by bucket and outcome: `ok`, `not_found`, `failed`, `timed_out`, `corrupt`, `overtaken` (another bucket responded first).",
    "bucket",
    "outcome"
  ),
  bucketHealthy: gauge(
    "meridian_bucket_healthy",
    "1",
    "1 if writes to the bucket count toward the quorum, 0 while the bucket is suspended.",
    "bucket"
  ),
  bucketRefused: gauge(
    "meridian_bucket_refused",
    "1",
    "1 if the bucket responds but is not used, because it belongs to another cluster or has lost all its data.",
    "bucket"
  ),
  bucketRequests: counter("meridian_bucket_requests", "{request}", "Requests to object stores.", "bucket", "operation"),
  bucketErrors: counter(
    "meridian_bucket_errors",
    "{request}",
    "Failed requests to object stores. The reason `interrupted` means that the agent cancelled the request. A missing key does not count as a failure.",
    "bucket",
    "operation",
    "reason"
  ),
  bucketBytes: counter(
    "meridian_bucket_bytes",
    "By",
    "Bytes written to and read from object stores.",
    "bucket",
    "operation"
  )
} as const satisfies Record<string, ObservedSpec>
