/**
 * Goal: a command whose output does not arrive says why and does not exit with 0, unless the reader has left.
 * Method: the built program against a cluster in this process. A limit on the size of files stands for a full disk.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { Effect, Exit, Scope } from "effect"
import { afterAll, afterEach, assert, beforeAll, it } from "vitest"
import { startCluster } from "../../integration/cluster.ts"
import { bundle } from "./meridian-process.ts"
import { temporaryDirectory } from "./temporary-directory.ts"

const scope = Scope.makeUnsafe()
const dir = temporaryDirectory(afterAll)
const env = { ...process.env, NODE: process.execPath, PROGRAM: bundle, MERIDIAN_BOOTSTRAP_SERVER: "" }

/** The process groups of the shells that are running. */
const groups = new Set<number>()
afterEach(() => groups.forEach((pid) => process.kill(-pid, "SIGKILL")))

/** After `fill N`, a file takes N KiB. */
const shell = async (line: string) => {
  const script = `set -o pipefail; meridian() { "$NODE" "$PROGRAM" "$@"; }; fill() { ulimit -f $1; }; ${line}`
  const child = spawn("bash", ["-c", script], { env, cwd: dir, detached: true, stdio: ["ignore", "pipe", "pipe"] })
  groups.add(child.pid!)
  const exit = once(child, "exit").finally(() => groups.delete(child.pid!))
  const [[code], stdout, stderr] = await Promise.all([exit, text(child.stdout), text(child.stderr)])
  return { code, stdout, stderr }
}

beforeAll(async () => {
  const { agents } = await Effect.runPromise(Scope.provide(startCluster({}), scope))
  env.MERIDIAN_BOOTSTRAP_SERVER = `127.0.0.1:${agents[0]!.port}`
  assert.include(await shell("meridian topic create t && seq 3000 | meridian topic produce t"), { code: 0 })
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

const FAILURE = "meridian: cannot write to standard output: the file is too large"

it.each(["topic consume t --json", "topic consume t --follow", "--help", "--completions bash"])(
  "a short write fails `meridian %s`",
  async (args) => assert.include(await shell(`fill 1; meridian ${args} > out`), { code: 1, stderr: `${FAILURE}\n` })
)

it("a change whose result is lost says that it may have been made", async () => {
  const stderr = `${FAILURE}. The command may have taken effect\n`
  assert.include(await shell("fill 0; meridian topic create u --json > out"), { code: 1, stderr })
})

it("a closed pipe ends a stream normally", async () => {
  for (const flags of ["", "--follow"])
    assert.include(await shell(`meridian topic consume t --json ${flags} | head -c 1`), { code: 0, stderr: "" })
})

it("a closed pipe does not turn a failure into a success", async () => {
  assert.include(await shell("meridian topic consume missing 2>&1 | true"), { code: 2 })
})

it("lost notes do not truncate the result, and fail the command unless their reader has left", async () => {
  await shell(`meridian topic create v && echo '{"value":null}' | meridian topic produce v --format json &&
    echo last | meridian topic produce v`)
  assert.include(await shell("meridian topic consume v 2>&1 > out | true"), { code: 0 })
  assert.strictEqual(readFileSync(join(dir, "out"), "utf8"), "\nlast\n")
  assert.include(await shell("fill 0; meridian topic consume v 2> notes"), { code: 1, stdout: "\nlast\n" })
})

it("init leaves no partial secret on a full disk, so that the next run succeeds", async () => {
  const init = "meridian init --target compose-local --image meridian"
  // Only .gitignore remains, so that a secret is the first file to write.
  const failed = await shell(`${init} && rm -r deployment/* && fill 0 && ${init}`)
  assert.include(failed, { code: 2, stderr: "meridian: --dir deployment: the file is too large\n" })
  assert.isEmpty(readdirSync(join(dir, "deployment/secrets")))
  assert.include(await shell(init), { code: 0 })
})
