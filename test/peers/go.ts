/** Builds the peers that are written in Go. */
import { createHash } from "node:crypto"
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { peerCache } from "./apache-kafka/installation.ts"
import { isInstalled, run } from "./child-process.ts"

const BUILD_DEADLINE_MS = 600_000
/** The version that each go.mod requires. */
const GO_MINOR_MIN = 27

/** Returns the reason why a recent enough Go is not available, or undefined if it is. */
export async function goMissing(): Promise<string | undefined> {
  if (!isInstalled("go", ["version"])) return `Go is missing: install Go 1.${GO_MINOR_MIN} or newer`
  const version = (await run("go", ["version"], { deadlineMs: 30_000 })).stdout.toString()
  const [, major, minor] = /go(\d+)\.(\d+)/.exec(version) ?? []
  if (Number(major) > 1 || Number(minor) >= GO_MINOR_MIN) return undefined
  return `Go ${major}.${minor} is too old: install Go 1.${GO_MINOR_MIN} or newer`
}

const builds = new Map<string, Promise<string>>()

/** Builds the Go module in a folder into the peer cache, unless it is cached. Returns the program's path. */
export const buildGoProgram = (name: string, folder: string): Promise<string> =>
  builds.get(name) ?? builds.set(name, build(name, folder)).get(name)!

/** The Go tool moves the finished program into place atomically, so a partial build is never run. */
async function build(name: string, folder: string): Promise<string> {
  const digest = createHash("sha256")
  for (const file of readdirSync(folder).filter((each) => !each.endsWith(".ts")))
    digest.update(readFileSync(join(folder, file)))
  const program = join(peerCache(), `${name}-${digest.digest("hex").slice(0, 12)}`)
  if (!existsSync(program)) {
    const options = { cwd: folder, deadlineMs: BUILD_DEADLINE_MS, env: { CGO_ENABLED: "0" } }
    await run("go", ["build", "-o", program, "."], options)
  }
  return program
}
