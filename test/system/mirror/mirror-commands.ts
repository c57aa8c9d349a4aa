/** Runs `meridian mirror` for system tests and benchmarks. Their mirror is called `old`. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { type MirrorStatus } from "#replication/mirror/status/mirror-status.ts"
import { run } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { bundle, type Cluster } from "../harness.ts"

const deadlineMs = 120_000
/** Each status command is a new process, so polling without a pause would occupy a core. */
const statusPauseMs = 500

/** With these settings, a new cluster soon accepts mirrors, even if its sequencer changes in the first seconds. */
export const SOON_READY = { "format.upgrade.delay.ms": "1000" }

type Copy = Pick<Cluster, "dir" | "bootstrapOfAll">

/** Runs `meridian mirror` and returns its output. Throws if the command fails. */
export async function askMirror({ bootstrapOfAll }: Copy, ...args: ReadonlyArray<string>): Promise<string> {
  const { stdout } = await run(process.execPath, [bundle, "mirror", ...args, "--bootstrap-server", bootstrapOfAll], {
    deadlineMs
  })
  return stdout.toString()
}

/**
 * Applies a mirror of all topics, unless `fields` overrides that. It retries, because a new cluster accepts mirrors
 * only after a few seconds.
 */
export async function applyMirror(
  copy: Copy,
  bootstrap: string,
  fields: object = {},
  ...flags: ReadonlyArray<string>
): Promise<string> {
  const file = join(copy.dir, "mirror.json")
  writeFileSync(file, JSON.stringify({ name: "old", source: { bootstrap }, topics: { include: ["*"] }, ...fields }))
  let printed = ""
  await until("the mirror is applied", deadlineMs, async () => {
    printed = await askMirror(copy, "apply", file, ...flags).catch((error: unknown) => {
      if (/does not support mirrors yet|needs format level/.test(String(error))) return ""
      throw error
    })
    return printed !== ""
  })
  return printed
}

export async function untilStatus(copy: Copy, what: string, isSo: (status: MirrorStatus) => boolean): Promise<void> {
  let json = ""
  await until(what, deadlineMs, async () => {
    json = await askMirror(copy, "status", "old", "--json")
    if (isSo(JSON.parse(json) as MirrorStatus)) return true
    await pause(statusPauseMs)
    return false
  }).catch((cause: unknown) => {
    throw new Error(`${String(cause)}\n${json.slice(0, 4_000)}`, { cause })
  })
}
