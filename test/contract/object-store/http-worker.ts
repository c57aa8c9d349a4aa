/** The program of the threads in http-threads.slow.test.ts. It adds jobs that crash and stall a thread. */
import { digestJob } from "#backends/object/http/digest-job.ts"
import { EXCHANGE_SERVICE, makeExchangeService } from "#backends/object/http/exchange-service.ts"
import { JOB_SERVICE, makeJobService } from "#backends/threads/job-service.ts"
import { serveThread } from "#backends/threads/serve.ts"
import { block, crash } from "../../unit/threads/test-jobs.ts"

serveThread({ [EXCHANGE_SERVICE]: makeExchangeService(), [JOB_SERVICE]: makeJobService([digestJob, block, crash]) })
