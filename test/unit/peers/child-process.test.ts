/**
 * Goal: nothing that a test started lives on, whoever started it. Method: a runner in a process of its own, which starts another one
 * through the same module, which starts a program; each says its pid.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterEach, assert, beforeEach, describe, it } from "vitest"
import { run, start } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"

const module = new URL("../../peers/child-process.ts", import.meta.url).href
const flags = ["--disable-warning=ExperimentalWarning", "--input-type=module", "-e"]

describe("children", () => {
  let dir = ""
  const started: Array<number> = []
  beforeEach(() => void (dir = mkdtempSync(join(tmpdir(), "meridian-children-"))))
  afterEach(() => {
    for (const pid of started.splice(0)) if (isThere(pid)) process.kill(pid, "SIGKILL")
    rmSync(dir, { recursive: true })
  })

  const isThere = (pid: number): boolean => {
    try {
      process.kill(pid, 0)
      // Of a process that has ended and that nobody waits for, Linux keeps the number, and no command line.
      return process.platform !== "linux" || readFileSync(`/proc/${pid}/cmdline`, "utf8") !== ""
    } catch {
      return false
    }
  }

  it("of children end with the process that began it all, though each has a group of its own", async () => {
    const log = (name: string) => JSON.stringify(join(dir, name))
    const starting = (command: string, args: string, name: string) =>
      `import { start } from ${JSON.stringify(module)}; const it = start(${command}, ${args}, { logFile: ${log(name)} });`
    // Not for ever: should the test fail in the middle, nobody may know of them.
    const staying = "console.log(it.pid); setTimeout(() => {}, 300_000)"
    const inner = `${starting('"sleep"', '["300"]', "sleep.log")} ${staying}`
    const args = JSON.stringify([...flags, inner])
    const outer = `${starting("process.execPath", args, "inner.log")} ${staying}`
    const first = spawn(process.execPath, [...flags, outer], { stdio: ["ignore", "pipe", "inherit"] })
    started.push(first.pid!)
    const [line] = (await once(first.stdout, "data")) as [Buffer]
    started.push(Number(line.toString()))
    const readInnerLog = () => readFileSync(join(dir, "inner.log"), { encoding: "utf8", flag: "a+" }).trim()
    started.push(Number(await until("the inner process prints a pid", () => readInnerLog() || undefined)))
    assert.deepStrictEqual(started.map(isThere), [true, true, true])
    first.kill("SIGTERM")
    // In whatever order: each gives those that it started some time.
    await until("all processes have exited", () => !started.some(isThere))
  })

  it("of children end with a program that did not end in time", async () => {
    const sleeping = `const it = start("sleep", ["300"], { logFile: ${JSON.stringify(join(dir, "sleep.log"))} })`
    const program = `import { start } from ${JSON.stringify(module)}; ${sleeping}; console.log("pid", it.pid)`
    // However busy the machine is: until the program has started another before its time was over.
    for (let deadlineMs = 500; started.length === 0; deadlineMs *= 2) {
      const ended = await run(process.execPath, [...flags, program], { deadlineMs }).then(() => "in time", String)
      assert.match(ended, /still running after/)
      const pid = /^pid (\d+)$/m.exec(ended)?.[1]
      if (pid !== undefined) started.push(Number(pid))
    }
    await until("all processes have exited", () => !started.some(isThere))
  })

  it.runIf(process.platform === "linux")("are heard to the end before they count as ended", async () => {
    const blockUntilEnded = (pid: number): void => {
      while (isThere(pid)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
    }
    let heard = ""
    const logFile = join(dir, "last.log")
    const last = start("sh", ["-c", "read -r _; echo END"], {
      logFile,
      stdin: "pipe",
      onStdout: (text) => (heard += text)
    })
    // It ends after the poll that brings the signal of another's end, and is reaped with that one.
    const onStdout = (): void => {
      last.child.stdin!.write("\n")
      blockUntilEnded(last.pid)
    }
    blockUntilEnded(start("echo", [], { logFile: join(dir, "first.log"), onStdout }).pid)
    await last.exited
    assert.deepStrictEqual([heard, readFileSync(logFile, "utf8")], ["END\n", "END\n"])
  })
})
