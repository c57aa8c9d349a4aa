// The tests that need no server, no root and no network. `npm test` runs all but the slow projects, which belong to
// `npm run test:system`. System tests have their own runner (test/system), because they start real peers.
import { availableParallelism } from "node:os"
import { fileURLToPath } from "node:url"
import { defineConfig } from "vitest/config"
import { LongestFirst } from "./runner/longest-first.ts"
import { scaled } from "./support/random-runs.ts"

const root = fileURLToPath(new URL("..", import.meta.url))

const FOLDERS = "test/{unit,contract,fuzz,integration,simulation}"
const SLOW = `${FOLDERS}/**/*.slow.test.ts`

/** These files count the threads of their process, leave some behind, or replace the exports of a module. */
const APART = [
  "test/unit/object/directory/store.test.ts",
  "test/unit/object/directory/threads.test.ts",
  "test/unit/bin/stores/buckets.test.ts"
]
const SLOW_APART = "test/unit/bin/command-line.slow.test.ts"

/** Node loads the sources itself. Vite would transform each file, and turn every use of an import into a getter call. */
const SHARED = { isolate: false, experimental: { viteModuleRunner: false, nodeLoader: false } }

export default defineConfig({
  root,
  test: {
    // One worker more than there are cores, because some tests wait for child processes.
    maxWorkers: availableParallelism() + 1,
    // Files share processes, because starting one takes longer than most files do. Tests must undo their changes.
    projects: [
      {
        extends: true,
        test: { name: "shared", ...SHARED, include: [`${FOLDERS}/**/*.test.ts`], exclude: [...APART, SLOW] }
      },
      // An `exclude` in this project would override the flag `--exclude`, by which CI selects slow tests.
      { extends: true, test: { name: "slow", ...SHARED, include: [SLOW, `!${SLOW_APART}`] } },
      { extends: true, test: { name: "slow-apart", isolate: true, include: [SLOW_APART] } },
      { extends: true, test: { name: "apart", isolate: true, include: APART } }
    ],
    setupFiles: ["test/runner/setup.ts"],
    reporters: ["./test/runner/quiet-reporter.ts"],
    silent: "passed-only",
    sequence: { sequencer: LongestFirst },
    // This timeout only catches hangs. It is generous, because a busy machine can be arbitrarily slow.
    testTimeout: scaled(300_000),
    hookTimeout: 300_000
  }
})
