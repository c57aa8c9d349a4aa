/** Limits of a rolling change of the topology file. */
import { assert } from "#core/model/assert.ts"
import { regionLimits } from "../limits.ts"

export const topologyLimits = {
  /** How often an agent that waits for its turn to restart observes the other agents. */
  topologyObserveMs: 1_000,
  /**
   * How often an agent reads its topology file. It uses the shorter interval while the file differs from the topology
   * in use.
   */
  topologyCheckMs: 3_000,
  topologyRecheckMs: 1_000,
  /**
   * An agent restarts only when two things have lasted this long: it has been reporting that it is waiting to restart,
   * and the previously restarted agent has been up.
   */
  topologySettleMs: 2_000,
  /**
   * The first and the longest pause before an agent retries a topology with which it failed to start. The pause doubles
   * after each failure.
   */
  topologyRetryMs: 60_000,
  topologyRetryMaxMs: 900_000,
  /** An agent that cannot serve clients for this long no longer blocks the restarts of other agents. */
  topologyTurnMs: 120_000,
  /** The maximum number of other agents that an agent queries at once to find out which agent restarts next. */
  topologyRequestsAtOnce: 32
} as const

assert(
  regionLimits.reportWaitMs < topologyLimits.topologySettleMs,
  "an agent that starts to wait is seen before another one restarts"
)
