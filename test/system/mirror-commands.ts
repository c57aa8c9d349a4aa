/** `meridian mirror` for system tests and benchmarks. Their mirror is called `old`. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { type MirrorStatus } from "#replication/mirror/mirror-status.ts"
import { run } from "../peers/child-process.ts"
import { until } from "../until.ts"
import { bundle, type Cluster } from "./harness.ts"

const deadlineMs = 120_000
/** Each status command is a new process, so polling without a pause would occupy a core. */
const statusPauseMs = 500

/** Settings by which a new cluster soon writes copies, also where its sequencer changes in the first seconds. */
export const SOON_READY = { "format.upgrade.delay.ms": "1000" }

type Copy = Pick<Cluster, "dir" | "bootstrapOfAll">

/** Answers with what it printed, and throws where it fails. */
export async function askMirror({ bootstrapOfAll }: Copy, ...args: ReadonlyArray<string>): Promise<string> {
  const { stdout } = await run(process.execPath, [bundle, "mirror", ...args, "--bootstrap-server", bootstrapOfAll], {
    deadlineMs
  })
  return stdout.toString()
}

/** Of all topics, unless the fields say otherwise. A new cluster takes some seconds until it writes copies. */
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
