/** Holds a planner's state for each bucket set that it plans for, and creates that state on first use [pure]. */
export class PerBucketSet<State> {
  readonly #states = new Map<string, State>()
  readonly #create: () => State

  constructor(create: () => State) {
    this.#create = create
  }

  get(bucketSet: string): State {
    if (!this.#states.has(bucketSet)) this.#states.set(bucketSet, this.#create())
    return this.#states.get(bucketSet)!
  }

  all(): ReadonlyArray<State> {
    return [...this.#states.values()]
  }
}
