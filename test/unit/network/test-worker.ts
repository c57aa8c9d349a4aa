/** The program of the threads in test-pool.ts. Its jobs crash or stall a thread that serves connections. */
import { CONNECTION_SERVICE } from "#backends/network/connection-messages.ts"
import { makeConnectionService } from "#backends/network/connection-service.ts"
import { JOB_SERVICE, makeJobService } from "#backends/threads/job-service.ts"
import { serveThread } from "#backends/threads/serve.ts"
import { block, crash } from "../threads/test-jobs.ts"

serveThread({ [CONNECTION_SERVICE]: makeConnectionService(), [JOB_SERVICE]: makeJobService([block, crash]) })
