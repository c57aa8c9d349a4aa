/**
 * Fault injection rules for single requests to a fake object store. Rules can be added and removed at any time. Each
 * fake defines its own kinds of faults.
 *
 * A request calls `draw` once, when its headers have arrived. The first matching rule wins, except that a `delay` lets
 * the next matching rule apply too. The plan is deterministic. A test that needs random faults generates rules from a
 * seed.
 */

export interface FaultRule<Fault, Operation extends string = string> {
  /** The store's name for the operation. The default is all operations. */
  readonly operation?: Operation
  /** The key of a listing is its prefix, and the key of a deletion is its first key. */
  readonly keyPrefix?: string
  /** The number of matching requests that pass before the rule applies. */
  readonly skip?: number
  /** The number of times that the rule applies before it is removed. The default is unlimited. */
  readonly times?: number
  readonly fault: Fault
}

export class FaultPlan<Fault extends { readonly kind: string }, Operation extends string = string> {
  #rules: ReadonlyArray<{
    readonly rule: FaultRule<Fault, Operation>
    skipLeft: number
    timesLeft: number
  }> = []

  /** A rule whose fault does not apply to an operation neither matches nor counts that operation. */
  protected appliesTo(_fault: Fault, _operation: Operation): boolean {
    return true
  }

  /** Returns a function that removes the rule. */
  add(rule: FaultRule<Fault, Operation>): () => void {
    const active = { rule, skipLeft: rule.skip ?? 0, timesLeft: rule.times ?? Number.POSITIVE_INFINITY }
    this.#rules = [...this.#rules, active]
    return () => {
      this.#rules = this.#rules.filter((other) => other !== active)
    }
  }

  clear(): void {
    this.#rules = []
  }

  draw(operation: Operation, key: string): ReadonlyArray<Fault> {
    const faults: Array<Fault> = []
    for (const active of this.#rules) {
      const { rule } = active
      if (rule.operation !== undefined && rule.operation !== operation) continue
      if (rule.keyPrefix !== undefined && !key.startsWith(rule.keyPrefix)) continue
      if (!this.appliesTo(rule.fault, operation)) continue
      if (active.skipLeft > 0) {
        active.skipLeft--
        continue
      }
      active.timesLeft--
      faults.push(rule.fault)
      if (rule.fault.kind !== "delay") break
    }
    this.#rules = this.#rules.filter(({ timesLeft }) => timesLeft > 0)
    return faults
  }
}
