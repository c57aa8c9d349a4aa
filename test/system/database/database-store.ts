/** Tests the metadata store on real servers: it starts a server, and runs the tests in test/postgres with its URL. */
import { join } from "node:path"
import { startCockroachdbContainer } from "../../peers/containers.ts"
import { startPostgres } from "../../peers/postgres/postgres.ts"
import { runVitest, type VitestRun } from "../vitest-run.ts"
import { type SystemTest } from "../system-test.ts"

const testsDeadlineMs = 400_000

const onPostgres = (name: string, selection: Pick<VitestRun, "files" | "exclude" | "flags">): SystemTest => ({
  name,
  needs: ["postgresql"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 60_000,
  run: async (context) => {
    const server = await startPostgres({ logFile: join(context.dir, "postgresql.log") })
    try {
      await runVitest(context, {
        ...selection,
        env: { MERIDIAN_TEST_POSTGRES_URL: server.url() },
        deadlineMs: testsDeadlineMs
      })
    } finally {
      await server.stop()
    }
  }
})

/** The part that CI runs. These tests touch only their own databases, so two files can run at the same time. */
const CORE_FILES = ["contract", "append", "append-guard", "body-ring", "migrations", "released-data"].map(
  (name) => `test/postgres/${name}.test.ts`
)

export const postgresStore = onPostgres("database-store: PostgreSQL, contract and migrations", {
  files: CORE_FILES,
  flags: ["--fileParallelism", "--maxWorkers=2"]
})

export const postgresOperations = onPostgres("database-store: PostgreSQL, failures and operations", {
  files: ["test/postgres"],
  exclude: CORE_FILES
})

export const cockroachdbStore: SystemTest = {
  name: "database-store: the CockroachDB of MERIDIAN_TEST_COCKROACHDB_URL",
  needs: ["cockroachdb-url"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 60_000,
  // The tests inherit the server's URL from the environment.
  run: async (context) =>
    await runVitest(context, {
      files: ["test/postgres/contract.test.ts"],
      env: {},
      deadlineMs: testsDeadlineMs
    })
}

export const cockroachdbContainer: SystemTest = {
  name: "database-store: CockroachDB in a container",
  needs: ["containers"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 360_000,
  run: async (context) => {
    const container = await startCockroachdbContainer()
    try {
      await runVitest(context, {
        files: ["test/postgres/contract.test.ts"],
        env: { MERIDIAN_TEST_COCKROACHDB_URL: container.url },
        deadlineMs: testsDeadlineMs
      })
    } finally {
      await container.stop()
    }
  }
}
