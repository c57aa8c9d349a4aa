/** Compares what the applications of a migration have reported with what kcat reads from both clusters at the end. */
import { strict as assert } from "node:assert"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { run } from "../../peers/child-process.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { stepDeadlineMs } from "../mirror/mirror-source.ts"
import {
  type Applications,
  type Group,
  groupsOf,
  kcatSettingsOf,
  ORDERS,
  PARTITIONS,
  type Producer,
  producersOf,
  type Side
} from "./applications.ts"

interface Entry {
  readonly offset: number
  readonly value: string
  /** The number with which the value starts. */
  readonly number: number
}

/** The committed records of each partition. */
type Log = ReadonlyArray<ReadonlyArray<Entry>>
type Logs = Readonly<Record<Side["name"], Log>>

export interface Sides {
  readonly kafka: Side
  readonly meridian: Side
}

/** Returns a summary. `allowsRepeats` permits the duplicates that `at_least_once` can produce after a fault. */
export async function checkRecords(sides: Sides, applications: Applications, allowsRepeats: boolean): Promise<string> {
  const { atLeastOnce, exactlyOnce, late } = applications
  const orders = await readBoth(sides, ORDERS)
  const producers = producersOf(applications)
  for (const producer of producers) checkProducer(producer, orders)
  const count = producers.flatMap(acknowledgedBy).length
  for (const [name, log] of Object.entries(orders)) assert.equal(log.flat().length, count, `the records in ${name}`)

  // A carry-over appends the late records, so only they may have different positions in the two clusters.
  const lateNumbers = new Set(acknowledgedBy(late).map(({ number }) => number))
  const punctualIn = (log: Log) => numbersIn(log).map((numbers) => numbers.filter((each) => !lateNumbers.has(each)))
  requireSame(punctualIn(orders.Kafka), punctualIn(orders.Meridian), `${ORDERS} in Kafka, compared with Meridian`)
  await checkCarriedHeaders(sides.meridian, orders.Kafka, lateNumbers)
  for (const group of groupsOf(applications)) checkGroup(group, orders.Meridian)

  const [withoutTransactions, withTransactions] = [
    await readBoth(sides, atLeastOnce.output),
    await readBoth(sides, exactlyOnce.output)
  ]
  assert.deepEqual(withoutTransactions.Kafka, withoutTransactions.Meridian, "offsets differ without transactions")
  requireSame(valuesIn(withTransactions.Kafka), valuesIn(withTransactions.Meridian), `${exactlyOnce.output} in Kafka`)
  checkCounts(exactlyOnce.output, withTransactions.Meridian, orders.Meridian, false)
  checkCounts(atLeastOnce.output, withoutTransactions.Meridian, orders.Meridian, allowsRepeats)

  const shifts = orders.Meridian.map((entries, index) => entries.at(-1)!.offset - orders.Kafka[index]!.at(-1)!.offset)
  assert(!shifts.includes(0), "the offsets of both clusters are the same, so no committed offset was translated")
  return `${count} records once and in order in both clusters, ${lateNumbers.size} of them carried over; the offsets differ by ${shifts.join(", ")}`
}

/**
 * Unless an earlier batch has failed, this error means that Meridian has reordered a producer's batches. The Java
 * client recovers from that and only logs it, but it is fatal for librdkafka.
 */
export function requireNoSequenceErrors(dir: string): void {
  for (const name of readdirSync(dir).filter((each) => each.endsWith("-on-Meridian.log"))) {
    assert.equal(/^.*OUT_OF_ORDER_SEQUENCE_NUMBER.*$/m.exec(readFileSync(join(dir, name), "utf8"))?.[0], undefined)
  }
}

async function readBoth({ kafka, meridian }: Sides, topic: string): Promise<Logs> {
  const read = async (side: Side): Promise<Log> => {
    const settings = kcatSettingsOf(side)
    const records = await kcatConsume({ bootstrap: side.bootstrap, topic, settings, deadlineMs: stepDeadlineMs })
    return byPartition(records).map((own) =>
      own.map(({ offset, value }) => ({ offset, value: String(value), number: Number.parseInt(String(value), 10) }))
    )
  }
  return { Kafka: await read(kafka), Meridian: await read(meridian) }
}

