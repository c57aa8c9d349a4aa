/** The program of the threads in jobs.test.ts. */
import { JOB_SERVICE, makeJobService } from "#backends/threads/job-service.ts"
import { serveThread } from "#backends/threads/serve.ts"
import * as jobs from "./test-jobs.ts"

serveThread({ [JOB_SERVICE]: makeJobService(Object.values(jobs)) })
