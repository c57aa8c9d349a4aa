/**
 * Goal: an agent's log says with what it started, and warns of what its machine gives it too little of. Method: the parts that
 * decide, on topologies and numbers of the test's; test/integration/operations/playground.slow.test.ts has whole
 * agents.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { defaultSettings } from "#core/config/settings.ts"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { changedSettings, warnOfFewFiles, warnOfLittleMemory } from "../../../bin/agent/lifecycle-log.ts"
import { programLimits } from "../../../bin/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"

const topologyOf = (url: string, settings: string) =>
  Result.getOrThrow(
    parseTopology(
      `
cluster: test
regions: [{ name: r1 }]
buckets: [{ name: b1, region: r1, url: "${url}" }]
metadata: { url: "memory:" }
settings: ${settings}
`,
      "/t/topology.yaml"
    )
  )

describe("the settings that an agent names when it starts", () => {
  it("are those that differ from the defaults of its buckets", () => {
    const written = '{ num.partitions: 12, max.connections: 10000, group.consumer.assignors: ["range"] }'
    assert.deepStrictEqual(changedSettings(topologyOf("memory:", written)), {
      "num.partitions": 12,
      "group.consumer.assignors": ["range"]
    })
    assert.deepStrictEqual(changedSettings(topologyOf("s3://b--use1-az4--x-s3", "{}")), {})
  })
})

describe("the warnings about memory", () => {
  const eventsOf = (heapBytes: number, settings = {}) => {
    const logs = new LogCollector()
    Effect.runSync(Effect.provide(warnOfLittleMemory(heapBytes, { ...defaultSettings, ...settings }), logs.layer))
    return logs.entries.map(({ event }) => event)
  }

  it("are not logged for the defaults", () => assert.isEmpty(eventsOf(512 * MiB)))

  it("report budgets that exceed the memory", () => {
    assert.deepStrictEqual(eventsOf(GiB, { cacheBytes: GiB }), ["agent.memory_low"])
    assert.deepStrictEqual(eventsOf(GiB, { memoryBytes: 512 * MiB }), ["agent.memory_low"])
  })

  it("name worker.threads as a fix if the threads exceed the memory", () => {
    const logs = new LogCollector()
    Effect.runSync(Effect.provide(warnOfLittleMemory(GiB, { ...defaultSettings, workerThreads: 64 }), logs.layer))
    assert.include(JSON.stringify(logs.entries), "lower worker.threads")
  })

  it("report a heap that is too small for the memory", () => {
    assert.deepStrictEqual(eventsOf(512 * MiB, { memoryBytes: 4 * GiB }), ["agent.heap_limit_low"])
  })
})

describe("file descriptors", () => {
  const toldOf = (openFiles: number) => {
    const logs = new LogCollector()
    return Effect.as(warnOfFewFiles(openFiles, { ...defaultSettings, connectionsMax: 500 }), logs.entries).pipe(
      Effect.provide(logs.layer)
    )
  }

  it.effect("that are too few are told with their number and the fix", () =>
    Effect.gen(function* () {
      const needed = 500 + programLimits.filesBesideClients
      assert.deepStrictEqual(yield* toldOf(needed), [])
      const { event, fields } = (yield* toldOf(needed - 1))[0]!
      assert.strictEqual(event, "agent.file_limit_low")
      assert.include(fields, { openFiles: needed - 1, needed })
      assert.include(fields["fix"], `allow ${needed} (ulimit -n`)
    })
  )
})
