/**
 * Sends sequences of requests to Apache Kafka and to Meridian in lockstep, and compares the responses.
 *
 * A written sequence is played once, and every difference that is not allowed is a failure. A generated sequence is a
 * pure function of its number. If its responses differ, it is played again several times, because Kafka makes some
 * choices at random (such as a group's leader). One of Kafka's outcomes must match Meridian's. Sequences that always
 * differ in the same field count as one failure, which is shrunk to the steps that reproduce it.
 */
import { strict as assert } from "node:assert"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { type Allowed, allowed } from "./allowed.ts"
import { Cluster } from "./cluster.ts"
import { type Difference, differencesOf, show } from "./differences.ts"
import { sequenceOf } from "./generated/sequences.ts"
import { type Asked, Player, UNANSWERED, sleep } from "./player.ts"
import { prepare } from "./prepare.ts"
import { type Sequence, type Step, type Steps, describe } from "./step.ts"
import { written, writtenConcurrent, writtenForOldVersions } from "./written/sequences.ts"

export interface ReplayOptions {
  readonly kafkaPort: number
  readonly meridianPort: number
  /** The written sequences for Kafka 4 or for Kafka 3.9, or `count` generated sequences starting at number `first`. */
  readonly input: "written" | "old" | { readonly first: number; readonly count: number }
  /** Selects written sequences by their names. */
  readonly only?: RegExp | undefined
  /** The number of generated sequences that run at the same time. */
  readonly concurrency: number
  readonly say: (line: string) => void
}

export interface Replayed {
  readonly sequences: number
  readonly requests: number
  readonly perMinute: number
  /** The number of sequences that matched only on a retry, because Kafka's responses are not deterministic. */
  readonly byChance: number
  readonly failures: ReadonlyArray<Failure>
  readonly unused: ReadonlyArray<Allowed>
  /** The APIs and versions that the sequences use but Meridian does not serve. */
  readonly notServed: ReadonlyArray<string>
}

export interface Failure {
  /** The API and the field that differ. */
  readonly where: string
  /** The names of all sequences that showed this difference. */
  readonly sequences: string[]
  readonly text: string
}

/** The limit is high because Kafka may choose the other of two members many times in a row. */
const triesMax = 16
const triesToShrink = 3
const shrunkMax = 12
const answerDeadlineMs = 10_000
const otherDeadlineMs = 2_000
const graceMs = 2
const progressEvery = 1_000
/** Each written sequence starts by creating its topics, and Kafka creates one partition after the other. */
const writtenConcurrency = 6

export async function replay(options: ReplayOptions): Promise<Replayed> {
  const nowMs = Date.now()
  const common = { nowMs, prefix: `s${nowMs.toString(36)}-` }
  const clusters = await Promise.all([
    Cluster.open({ ...common, name: "Apache Kafka", port: options.kafkaPort }),
    Cluster.open({ ...common, name: "Meridian", port: options.meridianPort })
  ])
  const [kafka, meridian] = clusters
  const count = typeof options.input === "string" ? writtenConcurrency : options.concurrency
  const pairs = Array.from({ length: count }, (): PlayerPair => [new Player(kafka), new Player(meridian)])
  try {
    await Promise.all(clusters.map((cluster) => prepare(cluster, options.input === "old" ? "Kafka 3.9" : "Kafka 4")))
    const { apiKeys } = await meridian.request(ApiVersions, 0, {})
    if (options.input === "old") checkOldestVersions((await kafka.request(ApiVersions, 0, {})).apiKeys, apiKeys)
    return await new Run(options, apiKeys).all(pairs, nowMs)
  } finally {
    for (const each of [...pairs.flat(), ...clusters]) each.close()
  }
}

interface Served {
  readonly apiKey: number
  readonly minVersion: number
  readonly maxVersion: number
}

/** Of the APIs that both advertise, only Fetch may lack old versions, which need the old record formats. */
function checkOldestVersions(theirs: ReadonlyArray<Served>, ours: ReadonlyArray<Served>): void {
  const lacking = ours.filter((our) =>
    theirs.some((each) => each.apiKey === our.apiKey && each.minVersion < our.minVersion)
  )
  assert.deepEqual(
    lacking.map(({ apiKey }) => apiKey),
    [Fetch.key],
    "the keys of the APIs that lack old versions"
  )
}

