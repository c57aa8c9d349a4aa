/**
 * A system test has a name, a list of requirements, and a function that throws if something is wrong.
 *
 * A test uses no global state. It works in `context.dir`, and starts clusters only through the context, so that the
 * runner can stop them. It registers the cleanup of anything else with `onEnd`, and gives every step a deadline.
 */
import { type Cluster, type ClusterOptions } from "./harness.ts"
import { type Against, type Need } from "./requirements.ts"

export interface SystemTest {
  readonly name: string
  readonly needs: readonly Need[]
  /** The deadline of the whole test. Each step also has its own deadline. */
  readonly deadlineMs: number
  /** The test runs files with vitest, which records the duration of each. */
  readonly runsTestFiles?: true
  readonly run: (context: Context) => Promise<void>
}

export interface Context {
  readonly against: Against
  /** An empty directory for this test. */
  readonly dir: string
  /** Prints a measurement or a note in the runner's output. */
  readonly say: (line: string) => void
  readonly startCluster: (options?: ClusterOptions) => Promise<Cluster>
  /**
   * Registers a cleanup. Whatever the test's outcome, cleanups run in reverse order after its clusters have stopped.
   */
  readonly onEnd: (end: () => Promise<void>) => void
  /** Registers a function whose lines are printed if the test fails. It is called before anything is stopped. */
  readonly onFailure: (describe: () => Promise<readonly string[]>) => void
}
