/**
 * Agents report a full disk in /ready, and are ready again when it has space. For SQLite and directories, they need no
 * traffic. PostgreSQL reuses its pages for the writes of an idle cluster, so it returns an error only when producers
 * make a table grow.
 */
import { strict as assert } from "node:assert"
import { execFileSync } from "node:child_process"
import { chmodSync, closeSync, mkdtempSync, openSync, rmSync, rmdirSync, writeSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { type Agent, allReady } from "../cluster-agent.ts"
import { startPlayground } from "../harness.ts"
import { decide, flowing, startStreams } from "../workload/numbered-streams.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const toldDeadlineMs = 90_000

export const fullDisk: SystemTest = {
  name: "disk-full: agents say that the disk of database and buckets is full",
  needs: ["small-disk", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const disk = mountSmallDisk(context, 60)
    const cluster = await startPlayground(join(disk, "playground"), { logFile: join(context.dir, "playground.log") })
    context.onEnd(cluster.stop)
    const { agents } = cluster
    await allReady(agents)
    const free = fill(disk)
    for (const agent of agents) {
      await says(agent, /disk full: free up space on the disk of the metadata database/)
      await says(agent, /bucket us-west-2 does not accept writes: .*disk full: free up space/)
    }
    free()
    await allReady(agents)
  }
}

export const fullServer: SystemTest = {
  name: "disk-full: agents say that the disk of their PostgreSQL is full",
  needs: ["small-disk", "postgresql", "confluent-kafka", "kcat", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const disk = mountSmallDisk(context, 130)
    const settings = { min_wal_size: "32MB", max_wal_size: "32MB" }
    const server = await startPostgres({ logFile: join(context.dir, "postgres.log"), settings, parent: disk })
    context.onEnd(server.stop)
    const cluster = await context.startCluster({ metadata: server.url() })
    const { agents } = cluster
    await allReady(agents)
    const load = { plans: [{ kind: "confluent-kafka" }], recordsPerSecond: 100, enough: 100 } as const
    const streams = await startStreams(context, cluster, load)
    const free = fill(disk)
    for (const agent of agents)
      await says(agent, /disk full: the database server 127\.0\.0\.1:\d+ is out of disk space/)
    free()
    await allReady(agents)
    await flowing(streams, load.enough)
    await decide(context, cluster, streams, [0])
  }
}

async function says(agent: Agent, expected: RegExp): Promise<void> {
  await until(`${agent.name} says ${expected}`, toldDeadlineMs, async () => {
    const { status, text } = await agent.http("/ready")
    return status === 503 && expected.test(text)
  })
}

/** Mounts a tmpfs outside the test's directory, which a server that runs as another user cannot enter. */
function mountSmallDisk({ onEnd }: Context, mib: number): string {
  const disk = mkdtempSync(join(tmpdir(), "meridian-disk-"))
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${mib}m`, "tmpfs", disk])
  chmodSync(disk, 0o777)
  onEnd(async () => {
    execFileSync("umount", ["--lazy", disk])
    rmdirSync(disk)
  })
  return disk
}

/** Fills the disk completely. Returns a function that frees the space again. */
function fill(disk: string): () => void {
  const file = join(disk, "fill")
  const fd = openSync(file, "w")
  assert.throws(
    () => {
      for (;;) writeSync(fd, Buffer.alloc(4_096))
    },
    { code: "ENOSPC" }
  )
  closeSync(fd)
  return () => rmSync(file)
}
