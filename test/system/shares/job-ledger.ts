/**
 * The safety checks for share groups. They compare the jobs in a topic with the lines that its workers have printed.
 * test/peers/share-workers/share-workers.ts describes both.
 *
 * A library that fetches ahead can return an earlier delivery from its buffer after a later one has been confirmed. Such a
 * line has a lower delivery count, which has not been seen yet. If the broker had in fact delivered the job again, it would
 * also confirm that acknowledgement, or deliver the job once more, and both are violations.
 */

/** The default of `share.delivery.count.limit`. */
export const DELIVERY_LIMIT = 5

export interface Job {
  readonly partition: number
  readonly offset: number
  readonly value: string
}

interface History {
  readonly value: string
  readonly deliveryCounts: number[]
  /** The workers that have the job, and have not reported the outcome of an acknowledgement yet, with their delivery counts. */
  readonly holders: Map<string, number>
  /** The workers that have received the job after its confirmation. */
  readonly lateHolders: Set<string>
  confirmedCount?: number | undefined
  /** The result of accepting or rejecting the job. A later delivery shows that an unconfirmed attempt has failed. */
  outcome: "confirmed" | "unconfirmed" | undefined
}

const alwaysFails = (value: string): boolean => value.endsWith(":release")

export class JobLedger {
  readonly #histories = new Map<string, History>()
  readonly #violations: string[] = []

  note(line: string): void {
    const [worker = "", event, partition, offset, count, value = ""] = line.split(" ")
    const place = `${partition}@${offset}`
    const known = this.#histories.get(place)
    if (event === "delivered") {
      const history: History = known ?? {
        value,
        deliveryCounts: [],
        holders: new Map(),
        lateHolders: new Set(),
        outcome: undefined
      }
      this.#histories.set(place, history)
      const isEarlier = Number(count) < (history.confirmedCount ?? 0) && !history.deliveryCounts.includes(Number(count))
      history.deliveryCounts.push(Number(count))
      history.holders.set(worker, Number(count))
      if (history.value !== value) this.#violations.push(`${place} was delivered with two values`)
      if (Number(count) > DELIVERY_LIMIT) this.#violations.push(`${place} has exceeded the delivery limit`)
      if (history.outcome !== "confirmed") history.outcome = undefined
      else if (isEarlier) history.lateHolders.add(worker)
      else this.#violations.push(`${place} was delivered after its confirmation`)
    } else if (known !== undefined && (event === "confirmed" || event === "unconfirmed")) {
      if (event === "confirmed") known.confirmedCount ??= known.holders.get(worker)
      if (event === "confirmed" && known.lateHolders.has(worker)) this.#violations.push(`${place} was confirmed twice`)
      known.holders.delete(worker)
      if (!alwaysFails(known.value) && known.outcome !== "confirmed") known.outcome = event
    }
  }

  /** The values of the jobs that workers are holding. */
  get held(): string[] {
    return [...this.#histories.values()].filter(({ holders }) => holders.size > 0).map(({ value }) => value)
  }

  countHeldBy(worker: number): number {
    return [...this.#histories.values()].filter(({ holders }) => holders.has(String(worker))).length
  }

  deliveryCountsOf(value: string): number[] {
    return [...this.#histories.values()].flatMap((history) => (history.value === value ? history.deliveryCounts : []))
  }

  /**
   * Returns the violations. The caller must also check that the group has no lag, because only that shows that an
   * unconfirmed acceptance has taken effect.
   */
  check(jobs: readonly Job[]): string[] {
    const problems = [...this.#violations, ...(jobs.length === 0 ? ["the topic has no jobs"] : [])]
    const values = new Map(jobs.map(({ partition, offset, value }) => [`${partition}@${offset}`, value]))
    for (const place of values.keys()) if (!this.#histories.has(place)) problems.push(`${place} was never delivered`)
    for (const [place, { value, outcome, deliveryCounts }] of this.#histories) {
      if (values.get(place) !== value) problems.push(`${place} was delivered, but is not committed`)
      else if (outcome === undefined && !deliveryCounts.includes(DELIVERY_LIMIT))
        problems.push(`${place} is unfinished after the deliveries ${deliveryCounts.join()}`)
    }
    return problems
  }

  summarize(): string {
    const count = (matches: (history: History) => boolean): number =>
      [...this.#histories.values()].filter(matches).length
    return [
      `${count(({ outcome }) => outcome === "confirmed")} jobs confirmed`,
      `${count(({ outcome }) => outcome === "unconfirmed")} finished without a confirmation`,
      `${count(({ deliveryCounts }) => deliveryCounts.includes(DELIVERY_LIMIT))} at the delivery limit`,
      `${count(({ value, deliveryCounts }) => !alwaysFails(value) && deliveryCounts.length > 1)} redelivered without a release`
    ].join(", ")
  }
}
