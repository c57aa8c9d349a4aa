/** Extends the archive's world with the segments of lost rows, and with what a salvage makes of them. */
import { Effect } from "effect"
import { assert, onTestFinished } from "vitest"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { summarizeSegment } from "#core/segment/segment-summary.ts"
import { parseRefusedKey, REFUSED_PREFIX } from "#replication/recovery/refused-keys.ts"
import { changeLimits } from "../../../support/limits.ts"
import { TOPIC } from "../../log/log-builders.ts"
import { ArchiveWorld, type CommandOptions, STARTS } from "../archive/archive-world.ts"
import { produced, recordsIn } from "./recovery-world.ts"

type WriteOptions = Parameters<ArchiveWorld["log"]["write"]>[1]

export const IN_B3 = { bucketSet: "local=b3", holders: ["b3"] }

export const lowerLimits = (changes: Parameters<typeof changeLimits>[0]): void => onTestFinished(changeLimits(changes))

export class SalvageWorld extends ArchiveWorld {
  /** Archives the log so far, and kills the sequencer. No later row is archived. */
  endArchive(): this {
    this.start().process.kill()
    return this
  }

  /** Writes a segment that no row of the archive has, and returns its key. A string stands for a batch with one record. */
  lose(batches: string | ReadonlyArray<SegmentBatch>, options: WriteOptions = {}): string {
    const all = typeof batches === "string" ? [produced(batches)] : batches
    const key = this.run(this.log.write(all, { ...options, isLost: true }))
    this.pass(100)
    return key
  }

  /** Commits each value inline. */
  inline(...values: ReadonlyArray<string>): void {
    for (const value of values) {
      this.run(this.log.writeInline([produced(value)]))
      this.pass(100)
    }
  }

  /** Drops the database, rebuilds it, and returns the report. A dry run must predict the result exactly. */
  salvage(options: CommandOptions = {}): string {
    this.crash()
    const dryRun = this.rebuild({ ...options, accept: false })
    const report = this.rebuild(options)
    assert.include(report, STARTS)
    assert.equal(resultIn(dryRun), resultIn(report))
    return report
  }

  /** Replaces the configs of a topic. */
  configure(configs: Readonly<Record<string, string>>, topicId: Uuid = TOPIC): void {
    const resource = { type: "topic", name: topicId } as const
    this.run(
      this.log.backup.append([
        { kind: "configured", resource, configs: sortedConfigs(new Map(Object.entries(configs))) }
      ])
    )
  }

  valuesOf(topic: string, partition = 0): string {
    return valuesIn(this.run(this.log.read(topic, partition)))
  }

  /** Describes each refused object as "REASON: VALUES in BUCKETS". */
  refused(): Array<string> {
    const copies = this.log.buckets.flatMap(({ name }) =>
      Array.from(this.objects(name, REFUSED_PREFIX), ([key, bytes]) => ({ name, key, bytes }))
    )
    return Array.from(
      Map.groupBy(copies, ({ key }) => key),
      ([key, all]) => {
        const { bytes } = all[0]!
        for (const copy of all) assert.deepEqual(copy.bytes, bytes)
        const values = valuesIn(batchesIn(bytes).flatMap(recordsIn))
        return `${parseRefusedKey(key)!.reason}: ${values} in ${all.map(({ name }) => name).join()}`
      }
    )
  }

  /** Returns the names of the buckets that have the object. */
  holdersOf(key: string): Array<string> {
    return this.log.buckets.map(({ name }) => name).filter((name) => this.objects(name, key).size > 0)
  }

  get areAgentsBlocked(): boolean {
    return this.run(this.log.areAgentsBlocked)
  }

  /** Runs a rebuild that is killed before the write with this index. Returns false if it has finished earlier. */
  killBeforeWrite(index: number, options: CommandOptions = {}): boolean {
    const process = this.spawn()
    let writes = 0
    const before = () => (writes++ < index ? Effect.void : (process.kill(), Effect.never))
    return this.watched({ command: "rebuild", ...options }, before, process) === "KILLED"
  }
}

/** Returns the bytes of each run of a segment, which must be valid. */
export const batchesIn = (segment: Buffer): Array<Buffer> => {
  const summary = summarizeSegment(segment)
  if (typeof summary === "string") assert.fail(summary)
  return summary.runs.map(({ byteOffset, byteLength }) => segment.subarray(byteOffset, byteOffset + byteLength))
}

const valuesIn = (records: ReadonlyArray<string>): string => records.map((text) => text.replace(/^\d+ /, "")).join(" ")

const resultIn = (report: string): string => {
  const lines = /^restored: [^]*?(?=^nothing was changed|^agents can start now)/m.exec(report)
  assert.isNotNull(lines, report)
  return lines[0].replace(/^.* after \d+ s\n/gm, "")
}
