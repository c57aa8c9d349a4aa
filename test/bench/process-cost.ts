/** Reads the resource usage of processes from /proc. */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"

const ticksPerSecond = 100

/** Returns the fields of /proc/PID/stat that follow the command's name. */
function readStat(pid: number): string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8")
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")
}

export function cpuSeconds(pid: number): number {
  const fields = readStat(pid)
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond
}

export const childrenOf = (pid: number): number[] =>
  (readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? []).map(Number)

/** Returns the CPU time of a process and of its children, including those that have exited. */
export function familyCpuSeconds(pid: number): number {
  const running = childrenOf(pid).map((child) => {
    try {
      return cpuSeconds(child)
    } catch {
      // The child has just exited, so its time is in its parent's fields.
      return 0
    }
  })
  return sum(running) + sum(readStat(pid).slice(11, 15).map(Number)) / ticksPerSecond
}

/** Returns the CPU time of this process's children that have exited. */
export function childrenCpuSeconds(): number {
  const fields = readStat(process.pid)
  return (Number(fields[13]) + Number(fields[14])) / ticksPerSecond
}

export const residentMiB = (pid: number): number => statusMiB(pid, "VmRSS")
export const peakResidentMiB = (pid: number): number => statusMiB(pid, "VmHWM")

function statusMiB(pid: number, field: string): number {
  const [, kibibytes] =
    new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? []
  return Number(kibibytes) / 1_024
}

/** Returns how long the process's main thread has been runnable but waiting for a CPU. */
export function processorWaitSeconds(pid: number): number {
  const [, waitedNs = "0"] = readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")
  return Number(waitedNs) / 1e9
}

/** Counts the process's IPv4 TCP connections to the given remote port. */
export function connectionsTo(pid: number, port: number): number {
  const files = readdirSync(`/proc/${pid}/fd`)
  const own = new Set(files.map((fd) => statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false })?.ino))
  const rows = readFileSync(`/proc/${pid}/net/tcp`, "utf8").trim().split("\n").slice(1)
  return rows
    .map((row) => row.trim().split(/\s+/))
    .filter((fields) => Number.parseInt(fields[2]!.split(":")[1]!, 16) === port && own.has(Number(fields[9]))).length
}

/** Returns the number of the processes' system calls that read or wrote files and sockets, and their bytes. */
export function readIoCounters(pids: readonly number[]): { readonly calls: number; readonly bytes: number } {
  const text = pids.map((pid) => readFileSync(`/proc/${pid}/io`, "utf8")).join("")
  const total = (lines: RegExp): number => sum(Array.from(text.matchAll(lines), ([, count]) => Number(count)))
  return { calls: total(/^sysc[rw]: (\d+)$/gm), bytes: total(/^[rw]char: (\d+)$/gm) }
}

/** Makes `peakResidentMiB` start again from the present size. */
export const resetPeakResident = (pid: number): void => writeFileSync(`/proc/${pid}/clear_refs`, "5")

export interface Usage {
  readonly cpuMs: number
  readonly mainThreadMs: number
  /** The CPU time of a JVM's compiler threads, which shows whether the JVM has warmed up. */
  readonly compilerMs: number
  readonly pageFaults: number
}

/** Returns a function that reports what the processes have used together since this call. */
export function startUsageMeter(pids: readonly number[]): () => Usage {
  const before = readCounters(pids)
  return () => {
    const after = readCounters(pids)
    const usedMs = (tid: number): number => after.threadMs.get(tid)! - (before.threadMs.get(tid) ?? 0)
    // The times of threads are exact, but lack the threads that have exited. The times of processes include those
    // threads, but their user and system parts are each rounded to a tick.
    const roundingMs = (2 * pids.length * 1_000) / ticksPerSecond
    return {
      cpuMs: Math.max(sum([...after.threadMs.keys()].map(usedMs)), after.processMs - before.processMs - roundingMs),
      mainThreadMs: sum(pids.map(usedMs)),
      compilerMs: sum([...after.threadMs.keys()].filter(isCompilerThread).map(usedMs)),
      pageFaults: after.pageFaults - before.pageFaults
    }
  }
}

const readCounters = (pids: readonly number[]) => ({
  threadMs: new Map(pids.flatMap(readThreadTimes)),
  processMs: sum(pids.map(cpuSeconds)) * 1_000,
  pageFaults: sum(pids.map(readStat).map((fields) => Number(fields[7]) + Number(fields[9])))
})

const readThreadTimes = (pid: number): Array<readonly [tid: number, ms: number]> =>
  readdirSync(`/proc/${pid}/task`).flatMap((tid) => {
    const text = readThreadFile(Number(tid), "schedstat")
    return text === undefined ? [] : [[Number(tid), Number.parseInt(text, 10) / 1e6] as const]
  })

const isCompilerThread = (tid: number): boolean => /^C[12] Compiler/.test(readThreadFile(tid, "comm") ?? "")

/** Returns undefined if the thread has exited. */
function readThreadFile(tid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${tid}/task/${tid}/${name}`, "utf8")
  } catch {
    return undefined
  }
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