type PlayerPair = readonly [kafka: Player, meridian: Player]

function* generated(first: number, count: number): Generator<Sequence> {
  for (let number = first; number < first + count; number++) yield { name: String(number), steps: sequenceOf(number) }
}

class Run {
  readonly #options: ReplayOptions
  readonly #isWritten: boolean
  readonly #allowed: ReadonlyArray<Allowed>
  readonly #served: ReadonlyArray<Served>
  readonly #used = new Set<Allowed>()
  readonly #failures = new Map<string, Failure>()
  readonly #notServed = new Set<string>()
  #plays = 0
  #requests = 0
  #byChance = 0

  constructor(options: ReplayOptions, served: ReadonlyArray<Served>) {
    this.#options = options
    this.#isWritten = typeof options.input === "string"
    this.#allowed = allowed[typeof options.input === "string" ? options.input : "generated"]
    this.#served = served
  }

  async all(pairs: ReadonlyArray<PlayerPair>, nowMs: number): Promise<Replayed> {
    const { input, only, say } = this.#options
    const selected = (all: ReadonlyArray<Sequence>) => all.filter(({ name }) => only?.test(name) !== false).values()
    const sequences =
      typeof input === "string"
        ? selected(input === "old" ? writtenForOldVersions(nowMs) : writtenConcurrent(nowMs))
        : generated(input.first, input.count)
    const startedAtMs = performance.now()
    let done = 0
    const work = async (players: PlayerPair, sequences: Iterator<Sequence>): Promise<void> => {
      // The pairs share the iterator, so each sequence is played by one pair.
      for (let next = sequences.next(); next.done !== true; next = sequences.next()) {
        await this.#decide(players, next.value)
        if (++done % progressEvery === 0) say(`${done} sequences, ${this.#failures.size} kinds of failures`)
      }
    }
    if (input === "written") await work(pairs[0]!, selected(written(nowMs)))
    await Promise.all(pairs.map((players) => work(players, sequences)))
    return {
      sequences: done,
      requests: this.#requests,
      perMinute: Math.round((done * 60_000) / (performance.now() - startedAtMs)),
      byChance: this.#byChance,
      failures: [...this.#failures.values()].sort((a, b) => b.sequences.length - a.sequences.length),
      unused: this.#allowed.filter((each) => !this.#used.has(each)),
      notServed: [...this.#notServed]
    }
  }

  async #decide(players: PlayerPair, { name, steps: all }: Sequence): Promise<void> {
    const steps = all.filter((step) => this.#isServed(step))
    let found: ReadonlyArray<Found> = []
    for (let tries = 0; tries < (this.#isWritten ? 1 : triesMax); tries++) {
      found = await this.#play(players, steps)
      if (found.length === 0) {
        if (tries > 0) this.#byChance++
        return
      }
      const known = this.#failures.get(found[0]!.where)
      if (known !== undefined && !this.#isWritten) {
        known.sequences.push(name)
        return
      }
    }
    if (this.#isWritten) {
      for (const each of found) {
        const text = textOf([], each)
        this.#failures.set(each.where, { where: each.where, sequences: [name], text })
        this.#options.say(`${name} differ in ${each.where}\n${text}`)
      }
      return
    }
    // Register the failure before shrinking it, because other pairs may find the same failure in the meantime.
    const failure = { where: found[0]!.where, sequences: [name], text: textOf(steps, found[0]!) }
    this.#failures.set(failure.where, failure)
    if (this.#failures.size <= shrunkMax) failure.text = await this.#shrink(players, steps, found[0]!)
    this.#options.say(`sequence ${name} differs in ${failure.where}\n${failure.text}`)
  }

  #isServed({ api, version }: Step): boolean {
    const versions = this.#served.find(({ apiKey }) => apiKey === api.key)
    const isServed = versions !== undefined && version >= versions.minVersion && version <= versions.maxVersion
    if (!isServed) this.#notServed.add(versions === undefined ? api.name : `${api.name} v${version}`)
    return isServed
  }

  /** Removes one step at a time, and keeps each removal after which the same field still differs on every try. */
  async #shrink(players: PlayerPair, steps: Steps, found: Found): Promise<string> {
    let best = { steps, found }
    for (let index = steps.length - 1; index >= 0; index--) {
      const fewer = best.steps.filter((_, each) => each !== index)
      let still: Found | undefined = best.found
      for (let tries = 0; tries < triesToShrink && still?.where === found.where; tries++)
        still = (await this.#play(players, fewer))[0]
      if (still?.where === found.where) best = { steps: fewer, found: still }
    }
    return textOf(best.steps, best.found)
  }

  /** Plays the steps against both clusters, and returns the differences that are not allowed. */
  async #play(players: PlayerPair, steps: Steps): Promise<ReadonlyArray<Found>> {
    const name = `${++this.#plays}`
    for (const player of players) player.begin(name)
    const waiting = new Map<unknown, Asked>()
    for (const step of steps) await this.#take(players, step, waiting)
    const [theirs, ours] = await Promise.all([players[0].end(), players[1].end()])
    return steps.flatMap((step, index) => {
      const differences = differencesOf(theirs[index], ours[index])
      if (theirs[index] === UNANSWERED && step.mayWait !== true && differences.length === 0)
        throw new Error(`neither answers ${describe(step)}`)
      return differences
        .filter((difference) => !this.#isAllowed(step, difference))
        .map((difference) => ({
          index,
          difference,
          where: this.#isWritten ? labelOf(step, difference) : placeOf(step, difference)
        }))
    })
  }

  async #take([kafka, meridian]: PlayerPair, step: Step, waiting: Map<unknown, Asked>): Promise<void> {
    const { slot } = step.body
    // If a member sends a second request while its first is pending, Kafka drops the first. Real clients do not do
    // this, so the step is skipped.
    if (step.mayWait === true && waiting.get(slot)?.isAnswered === false) {
      for (const player of [kafka, meridian]) player.skip(step)
      return
    }
    this.#requests++
    const [theirs, ours] = [kafka.ask(step), meridian.ask(step)]
    const both = Promise.all([theirs.answer, ours.answer])
    if (step.mayWait !== true) {
      const answers = await Promise.race([both, sleep(answerDeadlineMs)])
      if (answers !== undefined) await Promise.all([kafka.settle(theirs), meridian.settle(ours)])
      return
    }
    waiting.set(slot, theirs)
    await Promise.race([both, Promise.all([kafka.barrier(step), meridian.barrier(step)])])
    if (!theirs.isAnswered && !ours.isAnswered) await sleep(graceMs)
    // Only one cluster has responded. If the other really blocks, its later response will show the difference.
    if (theirs.isAnswered !== ours.isAnswered) await Promise.race([both, sleep(otherDeadlineMs)])
  }

  #isAllowed(step: Step, difference: Difference): boolean {
    const label = labelOf(step, difference)
    const gap = this.#allowed.find(
      ({ where, when }) => where.test(label) && when?.(difference.their, difference.our) !== false
    )
    if (gap !== undefined) this.#used.add(gap)
    return gap !== undefined
  }
}

interface Found {
  readonly index: number
  readonly difference: Difference
  readonly where: string
}

const labelOf = ({ api, version, what }: Step, difference: Difference): string =>
  `${api.name} v${version}${what === undefined ? "" : ` ${what}`}${difference.path}${codesOf(difference)}`

/** Returns Kafka's and Meridian's error codes if the difference is in an error code. */
const codesOf = ({ path, their, our }: Difference): string =>
  path.endsWith("rrorCode") ? ` ${show(their)} ${show(our)}` : ""

/** Returns the location of a difference, without the indexes and names that vary between sequences. */
const placeOf = ({ api }: Step, difference: Difference): string =>
  api.name + difference.path.replaceAll(/\/(\d+|~[^/]*|r[12])(?=\/|$)/g, "/…") + codesOf(difference)

const textOf = (steps: Steps, { index, difference: { path, their, our } }: Found): string => {
  const lines = steps.map((step, each) => `    ${each === index ? ">" : " "} ${describe(step)}`)
  return [...lines, `      ${path}: Kafka ${show(their)}, Meridian ${show(our)}`].join("\n")
}
