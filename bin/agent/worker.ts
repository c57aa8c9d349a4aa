/** The program of an agent's worker threads (backends/threads). It lists everything that may run on them. */
import { CONNECTION_SERVICE } from "#backends/network/connection-messages.ts"
import { makeConnectionService } from "#backends/network/connection-service.ts"
import { digestJob } from "#backends/object/http/digest-job.ts"
import { EXCHANGE_SERVICE, makeExchangeService } from "#backends/object/http/exchange-service.ts"
import { JOB_SERVICE, makeJobService } from "#backends/threads/job-service.ts"
import { serveThread } from "#backends/threads/serve.ts"
import { crcIndexJob } from "#core/fetch/cache/crc-index.ts"
import type { AnyJob } from "#core/model/job.ts"
import { validateBatches } from "#core/produce/admission/validation-job.ts"
import { validBatchesJob } from "#core/client/reading/valid-batches.ts"
import { matchJob } from "#core/records/compare-records.ts"
import { timestampLookupJob } from "#core/records/timestamp-lookup.ts"
import { outgoingJob } from "#replication/mirror/reverse/outgoing-batches.ts"
import { cleanerJob } from "#replication/rewrite/compaction/cleaner-job.ts"
import { copyRunsJob } from "#replication/rewrite/copy-runs-job.ts"

const JOBS: ReadonlyArray<AnyJob> = [
  validateBatches,
  copyRunsJob,
  cleanerJob,
  digestJob,
  crcIndexJob,
  timestampLookupJob,
  matchJob,
  validBatchesJob,
  outgoingJob
]

serveThread({
  [CONNECTION_SERVICE]: makeConnectionService(),
  [EXCHANGE_SERVICE]: makeExchangeService(),
  [JOB_SERVICE]: makeJobService(JOBS)
})
