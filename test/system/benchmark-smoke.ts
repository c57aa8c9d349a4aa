/** Checks that `npm run bench -- --quick` finishes and prints its figures, so that a broken benchmark is noticed. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { run, start, stop } from "../peers/child-process.ts"
import { type SystemTest } from "./system-test.ts"

const program = fileURLToPath(new URL("../bench/run.ts", import.meta.url))
const deadlineMs = 900_000
/** All benchmarks together take about half an hour on two cores. */
const allDeadlineMs = 3_600_000

export const benchmarkSmoke: SystemTest = {
  name: "benchmark: quick mode",
  needs: ["meridian", "kafka"],
  deadlineMs: allDeadlineMs,
  run: async ({ dir, say, onEnd }) => {
    const running = start(process.execPath, [program, "--quick"], { logFile: join(dir, "benchmarks.log") })
    onEnd(() => stop(running))
    let last = ""
    for await (const line of createInterface({ input: running.child.stdout! })) {
      if (PROGRESS.test(line)) say(line)
      last = line
    }
    assert.equal(await running.exited, 0, "the exit code of the benchmarks")
    const figures = JSON.parse(last) as Record<string, unknown>
    for (const each of ["produce-consume", "partitions", "latency", "takeover"]) {
      assert(each in figures, `no figures of ${each} in ${last}`)
    }
  }
}

/** Matches a benchmark's name, its duration, or the reason why it has no result. */
const PROGRESS = /^([a-z-]+| {2}\(\d+ s\)| {2}(FAILED|left out).*)$/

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
