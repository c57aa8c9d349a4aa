import { ThreadPool } from "#backends/threads/thread-pool.ts"

/** Returns a pool with one thread for connections. Nothing checks the thread unless the test calls `check`. */
export const makePool = (threadsMax = 1): ThreadPool =>
  new ThreadPool({
    program: new URL("./test-worker.ts", import.meta.url),
    threadsMax: { foreground: threadsMax, background: 0 },
    onLoss: () => {}
  })
