/**
 * Debian's kcat (librdkafka 2.0) as a producer, a consumer without a group, and a reader of metadata.
 *
 * kcat can frame its input only with delimiters. This module uses two control characters, and rejects a record that
 * contains one, because kcat would split it.
 */
import { PassThrough } from "node:stream"
import { run } from "./child-process.ts"
import { type ConsumedRecord, type InputRecord, decodeFrames } from "./record-frames.ts"

export interface KcatMetadata {
  readonly brokers: ReadonlyArray<{ readonly id: number; readonly name: string }>
  readonly topics: ReadonlyArray<{
    readonly topic: string
    readonly partitions: ReadonlyArray<{ readonly partition: number; readonly leader: number }>
  }>
}

export type KcatCompression = "none" | "gzip" | "snappy" | "lz4" | "zstd"

const keyDelimiter = 0x1f
const recordDelimiter = 0x1e

export async function kcatMetadata(bootstrap: string, topic?: string): Promise<KcatMetadata> {
  const args = ["-b", bootstrap, "-L", "-J", ...(topic === undefined ? [] : ["-t", topic])]
  const { stdout } = await run("kcat", args, { deadlineMs: 30_000 })
  return JSON.parse(stdout.toString()) as KcatMetadata
}

export async function kcatProduce(options: {
  readonly bootstrap: string
  readonly topic: string
  readonly records: readonly InputRecord[]
  /** The producer keeps running until these records are available, and then sends them too. */
  readonly laterRecords?: Promise<readonly InputRecord[]>
  readonly compression: KcatCompression
  readonly deadlineMs: number
}): Promise<void> {
  const args = ["-P", "-b", options.bootstrap, "-t", options.topic, "-K", "\\x1f", "-D", "\\x1e"]
  args.push("-z", options.compression, "-X", "acks=all", "-X", "enable.idempotence=true", "-X", "linger.ms=20")
  const input = new PassThrough()
  input.write(encodeInput(options.records))
  const endInput = async (): Promise<void> => void input.end(encodeInput((await options.laterRecords) ?? []))
  await Promise.all([run("kcat", args, { deadlineMs: options.deadlineMs, input }), endInput()])
}

function encodeInput(records: readonly InputRecord[]): Buffer {
  const parts: Buffer[] = []
  for (const { key, value } of records) {
    for (const part of [key, value]) {
      if (part.includes(keyDelimiter) || part.includes(recordDelimiter)) {
        throw new Error("a record holds a delimiter of kcat: send it by another client")
      }
    }
    parts.push(key, Buffer.of(keyDelimiter), value, Buffer.of(recordDelimiter))
  }
  return Buffer.concat(parts)
}

/** Reads a topic to its current end, verifies the checksums, and returns the number of its records. */
export async function kcatCount(options: {
  readonly bootstrap: string
  readonly topic: string
  readonly deadlineMs: number
}): Promise<number> {
  const args = ["-C", "-q", "-e", "-b", options.bootstrap, "-t", options.topic, "-o", "beginning"]
  const { stdout } = await run("kcat", [...args, "-X", "check.crcs=true", "-f", "."], options)
  return stdout.length
}

/** Reads a topic or one partition from the start to the current end. The default isolation is `read_committed`. */
export async function kcatConsume(options: {
  readonly bootstrap: string
  readonly topic: string
  readonly deadlineMs: number
  readonly partition?: number
  readonly isolation?: "read_committed" | "read_uncommitted"
  /** Stops after this many records. kcat may never see the end of a partition that is being written. */
  readonly count?: number
  /** Further librdkafka settings, as `name=value`. */
  readonly settings?: readonly string[]
}): Promise<ConsumedRecord[]> {
  const args = ["-C", "-q", "-e", "-b", options.bootstrap, "-t", options.topic, "-o", "beginning"]
  if (options.partition !== undefined) args.push("-p", String(options.partition))
  if (options.count !== undefined) args.push("-c", String(options.count))
  args.push("-X", `isolation.level=${options.isolation ?? "read_committed"}`)
  args.push(...(options.settings ?? []).flatMap((setting) => ["-X", setting]))
  args.push("-X", "check.crcs=true", "-f", "%p %o %K %S\\n%k%s\\n")
  const { stdout } = await run("kcat", args, { deadlineMs: options.deadlineMs })
  return decodeFrames(stdout)
}
