/** Tests the object store adapters on real servers: it starts a server, and runs the contract tests against it. */
import { join } from "node:path"
import { startS3Proxy } from "../../peers/object-stores/s3proxy.ts"
import { runVitest } from "../vitest-run.ts"
import { type SystemTest } from "../system-test.ts"

const testsDeadlineMs = 240_000

export const s3OnS3Proxy: SystemTest = {
  name: "object-store: S3 on S3Proxy",
  needs: ["s3proxy"],
  runsTestFiles: true,
  // The first run has to download S3Proxy's jar.
  deadlineMs: testsDeadlineMs + 360_000,
  run: async (context) => {
    const server = await startS3Proxy({ dir: join(context.dir, "s3proxy") })
    context.onEnd(() => server.stop())
    await runVitest(context, {
      files: ["test/s3"],
      env: {
        MERIDIAN_TEST_S3_URL: server.endpoint,
        AWS_ACCESS_KEY_ID: server.accessKeyId,
        AWS_SECRET_ACCESS_KEY: server.secretAccessKey
      },
      deadlineMs: testsDeadlineMs
    })
  }
}