/** Checks that each acknowledged record is in both clusters once, in order, and at its acknowledged offset. */
function checkProducer(producer: Producer, logs: Logs): void {
  const acknowledged = acknowledgedBy(producer).toSorted((left, right) => left.number - right.number)
  const own = new Set(acknowledged.map(({ number }) => number))
  for (const [name, log] of Object.entries(logs)) {
    const found = numbersIn(log).map((numbers) => numbers.filter((number) => own.has(number)))
    requireSame(found, numbersIn(byPartition(acknowledged)), `the records of the ${producer.name} producer in ${name}`)
  }
  for (const { side, process } of producer.runs) {
    const offsets = new Map(logs[side.name].flat().map(({ number, offset }) => [number, offset]))
    // A client whose response was lost may get an acknowledgement without an offset.
    for (const { number, offset } of process.acknowledged.filter((each) => each.offset >= 0)) {
      assert.equal(offset, offsets.get(number), `the offset that ${side.name} acknowledged for ${number}`)
    }
  }
}

/** Checks that exactly the late records have origin headers in Meridian, and that these give the source's offsets. */
async function checkCarriedHeaders({ bootstrap }: Side, source: Log, lateNumbers: ReadonlySet<number>): Promise<void> {
  const args = ["-C", "-q", "-e", "-b", bootstrap, "-t", ORDERS, "-o", "beginning", "-f", "%s %h\\n"]
  const lines = String((await run("kcat", args, { deadlineMs: stepDeadlineMs })).stdout).split("\n")
  const expected = source
    .flat()
    .filter(({ number }) => lateNumbers.has(number))
    .map(({ number, offset }) => `${number} meridian.mirror=old,meridian.source.offset=${offset}`)
  assert.deepEqual(lines.filter((line) => line.includes("=")).toSorted(), expected.toSorted())
}

/** Checks that each run of the group continues exactly where the previous run stopped, in either cluster. */
function checkGroup({ name, runs }: Group, log: Log): void {
  const read = byPartition(runs.flatMap((each) => each.read))
  requireSame(numbersIn(read), numbersIn(log), `the records that the ${name} group has read`)
}

/** Checks that the output has each input number in order, together with its partition's record count. */
function checkCounts(topic: string, output: Log, input: Log, allowsRepeats: boolean): void {
  if (!allowsRepeats) {
    const expected = numbersIn(input).map((numbers) => numbers.map((number, index) => `${number} ${index + 1}`))
    return requireSame(valuesIn(output), expected, topic)
  }
  const distinct = numbersIn(output).map((numbers) => [...new Set(numbers)])
  requireSame(distinct, numbersIn(input), topic)
  for (const [partition, entries] of output.entries()) {
    const count = Number(entries.at(-1)!.value.split(" ")[1])
    assert(count >= input[partition]!.length, `${topic}/${partition} ends with the count ${count}, so state was lost`)
  }
}

/** Reports the first difference with its neighbours, because the lists are too long to be printed. */
function requireSame<A>(actual: ReadonlyArray<ReadonlyArray<A>>, expected: typeof actual, what: string): void {
  for (const [partition, wanted] of expected.entries()) {
    const found = actual[partition]!
    const longer = found.length > wanted.length ? found : wanted
    const at = longer.findIndex((_, index) => found[index] !== wanted[index])
    const around = (list: ReadonlyArray<A>): string => list.slice(Math.max(0, at - 2), at + 3).join(", ")
    assert(at < 0, `${what}: partition ${partition} has [${around(found)}] instead of [${around(wanted)}]`)
  }
}

const acknowledgedBy = ({ runs }: Producer) => runs.flatMap(({ process }) => process.acknowledged)

const byPartition = <A extends { readonly partition: number }>(records: ReadonlyArray<A>): Array<Array<A>> =>
  Array.from({ length: PARTITIONS }, (_, index) => records.filter(({ partition }) => partition === index))

const numbersIn = (log: ReadonlyArray<ReadonlyArray<{ readonly number: number }>>): Array<Array<number>> =>
  log.map((entries) => entries.map(({ number }) => number))

const valuesIn = (log: Log): Array<Array<string>> => log.map((entries) => entries.map(({ value }) => value))
