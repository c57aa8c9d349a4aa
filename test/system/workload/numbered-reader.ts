/** Runs a third-party group consumer that prints each numbered record it reads (see peers/numbered-clients). */
import { eachLine, type Running, start, stop } from "../../peers/child-process.ts"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { type Acknowledgement } from "./numbered-records.ts"

export class NumberedReader {
  /** The first read of each number. After an outage, a group may read some records again. */
  readonly read: Acknowledgement[] = []
  readonly #known = new Set<number>()
  readonly #running: Running
  readonly #logFile: string

  constructor({ program, args, env = {} }: Command, logFile: string) {
    this.#logFile = logFile
    this.#running = start(program, args, {
      env,
      logFile,
      stdin: "pipe",
      onStdout: eachLine((line) => this.#hear(line))
    })
  }

  get pid(): number {
    return this.#running.pid
  }

  /** Returns the records read. They match the topic's contents if the consumer has read everything in order. */
  records(): ConsumedRecord[] {
    return this.read.map(({ number, partition, offset }) => {
      return { partition, offset, key: Buffer.alloc(0), value: Buffer.from(String(number)) }
    })
  }

  /** Returns whether it has read the number. It fails if the consumer has exited without reading it. */
  hasRead(number: number): boolean {
    if (this.#known.has(number)) return true
    if (!this.#running.isRunning()) throw new Error(`the consumer has exited, see ${this.#logFile}`)
    return false
  }

  /** Waits until the consumer has committed its offsets and left its group. Only some programs support this. */
  async close(): Promise<void> {
    this.#running.child.stdin?.end()
    await until(`the consumer has left its group (see ${this.#logFile})`, () => !this.#running.isRunning())
    if ((await this.#running.exited) !== 0) throw new Error(`the consumer has failed, see ${this.#logFile}`)
  }

  async stop(): Promise<void> {
    await stop(this.#running)
  }

  #hear(line: string): void {
    const [word, ...fields] = line.split(" ")
    const [number = Number.NaN, partition = 0, offset = 0, atMs = 0] = fields.map(Number)
    if (word !== "READ" || this.#known.has(number)) return
    this.#known.add(number)
    this.read.push({ number, partition, offset, atMs })
  }
}
