/** Goal: the stand-in for the watchdog fails a test exactly when a real one would reset the machine. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished, vi } from "vitest"
import { Watchdog } from "../../peers/postgres/machine/watchdog.ts"
import { until } from "../../support/until.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"

it("expires only if it is armed, and is not fed while its machine runs", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] })
  let isPaused = false
  const path = join(temporaryDirectory(), "watchdog")
  const watchdog = new Watchdog(path, () => isPaused)
  onTestFinished(() => {
    watchdog.close()
    vi.useRealTimers()
  })
  const send = async (commands: string, timeoutMs: number | undefined) => {
    writeFileSync(path, commands)
    await until("the watchdog has read the commands", () => watchdog.timeoutMs === timeoutMs)
  }
  await send("Ctimeout=15\n1", 15_000)
  vi.advanceTimersByTime(14_000)
  await send("1V", undefined)
  vi.advanceTimersByTime(60_000)
  await send("Ctimeout=15\n", 15_000)
  isPaused = true
  vi.advanceTimersByTime(60_000)
  isPaused = false
  vi.advanceTimersByTime(15_000)
  assert.throws(() => vi.advanceTimersByTime(1_000), "has expired")
})
