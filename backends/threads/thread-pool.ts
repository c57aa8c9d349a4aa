/**
 * An agent's worker threads (decision 38). Every thread offers every service, and each priority has its own threads.
 *
 * A thread starts only when a service finds all threads occupied, and exits when it has been idle for a minute. An idle
 * agent therefore has threads only for its open TLS connections. If no thread is available, the caller does the work on
 * the main thread, so the agent keeps working while threads start or are replaced.
 */
import { hash } from "node:crypto"
import { existsSync, readFileSync } from "node:fs"
import type { WorkPriority } from "#core/ports/workers.ts"
import { threadLimits } from "./limits.ts"
import { WorkerThread } from "./worker-thread.ts"

export interface ThreadPoolOptions {
  /** The program that each thread runs. It must call `serveThread`. */
  readonly program: URL
  readonly threadsMax: Readonly<Record<WorkPriority, number>>
  readonly onLoss: (priority: WorkPriority, why: string) => void
  /** Called once if the program has changed on disk. No thread starts after that. */
  readonly onProgramChanged?: () => void
}

interface Group {
  /** The threads that accept work, oldest first. */
  readonly threads: Array<WorkerThread>
  /** The number of threads that have not exited, including stopped ones. */
  aliveCount: number
  /** After a loss, no thread starts until the next check, so that a thread that cannot run costs little. */
  isPaused: boolean
  /** The busy time of the threads that have stopped. */
  pastBusyMs: number
  lostCount: number
}

/** The totals include threads that have stopped, so they never decrease. */
export interface ThreadUsage {
  readonly threadCount: number
  readonly busyMs: number
  readonly lostCount: number
}

export class ThreadPool {
  readonly #options: ThreadPoolOptions
  readonly #groups: Readonly<Record<WorkPriority, Group>> = { foreground: makeGroup(), background: makeGroup() }
  #canStart = true

  constructor(options: ThreadPoolOptions) {
    this.#options = options
    // The first call records the contents that later calls compare with.
    hasProgramChanged(options.program)
  }

  get threads(): ReadonlyArray<WorkerThread> {
    return [...this.#groups.foreground.threads, ...this.#groups.background.threads]
  }

  /**
   * Returns the responsive thread with the fewest channels of the service, or undefined if there is none. If that
   * thread is occupied, another one is started for later calls. A caller that `canWait` may get a thread that is still
   * starting, which takes about 0.1 s. Such callers start several threads at once, because their work stays for long.
   * Background work can wait by default, because no client waits for it.
   */
  pick(
    service: string,
    priority: WorkPriority,
    { canWait = priority === "background" } = {}
  ): WorkerThread | undefined {
    const { threads } = this.#groups[priority]
    let best: WorkerThread | undefined
    for (const thread of threads) {
      const isUsable = thread.isResponsive || (canWait && thread.isStarting)
      if (isUsable && (best === undefined || isLessLoaded(thread, best, service))) best = thread
    }
    if (best?.channelCount(service) === 0 || (!canWait && threads.some((thread) => thread.isStarting))) return best
    const started = this.#start(priority)
    return canWait ? (started ?? best) : best
  }

  usageOf(priority: WorkPriority): ThreadUsage {
    const { threads, pastBusyMs, lostCount } = this.#groups[priority]
    const busyMs = threads.reduce((sum, thread) => sum + thread.busyMs, pastBusyMs)
    return { threadCount: threads.length, busyMs, lostCount }
  }

  /** The owner of the pool must call this every `threadLimits.checkMs`. */
  check(): void {
    for (const group of Object.values(this.#groups)) group.isPaused = false
    for (const thread of this.threads) thread.check()
  }

  close(): void {
    this.#canStart = false
    for (const thread of this.threads) thread.stop()
  }

  #start(priority: WorkPriority): WorkerThread | undefined {
    const { program, threadsMax, onLoss, onProgramChanged } = this.#options
    const group = this.#groups[priority]
    const isFull = group.threads.length >= threadsMax[priority]
    const hasStuckThreads = group.aliveCount - group.threads.length >= threadLimits.stuckThreadsMax
    if (!this.#canStart || group.isPaused || isFull || hasStuckThreads) return undefined
    const lose = (why: string): void => {
      group.isPaused = true
      group.lostCount++
      onLoss(priority, why)
    }
    try {
      if (hasProgramChanged(program)) {
        this.#canStart = false
        onProgramChanged?.()
        return undefined
      }
      const thread: WorkerThread = new WorkerThread({
        program,
        priority,
        onStop: (loss) => {
          group.threads.splice(group.threads.indexOf(thread), 1)
          group.pastBusyMs += thread.busyMs
          if (loss !== undefined) lose(loss)
        },
        onExit: () => group.aliveCount--
      })
      group.aliveCount++
      group.threads.push(thread)
      return thread
    } catch (error) {
      lose(`it could not be started: ${String(error)}`)
      return undefined
    }
  }
}

const makeGroup = (): Group => ({ threads: [], aliveCount: 0, isPaused: false, pastBusyMs: 0, lostCount: 0 })

const isLessLoaded = (thread: WorkerThread, other: WorkerThread, service: string): boolean =>
  (thread.channelCount(service) - other.channelCount(service) || thread.channelCount() - other.channelCount()) < 0

const firstDigests = new Map<string, string | undefined>()

/**
 * Detects that the program of the worker threads was replaced on disk, by an upgrade in place or by a new build. Threads
 * start at any time, and a thread of another version could misread its messages or build other bytes from its jobs.
 *
 * Returns whether the file's contents differ from those at this process's first call. Throws if the file exists but
 * cannot be read.
 */
const hasProgramChanged = (program: URL): boolean => {
  const digest = existsSync(program) ? hash("sha256", readFileSync(program)) : undefined
  return digest !== firstDigests.getOrInsert(program.href, digest)
}
