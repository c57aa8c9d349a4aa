/** The program of an agent's worker threads (backends/threads). It lists everything that may run on them. */
import { JOB_SERVICE, makeJobService } from "#backends/threads/job-service.ts"
import { serveThread } from "#backends/threads/serve.ts"
import type { AnyJob } from "#core/model/job.ts"

const JOBS: ReadonlyArray<AnyJob> = []

serveThread({
  [JOB_SERVICE]: makeJobService(JOBS)
})
