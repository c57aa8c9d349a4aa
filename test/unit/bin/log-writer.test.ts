/**
 * Goal: a reader that takes nothing costs lines, never the event loop or memory. Method: a real pipe (mkfifo's two ends)
 * that the test reads or leaves alone.
 */
import { spawn } from "node:child_process"
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it, vi } from "vitest"
import { makeLogWriter } from "../../../bin/agent/log-writer.ts"
import { programLimits } from "../../../bin/limits.ts"
import { useManualTimers } from "../../support/manual-timers.ts"
import { temporaryDirectory } from "./temporary-directory.ts"

describe("log writer", () => {
  it("writes lines in order, all of them by the time it is drained", async () => {
    const file = join(temporaryDirectory(), "log")
    writeFileSync(file, "")
    const fd = openSync(file, "a")
    const writer = makeLogWriter(fd)
    const lines = Array.from({ length: 1_000 }, (_, index) => `line ${index}`)
    for (const line of lines) writer.write(line)
    await writer.drained()
    closeSync(fd)
    assert.strictEqual(readFileSync(file, "utf8"), `${lines.join("\n")}\n`)
    assert.strictEqual(writer.droppedCount(), 0)
  })

  it("limits the bytes of waiting lines, not only their number", async () => {
    const fd = openSync("/dev/null", "a")
    const writer = makeLogWriter(fd)
    const line = "x".repeat(programLimits.logBytesQueued / 4)
    // The first line is written at once, and the next four wait for it.
    for (let count = 0; count < 7; count++) writer.write(line)
    assert.strictEqual(writer.droppedCount(), 2)
    await writer.drained()
    closeSync(fd)
  })

  it("drops and counts what nobody takes, and drained() still ends", async () => {
    // A child that never reads: its pipe fills up.
    const child = spawn(process.execPath, ["-e", "setInterval(() => {}, 1000)"], {
      stdio: ["pipe", "ignore", "ignore"]
    })
    try {
      const { fd } = (child.stdin as unknown as { _handle: { fd: number } })._handle
      const writer = makeLogWriter(fd)
      const line = "x".repeat(200)
      for (let count = 0; count < programLimits.logLinesQueued * 3; count++) writer.write(line)
      useManualTimers()
      const drained = writer.drained()
      vi.advanceTimersByTime(programLimits.logEndMs)
      await drained
      assert.isAtLeast(writer.droppedCount(), programLimits.logLinesQueued)
    } finally {
      child.kill("SIGKILL")
    }
  })
})
