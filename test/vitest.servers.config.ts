// Tests of adapters against real servers and emulators, and complete drills. They are not part of `npm test`, which
// must be quick and needs no server. The system tests (test/system) start the servers, and run these tests with the
// servers' addresses in the environment.
import { fileURLToPath } from "node:url"
import { defineConfig } from "vitest/config"

const root = fileURLToPath(new URL("..", import.meta.url))

export default defineConfig({
  root,
  test: {
    include: ["test/{clouds,drill,postgres,s3}/**/*.test.ts"],
    // Node loads the sources itself, which is faster than Vite.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    testTimeout: 300_000,
    hookTimeout: 60_000,
    // The test files share one server, which runs on the same machine.
    fileParallelism: false
  }
})
