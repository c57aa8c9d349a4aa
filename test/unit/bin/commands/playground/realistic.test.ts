/**
 * Goal: `--realistic` gives a playground the defaults of production for one start, and no other cluster can have its delays.
 * Method: the playground's directory is prepared as for a start, without agents.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import * as MemoryBucket from "#backends/object/memory.ts"
import { defaultSettingsOf } from "#core/config/settings.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { emulationOf } from "../../../../../bin/agent/emulation.ts"
import { findTopology, makeMissing } from "../../../../../bin/commands/playground/directory.ts"
import { topologyText } from "../../../../../bin/commands/playground/plan.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const FLAGS = { portBase: 9092, listeners: [], settings: [], metadata: undefined }

const prepare = Effect.fnUntraced(function* (
  dir: string,
  flags: { realistic?: boolean; emulatedDatabase?: "postgres" | "cockroachdb"; settings?: Array<string> } = {}
) {
  const found = yield* findTopology(dir, { ...FLAGS, ...flags })
  yield* makeMissing(found)
  return found.topology
})

const textIn = (dir: string): string => readFileSync(join(dir, "topology.yaml"), "utf8")

it.live("an existing playground has the defaults of production with the flag, and its own file again without it", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    yield* prepare(dir)
    for (let start = 0; start < 2; start++) {
      const { emulation, settings } = yield* prepare(dir, { realistic: true })
      assert.strictEqual(emulation, "realistic")
      assert.deepStrictEqual(settings, defaultSettingsOf("regional"))
    }
    assert.isUndefined((yield* prepare(dir)).emulation)
    assert.strictEqual(textIn(dir), topologyText())
  })
)

it.live("the emulated database stays until a start chooses another one, and needs --realistic", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    const starts = [undefined, "cockroachdb", undefined, "postgres", "cockroachdb"] as const
    const topologies = yield* Effect.forEach(starts, (emulatedDatabase) =>
      prepare(dir, { realistic: true, ...(emulatedDatabase && { emulatedDatabase }) })
    )
    assert.deepStrictEqual(
      topologies.map(({ emulation }) => emulation),
      ["realistic", "realistic-cockroachdb", "realistic-cockroachdb", "realistic", "realistic-cockroachdb"]
    )
    const refusal = yield* Effect.flip(prepare(dir, { emulatedDatabase: "cockroachdb" }))
    assert.include(refusal.message, "needs --realistic")
    yield* prepare(dir)
    assert.strictEqual(textIn(dir), topologyText())
  })
)

it.live("a setting that the user has chosen applies with and without the flag", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    const starts = [
      { realistic: true, settings: ["flush.interval.ms=0"] },
      { realistic: true, settings: ["num.partitions=3"] },
      { realistic: true, settings: ["flush.interval.ms=50"] },
      {},
      { realistic: true }
    ]
    const topologies = yield* Effect.forEach(starts, (flags) => prepare(dir, flags))
    assert.deepStrictEqual(
      topologies.map(({ settings }) => settings.flushIntervalMs),
      [0, 0, 50, 50, 50]
    )
  })
)

it.live("a topology that was copied from a realistic playground is refused with another name or a real bucket", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    yield* prepare(dir, { realistic: true })
    const renamed = textIn(dir).replace("cluster: playground", "cluster: orders")
    const inCloud = textIn(dir).replace(/file:buckets\/us-west-2[^"]*/, "s3://orders?region=us-west-2")
    for (const text of [renamed, inCloud]) {
      const parsed = parseTopology(text, "/etc/topology.yaml")
      assert.deepStrictEqual(Result.isFailure(parsed) && parsed.failure.problems.map(({ path }) => path), ["emulation"])
    }
  })
)

it.live("without the flag, an agent uses its adapters as they are", () =>
  Effect.gen(function* () {
    const topology = yield* prepare(temporaryDirectory())
    const store = MemoryBucket.make({ bucket: "far" })
    assert.strictEqual(emulationOf(topology, "us-east-1").bucket(store, topology.buckets[1]!), store)
  })
)
