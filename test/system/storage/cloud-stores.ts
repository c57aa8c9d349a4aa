/**
 * Tests the cloud store adapters against third-party emulators. Each test installs and starts an emulator, and runs the
 * tests in test/clouds with its URL.
 */
import { AZURITE_ACCOUNT, AZURITE_KEY, startAzurite } from "../../peers/object-stores/azurite.ts"
import { startFakeGcsServer } from "../../peers/object-stores/fake-gcs-server.ts"
import { runVitest } from "../vitest-run.ts"
import { type SystemTest } from "../system-test.ts"

const testsDeadlineMs = 200_000
const installDeadlineMs = 660_000
const bucket = "segments"

export const gcsStore: SystemTest = {
  name: "cloud-stores: Google Cloud Storage on fake-gcs-server",
  needs: ["fake-gcs-server"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + installDeadlineMs,
  run: async (context) => {
    const server = await startFakeGcsServer({ folder: context.dir, bucket, backend: "memory" })
    context.onEnd(server.stop)
    const env = { MERIDIAN_TEST_GCS_URL: server.endpoint, MERIDIAN_TEST_GCS_BUCKET: bucket }
    await runVitest(context, {
      files: ["test/clouds/gcs.test.ts"],
      env,
      deadlineMs: testsDeadlineMs
    })
  }
}

export const azureStore: SystemTest = {
  name: "cloud-stores: Azure Blob Storage on Azurite",
  needs: ["azurite"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + installDeadlineMs,
  run: async (context) => {
    const server = await startAzurite({ folder: context.dir })
    context.onEnd(server.stop)
    const env = {
      MERIDIAN_TEST_AZURE_URL: server.endpoint,
      MERIDIAN_TEST_AZURE_ACCOUNT: AZURITE_ACCOUNT,
      MERIDIAN_TEST_AZURE_KEY: AZURITE_KEY
    }
    await runVitest(context, {
      files: ["test/clouds/azure.test.ts"],
      env,
      deadlineMs: testsDeadlineMs
    })
  }
}
