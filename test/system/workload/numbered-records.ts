/**
 * Runs a third-party idempotent producer that sends numbered records during faults, and checks what is read afterwards.
 *
 * The producer reports each acknowledged number with its partition, offset and time. The check requires that every
 * acknowledged record is at its acknowledged position, that no record is duplicated, and that each partition has
 * increasing numbers and no offset gaps. An unacknowledged record may be present or absent.
 */
import { join } from "node:path"
import { installProgram, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { eachLine, type Running, start } from "../../peers/child-process.ts"
import { confluentClient, systemPython } from "../../peers/confluent-kafka/confluent-kafka.ts"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"

export interface Acknowledgement {
  readonly number: number
  readonly partition: number
  readonly offset: number
  readonly atMs: number
}

export type ProducerKind = "java" | "confluent-kafka"

export interface NumberedProducerOptions {
  readonly kind: ProducerKind
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  /** The first number, so that several producers may share a topic. */
  readonly first: number
  readonly recordsPerSecond: number
  /** The agents' CPU time grows with the number of requests. With the default of 5 ms, most records are sent alone. */
  readonly lingerMs?: number | undefined
  readonly dir: string
}

const endDeadlineMs = 200_000

export class NumberedProducer {
  readonly acknowledged: Acknowledgement[] = []
  readonly failed: string[] = []
  /** The address of the leader that the producer first saw for partition 0. */
  leader: string | undefined
  private sent: number | undefined
  private readonly running: Running
  private readonly logFile: string

  /** The command must print the same line format as NumberedProducer.java. */
  constructor({ program, args, env = {} }: Command, logFile: string) {
    this.logFile = logFile
    this.running = start(program, args, { env, logFile, stdin: "pipe", onStdout: eachLine((line) => this.hear(line)) })
  }

  get pid(): number {
    return this.running.pid
  }

  static async start(options: NumberedProducerOptions): Promise<NumberedProducer> {
    const { bootstrap, topic, partitions, first, recordsPerSecond } = options
    const args = [bootstrap, topic, String(partitions), String(first), String(recordsPerSecond)]
    if (options.lingerMs !== undefined) args.push(`linger.ms=${options.lingerMs}`)
    const logFile = join(options.dir, `producer-${options.kind}-${topic}-${first}.log`)
    if (options.kind === "confluent-kafka") {
      return new NumberedProducer({ program: systemPython, args: [confluentClient, ...args] }, logFile)
    }
    const java = [...javaArguments(await installProgram("NumberedProducer"), 256), "NumberedProducer", ...args]
    return new NumberedProducer({ program: "java", args: java }, logFile)
  }

  /** Waits for `count` further acknowledgements. */
  async acknowledgesMore(count: number, deadlineMs: number): Promise<void> {
    const due = this.acknowledged.length + count
    await until(`${count} more acknowledgements (see ${this.logFile})`, deadlineMs, () => {
      if (!this.running.isRunning()) throw new Error(`the producer ended, see ${this.logFile}`)
      return this.acknowledged.length >= due
    })
  }

  /** Stops sending, waits for the responses to all sent records, and returns how many were sent. */
  async end(): Promise<number> {
    this.running.child.stdin?.end()
    await until(`the producer gets its last answers (see ${this.logFile})`, endDeadlineMs, () => {
      return this.sent !== undefined || !this.running.isRunning()
    })
    if (this.sent === undefined) throw new Error(`the producer ended without its last line, see ${this.logFile}`)
    await this.running.exited
    return this.sent
  }

  private hear(line: string): void {
    const [word, ...fields] = line.split(" ")
    const [number, partition, offset, atMs] = fields.map(Number)
    if (word === "LEADER") this.leader = fields[0]
    else if (word === "END") this.sent = number
    else if (word === "FAIL") this.failed.push(fields.join(" "))
    else if (word === "ACK" && number !== undefined && partition !== undefined && offset !== undefined) {
      this.acknowledged.push({ number, partition, offset, atMs: atMs ?? 0 })
    }
  }
}

/** Returns the longest gap between consecutive acknowledgements, among the gaps that end at or after `fromMs`. */
export function longestPauseMs(acknowledged: readonly Acknowledgement[], fromMs = 0): number {
  const times = acknowledged.map(({ atMs }) => atMs).toSorted((a, b) => a - b)
  let longest = 0
  for (let index = 1; index < times.length; index++) {
    const at = times[index] ?? 0
    if (at >= fromMs) longest = Math.max(longest, at - (times[index - 1] ?? 0))
  }
  return longest
}

/** Returns a description of the first problem in a topic of numbered records, or undefined if there is none. */
export function numberedFault(
  acknowledged: readonly Acknowledgement[],
  read: readonly ConsumedRecord[]
): string | undefined {
  const places = new Map<number, ConsumedRecord>()
  const ends = new Map<number, { readonly offset: number; readonly number: number }>()
  for (const record of read) {
    const number = Number(record.value.toString())
    const end = ends.get(record.partition) ?? { offset: -1, number: -1 }
    const twin = places.get(number)
    if (twin !== undefined) {
      const there = `${twin.partition}/${twin.offset} and ${record.partition}/${record.offset}`
      return `number ${number} is there twice, at ${there}`
    }
    if (record.offset !== end.offset + 1) {
      return `partition ${record.partition}: offset ${record.offset} follows ${end.offset}`
    }
    if (number <= end.number) return `partition ${record.partition}: number ${number} follows ${end.number}`
    places.set(number, record)
    ends.set(record.partition, { offset: record.offset, number })
  }
  for (const { number, partition, offset } of acknowledged) {
    const place = places.get(number)
    if (place === undefined) return `number ${number} was acknowledged at ${partition}/${offset} and is lost`
    // After a lost response, a client may report no offset (-1 or NaN). Then only the partition is checked.
    if (place.partition !== partition || (offset >= 0 && place.offset !== offset)) {
      return `number ${number} was acknowledged at ${partition}/${offset}, and is at ${place.partition}/${place.offset}`
    }
  }
  return undefined
}
