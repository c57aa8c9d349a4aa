/**
 * Stands in for the kernel's watchdog. Patroni's driver `testing` writes its commands to a named pipe: `Ctimeout=N` arms
 * the watchdog, `1` feeds it, and `V` disarms it. Where a real machine would be reset, the test fails.
 */
import { execFileSync } from "node:child_process"
import { openSync, rmSync } from "node:fs"
import { Socket } from "node:net"

const TICK_MS = 250

export class Watchdog {
  /** The timeout, while the watchdog is armed. */
  timeoutMs: number | undefined
  readonly #pipe: Socket
  readonly #timer: NodeJS.Timeout
  #unfedMs = 0

  /** Creates the pipe. No time passes while `isPaused` returns true. */
  constructor(path: string, isPaused = (): boolean => false) {
    rmSync(path, { force: true })
    execFileSync("mkfifo", [path])
    // With a writer of its own, the pipe stays open when Patroni closes it.
    this.#pipe = new Socket({ fd: openSync(path, "r+"), writable: false }).unref()
    this.#pipe.on("data", (commands) => {
      for (const [command, seconds] of commands.toString().matchAll(/Ctimeout=(\d+)\n|V/g))
        this.timeoutMs = command === "V" ? undefined : Number(seconds) * 1_000
      this.#unfedMs = 0
    })
    // Only ticks count, because a stalled test cannot read the pipe.
    this.#timer = setInterval(() => {
      if (this.timeoutMs === undefined || isPaused()) return
      this.#unfedMs += TICK_MS
      if (this.#unfedMs > this.timeoutMs) throw new Error(`the watchdog ${path} has expired, which resets its machine`)
    }, TICK_MS).unref()
  }

  close(): void {
    clearInterval(this.#timer)
    this.#pipe.destroy()
  }
}
