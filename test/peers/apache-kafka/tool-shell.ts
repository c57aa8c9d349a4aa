/**
 * Runs Kafka's admin tools in one long-lived JVM (ToolShell.java). Calls use the same main methods and arguments as the
 * shell scripts, and take a tenth of the time.
 *
 * Calls run one at a time. Invariant: a call that misses its deadline kills the JVM, and the next call starts a new
 * one.
 */
import { type Running, start, stop } from "../child-process.ts"
import { type Compiled, installProgram, javaArguments } from "./installation.ts"
import { toolClass } from "./kafka.ts"

export interface ToolAnswer {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

const heapMiB = { quick: 256, fast: 1_024 }

export class ToolShell {
  readonly #logFile: string
  readonly #compiled: Compiled
  #running: Promise<Running> | undefined
  #last: Promise<unknown> = Promise.resolve()
  #heard = Buffer.alloc(0)
  #onHeard: () => void = () => undefined

  constructor(logFile: string, compiled: Compiled = "quick") {
    this.#compiled = compiled
    this.#logFile = logFile
  }

  /** Runs a tool. A nonzero exit code is returned, not thrown. */
  async call(name: string, args: readonly string[], deadlineMs: number, input = ""): Promise<ToolAnswer> {
    const answer = this.#last.then(async () => await this.#call(name, args, deadlineMs, input))
    this.#last = answer.catch(() => undefined)
    return await answer
  }

  async close(): Promise<void> {
    const running = await this.#running
    this.#running = undefined
    if (running !== undefined) await stop(running)
  }

  async #call(name: string, args: readonly string[], deadlineMs: number, input: string): Promise<ToolAnswer> {
    this.#running ??= this.#start()
    const running = await this.#running
    const words = [toolClass(name), input, ...args]
    const parts = [numberOf(words.length)]
    for (const word of words) parts.push(numberOf(Buffer.byteLength(word)), Buffer.from(word))
    running.child.stdin?.write(Buffer.concat(parts))
    const shown = `${name} ${args.join(" ")}`
    try {
      return await this.#answer(running, deadlineMs)
    } catch (error) {
      await this.close()
      throw new Error(`${shown}: ${error instanceof Error ? error.message : String(error)}`, { cause: error })
    }
  }

  async #start(): Promise<Running> {
    const classPath = await installProgram("ToolShell")
    this.#heard = Buffer.alloc(0)
    const running = start("java", [...javaArguments(classPath, heapMiB[this.#compiled], this.#compiled), "ToolShell"], {
      logFile: this.#logFile,
      stdin: "pipe"
    })
    running.child.stdout?.on("data", (piece: Buffer) => {
      this.#heard = Buffer.concat([this.#heard, piece])
      this.#onHeard()
    })
    void running.exited.then(() => this.#onHeard())
    return running
  }

  #answer(running: Running, deadlineMs: number): Promise<ToolAnswer> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`no answer within ${deadlineMs} ms`)), deadlineMs)
      this.#onHeard = () => {
        const answer = this.#next()
        if (answer === undefined && running.isRunning()) return
        clearTimeout(timer)
        this.#onHeard = () => undefined
        if (answer === undefined) reject(new Error(`the JVM of the tools ended: see ${this.#logFile}`))
        else resolve(answer)
      }
      this.#onHeard()
    })
  }

  /** Removes one complete response from the received bytes. Returns undefined if the response is incomplete. */
  #next(): ToolAnswer | undefined {
    const heard = this.#heard
    if (heard.length < 8) return undefined
    const outEnd = 8 + heard.readInt32BE(4)
    if (heard.length < outEnd + 4) return undefined
    const end = outEnd + 4 + heard.readInt32BE(outEnd)
    if (heard.length < end) return undefined
    this.#heard = heard.subarray(end)
    return {
      code: heard.readInt32BE(0),
      stdout: heard.subarray(8, outEnd).toString(),
      stderr: heard.subarray(outEnd + 4, end).toString()
    }
  }
}

function numberOf(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}
