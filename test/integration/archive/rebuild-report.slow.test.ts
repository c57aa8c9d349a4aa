/**
 * Goal: the report of a rebuild of real agents states its verdict, and never speaks of a backup.
 * Method: one agent on a stepped clock stops with or without a complete archive. An empty database is then rebuilt.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as entropy from "#backends/entropy.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { recoverFromArchive } from "../../../bin/commands/metadata/from-archive.ts"
import { surroundingsOf } from "../../support/agent-parts.ts"
import { REGIONS } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { produce } from "../requests.ts"
import { CUSTODY, QUORUM, settings, startFirstAgent } from "./archived-cluster.ts"

/** Returns the lines of a dry run and of a real run. */
const rebuildAfterStop = Effect.fnUntraced(function* (archive: "complete" | "failing") {
  const { faults, stores: buckets, first } = yield* startFirstAgent
  if (archive === "failing") faults.add({ keyPrefix: ARCHIVE_PREFIX, fault: { kind: "storage-full" } })
  const client = yield* connected(first.agent.port)
  yield* Effect.promise(async () => {
    await client.createTopic("orders", { configs: { "meridian.inline": "false" } })
    await produce(client, "orders", { records: [{ key: null, value: Buffer.from("x") }], timestampMs: Date.now() })
  })
  yield* first.stop
  faults.clear()
  const regions = REGIONS.map((name) => ({ name, zones: [] }))
  const bucketSets = new Map([[QUORUM.name, QUORUM]])
  const cluster = {
    declared: surroundingsOf({ cluster: "test", regions, bucketSets, settings }, buckets).file.topology,
    region: REGIONS[0],
    buckets,
    entropy: yield* Effect.provide(Entropy, entropy.layer),
    custody: CUSTODY,
    freeDelayMs: settings.freeDelayMs,
    claimWaitMs: 0,
    existing: undefined,
    create: makeMemoryMetadata
  }
  return yield* Effect.forEach([false, true], (accept) => {
    let text = ""
    const flags = { command: "rebuild", config: undefined, accept, acceptGaps: archive === "failing" } as const
    const rebuild = recoverFromArchive(cluster, flags, (more) => Effect.sync(() => void (text += more)))
    return Effect.map(rebuild, () => text.trimEnd().split("\n"))
  })
})

const NEXT_STEP = "nothing was changed: `meridian metadata rebuild --accept` rebuilds the database"

it.effect("a rebuild after a clean stop reports only that nothing is lost", () =>
  Effect.gen(function* () {
    const [dryRun, run] = yield* rebuildAfterStop("complete")
    const complete = "complete: the archive has every acknowledged commit, because the agents have stopped cleanly"
    assert.deepStrictEqual(dryRun!.slice(1), [complete, NEXT_STEP])
    assert.deepStrictEqual(run!.slice(-2), [complete, "agents can start now"])
  })
)

it.effect("a rebuild from an incomplete archive reports what came after its end", () =>
  Effect.gen(function* () {
    const [dryRun, run] = yield* rebuildAfterStop("failing")
    assert.strictEqual(dryRun!.at(-1), NEXT_STEP.replace("--accept", "--accept --accept-gaps"))
    assert.strictEqual(run!.at(-1), "agents can start now")
    for (const text of [dryRun!.join("\n"), run!.join("\n")]) {
      assert.match(
        text,
        /^incomplete after [^]*^can be missing: [^]*^restored: 1 record[^]*^created: topic recovered-/m
      )
      assert.notMatch(text, /backup|^complete/m)
    }
  })
)
