/**
 * Goal: if the database and the sequencer's region are lost together, the archive gets everything that the other
 * regions have acknowledged. Method: a simulated cluster, whose clients write until the moment of the loss.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { buildProduceRequest } from "#core/client/produce-request.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { openArchive } from "#replication/archive/open-archive.ts"
import { openView } from "#replication/archive/view.ts"
import { openOfflineAccess } from "#replication/recovery/succession.ts"
import { changeLimits } from "../../support/limits.ts"
import { onTestFinished } from "vitest"
import { REGIONS } from "../cluster/regions.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { runOffline } from "../workload/recoverer.ts"
import { ScriptedCluster, TOPIC } from "./scripted-cluster.ts"

const readArchivedSeq = (script: ScriptedCluster): number =>
  Number(
    runOffline(script, { name: "check" }, (cluster) =>
      Effect.gen(function* () {
        const archive = yield* openArchive(yield* openOfflineAccess(cluster))
        return String((yield* openView(archive!, { scratch: yield* MemoryMetadata.make })).state.seq)
      }).pipe(Effect.scoped, Effect.orDie)
    )
  )

it.each([
  ["refuse", "keep running"],
  ["hang", "keep running"],
  ["hang", "stop at once"]
] as const)("the archive gets all applied rows (the database fails by %s, the agents %s)", (manner, then) => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const { cluster } = script
  const client = script.client(REGIONS[2])
  const records = buildBatch({ records: [{ key: null, value: Buffer.from("value"), timestampMs: EPOCH_MS }] })
  const request = buildProduceRequest([{ topic: TOPIC, partition: 0, records }], 5_000, null)
  const write = () => script.complete(client.process, client.ask(Produce, 12, request))
  const sequencer = cluster.agents.find(({ running }) => running!.sequencer.isActing())!
  const survivors = cluster.agents.filter((agent) => agent !== sequencer)
  do write()
  while (sequencer.running!.archive.progress.lagMs < 500)
  const seq = Math.max(...survivors.map(({ running }) => running!.log.state.seq))
  assert.isBelow(sequencer.running!.archive.progress.archivedSeq, seq)
  cluster.loseRegion(sequencer.region, manner)
  script.faults.begin({ kind: "database-away", manner })
  if (then === "stop at once") for (const agent of survivors) agent.stop()
  script.run(5_000)
  for (const agent of survivors) agent.kill("reset")
  assert.isAtLeast(readArchivedSeq(script), seq)
})

it("an agent acknowledges an offset commit only once it has the row", () => {
  // The rows for other regions then wait for the next update.
  onTestFinished(changeLimits({ remoteUpdatesPerSecond: 1 }))
  const script = new ScriptedCluster(1, [1, 1, 1])
  const client = script.client(REGIONS[2])
  const [sequencer, , remote] = script.cluster.agents.map(({ running }) => running!)
  assert.isTrue(sequencer!.sequencer.isActing())
  for (let committedOffset = 1; committedOffset <= 30; committedOffset++) {
    const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: "" }] }]
    const request = { groupId: "readers", memberId: "", generationIdOrMemberEpoch: -1, topics }
    const { seq } = sequencer!.log.state
    const { answer } = script.complete(client.process, client.ask(OffsetCommit, 9, request))
    assert.strictEqual(answer.topics[0]!.partitions[0]!.errorCode, 0)
    assert.isAbove(remote!.log.state.seq, seq)
  }
})
