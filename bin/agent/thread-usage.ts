/**
 * Measures the main thread. A busy event loop either runs or waits for a CPU, and the two need different fixes: less work,
 * or a machine with more CPU.
 */

/** Totals since the process started. */
export interface ThreadTimes {
  readonly busyMs: number
  readonly idleMs: number
  readonly cpuMs: number
}

/** A thread that is never idle counts as fully starved if it waits for a CPU for this part of the time. */
const STARVED_SHARE = 0.25

const readThreadTimes = (): ThreadTimes => {
  const { active, idle } = performance.eventLoopUtilization()
  const { user, system } = process.threadCpuUsage()
  return { busyMs: active, idleMs: idle, cpuMs: (user + system) / 1_000 }
}

/** Returns a function that reports the usage since its last call. If the thread is never idle, one of the two is at least 0.8. */
export const makeThreadUsage = (kind: "running" | "starved", read = readThreadTimes): (() => number) => {
  let last = read()
  return () => {
    const before = last
    last = read()
    const shareOf = (field: keyof ThreadTimes): number =>
      (last[field] - before[field]) / (last.busyMs + last.idleMs - before.busyMs - before.idleMs)
    const busy = shareOf("busyMs")
    const running = Math.min(busy, shareOf("cpuMs"))
    return kind === "running" ? running : Math.min(busy, (busy - running) / STARVED_SHARE)
  }
}
