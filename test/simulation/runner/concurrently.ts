/** Starts the items in order, with at most `concurrency` of them running. After an error, no further item starts. */
export const runConcurrently = async <Item>(
  items: ReadonlyArray<Item>,
  concurrency: number,
  run: (item: Item) => Promise<void>
): Promise<void> => {
  const waiting = [...items]
  const errors: Array<unknown> = []
  const runWorker = async (): Promise<void> => {
    while (waiting.length > 0 && errors.length === 0) await run(waiting.shift()!).catch((error) => errors.push(error))
  }
  await Promise.all(Array.from({ length: concurrency }, runWorker))
  if (errors.length > 0) throw errors[0]
}
