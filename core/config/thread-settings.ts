/** The setting for an agent's worker threads, and its default [pure]. It is part of SETTINGS (settings.ts). */
import { MiB } from "#core/model/byte-units.ts"
import { integer } from "./setting.ts"

/** The main thread cannot keep more threads busy. */
const DEFAULT_THREADS_MAX = 16
/** The default allows one thread for this much of the container's or the machine's memory. */
const MEMORY_BYTES_PER_THREAD = 512 * MiB

export const THREAD_SETTINGS = {
  workerThreads: integer({
    name: "worker.threads",
    unit: "count",
    defaultValue: 0,
    isDetected: true,
    min: 0,
    max: 64,
    doc:
      "The maximum number of threads for TLS connections, batch validation and bucket transfers. Merging and " +
      "compaction get half as many additional threads, at a lower priority. Threads start when there is work for " +
      "them. 0 runs everything on the main thread. The default is the number of available cores, but at most 16, at " +
      "most one for each 512 MiB of the container's or the machine's memory, and 0 on a single core."
  })
} as const

export const defaultThreadsOf = (cores: number, memoryBytes: number): number =>
  cores < 2 ? 0 : Math.min(cores, DEFAULT_THREADS_MAX, Math.floor(memoryBytes / MEMORY_BYTES_PER_THREAD))

export const backgroundThreadsOf = (workerThreads: number): number => Math.ceil(workerThreads / 2)
