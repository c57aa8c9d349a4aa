/** Tests how an agent determines its memory, and derives its budgets from it. */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import {
  budgetsOf,
  indexPageCacheBytesOf,
  logStateBytesOf,
  memoryOfProcess,
  peakBytesOf
} from "#core/config/memory-budgets.ts"
import { layeredSettings } from "#core/config/setting-sources.ts"
import { defaultSettings, parseSettings, SETTINGS } from "#core/config/settings.ts"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { threadsOfCores } from "#core/config/thread-settings.ts"
import { sharedSettings } from "#reports/status/overview/topology-problems.ts"

const SIZES = [0.25, 1, 1.1, 1.5, 2, 3, 4, 8, 16, 64, 4_096].map((gib) => Math.floor(gib * GiB))

const settingsOf = (memoryBytes: number, others = {}) =>
  parseSettings({ "memory.bytes": memoryBytes, ...others }).settings

const settingsWithCores = (cores: number, written: Record<string, number>) => {
  const overrides = [{ name: "worker.threads", value: threadsOfCores(cores), source: "detected" }]
  return layeredSettings({ written, overrides }, "local", []).settings
}

it.each([
  [1, 64, undefined, 0],
  [2, 1, undefined, 2],
  [8, 1, undefined, 2],
  [8, 4, undefined, 5],
  [8, 16, undefined, 8],
  [64, 64, undefined, 16],
  [2, 1, 9, 9]
])("with %i cores, %i GiB and worker.threads=%s, an agent has %i threads", (cores, gib, threads, expected) => {
  const written = { "memory.bytes": gib * GiB, ...(threads === undefined ? {} : { "worker.threads": threads }) }
  assert.strictEqual(settingsWithCores(cores, written).workerThreads, expected)
})

describe("the memory of a process", () => {
  it.each([
    ["a cgroup limit is used in full", 6 * GiB, 64 * GiB, 6 * GiB],
    ["a cgroup without a limit gets 2 GiB of a large machine", 2 ** 64, 64 * GiB, 2 * GiB],
    ["a process without a cgroup gets a quarter of the machine", 0, 6 * GiB, 1.5 * GiB],
    ["a limit above the machine's memory is ignored", 8 * GiB, 2 * GiB, GiB],
    ["a small machine is not overstated", 0, 512 * MiB, 512 * MiB],
    ["a tiny soft limit still gives a valid setting", 6 * MiB, 4 * GiB, 256 * MiB]
  ])("%s", (_, limitBytes, machineBytes, expected) => {
    assert.strictEqual(memoryOfProcess(limitBytes, machineBytes), expected)
  })

  it("the topology overrides the detected memory", () => {
    const overrides = [{ name: "memory.bytes", value: 8 * GiB, source: "detected" }]
    const memoryWith = (written) => layeredSettings({ written, overrides }, "local", []).settings.memoryBytes
    assert.deepStrictEqual([memoryWith({}), memoryWith({ "memory.bytes": GiB })], [8 * GiB, GiB])
  })

  it("the detected memory does not decide whether a topology is valid", () => {
    const overrides = [{ name: "memory.bytes", value: 8 * GiB, source: "detected" }]
    const pathsWith = (others) => {
      const problems = []
      layeredSettings({ written: { "segment.bytes": 32 * MiB, ...others }, overrides }, "local", problems)
      return problems.map(({ path }) => path)
    }
    assert.deepStrictEqual(pathsWith({}), ['settings["request.bytes.in.flight"]'])
    assert.deepStrictEqual(pathsWith({ "memory.bytes": 2 * GiB }), [])
  })

  it("the error for an invalid memory.bytes states no default, because the default is detected", () => {
    const [{ message }] = parseSettings({ "memory.bytes": "2GiB" }).problems
    assert.match(message, /^"2GiB" is not a whole number: write .* \(bytes\)$/)
  })
})

describe("the budgets", () => {
  it("are the documented defaults at 1 GiB and below", () => {
    for (const memoryBytes of [256 * MiB, GiB]) assert.include(defaultSettings, budgetsOf(memoryBytes))
  })

  it("never shrink as the memory grows, and stay within the range of their settings", () => {
    for (const field of Object.keys(budgetsOf(GiB))) {
      const values = SIZES.map((memoryBytes) => settingsOf(memoryBytes)[field])
      assert.deepStrictEqual(
        values,
        values.toSorted((a, b) => a - b),
        field
      )
      assert.isAbove(values.at(-1), values[0], field)
      assert.isAtMost(values.at(-1), SETTINGS[field].max, field)
    }
  })

  it("fit into the memory together with the log state", () => {
    for (const memoryBytes of SIZES.filter((size) => size >= GiB)) {
      // The fixed memory includes the page cache of the smallest agent.
      const morePages = indexPageCacheBytesOf(memoryBytes) - indexPageCacheBytesOf(GiB)
      assert.isAtMost(
        peakBytesOf(settingsWithCores(64, { "memory.bytes": memoryBytes })) + logStateBytesOf(memoryBytes) + morePages,
        memoryBytes
      )
    }
  })

  it("let an agent of 4 GiB produce 200 MB/s with a latency of 0.7 s", () => {
    const { requestBytesInFlight, segmentsInFlight, segmentBytes } = settingsOf(4 * GiB)
    assert.isAtLeast(Math.min(0.75 * requestBytesInFlight, segmentsInFlight * segmentBytes), 200e6 * 0.7)
  })

  it("give rewrites an eighth of the memory from 2 GiB, and at most 1 GiB", () => {
    const mib = [1, 2, 4, 64].map((gib) => settingsOf(gib * GiB).rewriteMemoryBytes / MiB)
    assert.deepStrictEqual(mib, [64, 256, 512, 1_024])
  })

  it("do not use the memory that an explicit budget has taken", () => {
    const settings = settingsOf(5 * GiB, { "cache.bytes": 4 * GiB + 32 * MiB })
    assert.include(settings, { ...budgetsOf(GiB), cacheBytes: 4 * GiB + 32 * MiB })
  })

  it("are those of the table in docs/sizing.md", () => {
    const page = readFileSync(new URL("../../../docs/sizing.md", import.meta.url), "utf8")
    for (const field of Object.keys(budgetsOf(GiB))) {
      const { name, unit } = SETTINGS[field]
      const values = [1, 2, 4, 8].map((gib) => budgetsOf(gib * GiB)[field])
      const cells = values.map((value) => (unit === "bytes" ? `${(value / MiB).toLocaleString("en-US")} MiB` : value))
      assert.include(page, `| \`${name}\` | ${cells.join(" | ")} |`)
    }
  })

  it("may differ between agents without a settings mismatch", () => {
    assert.deepStrictEqual(sharedSettings(settingsOf(8 * GiB)), sharedSettings(settingsOf(GiB)))
  })
})
