/** Runs the generator to completion, without pausing between its slices of work [pure]. */
export const atOnce = <A>(slices: Generator<void, A>): A => {
  for (;;) {
    const slice = slices.next()
    if (slice.done === true) return slice.value
  }
}
