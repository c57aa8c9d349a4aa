/** `npm run bench -- --quick` runs to its end and prints its figures: the benchmarks cannot rot unseen. */
import { strict as assert } from "node:assert"
import { fileURLToPath } from "node:url"
import { run } from "../peers/child-process.ts"
import { type Need } from "./requirements.ts"
import { type SystemTest } from "./system-test.ts"

const program = fileURLToPath(new URL("../bench/run.ts", import.meta.url))
const deadlineMs = 900_000

const quickly = (name: string, needs: readonly Need[], wanted: readonly string[]): SystemTest => ({
  name,
  needs: ["meridian", ...needs],
  deadlineMs,
  run: async ({ say }) => {
    const { stdout, durationMs } = await run(process.execPath, [program, "--quick", ...wanted], {
      deadlineMs: deadlineMs - 10_000
    })
    const last = stdout.toString().trimEnd().split("\n").at(-1) ?? ""
    const figures = JSON.parse(last) as Record<string, unknown>
    for (const each of wanted.length > 0 ? wanted : ["produce-consume", "partitions", "commit", "reads", "buckets"]) {
      assert(each in figures, `no figures of ${each} in ${last}`)
    }
    say(`quick mode took ${Math.round(durationMs / 1000)} s: ${last.slice(0, 2_000)}`)
  }
})

export const benchmarkSmoke = quickly("benchmark: quick mode", ["kafka"], [])

/** For `.ci/run`, which has a minute for it. */
export const someBenchmarks = quickly("benchmark: some in quick mode", [], ["start", "latency", "takeover"])

/** Benchmarks and tests under load rely on the load generator to notice lost, duplicated and corrupted records. */
export const loadVerification: SystemTest = {
  name: "benchmark: the load generator detects damaged records",
  needs: ["franz-go"],
  deadlineMs,
  run: async () => {
    const cwd = fileURLToPath(new URL("../peers/load", import.meta.url))
    await run("go", ["test", "."], { cwd, deadlineMs: deadlineMs - 10_000, env: { CGO_ENABLED: "0" } })
  }
}
