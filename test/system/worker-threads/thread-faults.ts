/**
 * Injects faults into the worker threads of bundled agents. preload.mjs is the agents' side, and describes the files.
 */
import { existsSync, lstatSync, mkdirSync, readlinkSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { open } from "node:fs/promises"
import { join } from "node:path"
import { CONNECTION_SERVICE } from "#backends/network/connection-messages.ts"
import { EXCHANGE_SERVICE } from "#backends/object/http/exchange-service.ts"
import { JOB_SERVICE } from "#backends/threads/job-service.ts"
import { type WorkPriority } from "#core/ports/workers.ts"
import { run } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"

/** A kind of work that threads do. */
export interface Work {
  readonly priority: WorkPriority
  readonly service: string
}

export interface ThreadFault {
  /** `none` only waits until a thread has the work. A `block` ends after the agent has given up on the thread. */
  readonly kind: "none" | "exit" | "throw" | "hang" | "block"
  /** The fault occurs when the thread gets the work, or when it has a result that it has not reported yet. */
  readonly moment: "before" | "after"
}

export const ALL_WORK: readonly Work[] = [
  { priority: "foreground", service: CONNECTION_SERVICE },
  { priority: "foreground", service: JOB_SERVICE },
  { priority: "foreground", service: EXCHANGE_SERVICE },
  { priority: "background", service: JOB_SERVICE },
  { priority: "background", service: EXCHANGE_SERVICE }
]

export const ALL_FAULTS: readonly ThreadFault[] = [
  { kind: "exit", moment: "after" },
  { kind: "block", moment: "before" },
  { kind: "throw", moment: "before" },
  { kind: "hang", moment: "after" }
]

const DEADLINE_MS = 90_000
const GARBAGE = Buffer.alloc(4_096, "garbage")

export class ThreadFaults {
  readonly #dir: string
  #nextId = 0

  constructor(dir: string) {
    mkdirSync(dir, { recursive: true })
    this.#dir = dir
  }

  /** Returns the variables for the agents. `limits` replaces values in the product's `limits.ts` files. */
  environmentWith(limits: Readonly<Record<string, unknown>>): Record<string, string> {
    return {
      NODE_OPTIONS: `--import=${new URL("preload.mjs", import.meta.url).href}`,
      MERIDIAN_TEST_THREAD_FAULTS: JSON.stringify({ dir: this.#dir, limits })
    }
  }

  /**
   * Injects the fault into the next thread of any agent that has this work. Returns the thread's name when its agent
   * has given up on it. Each kind of work can have one pending fault.
   */
  async inject({ priority, service }: Work, fault: ThreadFault): Promise<string> {
    const id = this.#nextId++
    await using fifo = fault.kind === "block" ? await this.#openFifo(id) : undefined
    writeFileSync(this.#path(`draft.${id}`), JSON.stringify({ ...fault, id }))
    const [request, hit] = [this.#path(`${priority}.${service}`), this.#path(`hit.${id}`)]
    renameSync(this.#path(`draft.${id}`), request)
    await until(`a ${priority} thread has work for the service "${service}"`, DEADLINE_MS, () =>
      lstatSync(hit, { throwIfNoEntry: false })
    )
    rmSync(request)
    const thread = readlinkSync(hit)
    if (fault.kind !== "none") await this.#untilExists(`lost.${thread}`)
    await fifo?.write(GARBAGE)
    return thread
  }

  /**
   * Runs a full garbage collection in the agent, so that its counter of leaks includes all pooled buffers that it has
   * forgotten.
   */
  async collectGarbage(pid: number): Promise<void> {
    process.kill(pid, "SIGUSR2")
    await this.#untilExists(`collected.${pid}`)
  }

  async #openFifo(id: number) {
    await run("mkfifo", [this.#path(`fifo.${id}`)], { deadlineMs: DEADLINE_MS })
    return await open(this.#path(`fifo.${id}`), "r+")
  }

  async #untilExists(name: string): Promise<void> {
    await until(`an agent has written ${name}`, DEADLINE_MS, () => existsSync(this.#path(name)))
  }

  #path(name: string): string {
    return join(this.#dir, name)
  }
}
