/** The number of agents that a load needs, by the formula of docs/sizing.md#size-the-agents [pure]. */
import { type Deployment, failoverShareOf } from "./deployment.ts"

const BYTES_PER_CORE = { produced: 40e6, consumed: 100e6, merged: 150e6 } as const
/** An agent's main thread keeps at most this many cores busy. */
const USED_CORES_MAX = 4

/** Each region must be able to serve the clients of a failed neighbour, and has one spare agent. */
export const agentsNeeded = (deployment: Deployment): number => {
  const { report, serving, agent } = deployment
  const { producedBytesPerSecond: produced, consumedBytesPerSecond: consumed } = report
  const servingCores = produced / BYTES_PER_CORE.produced + consumed / BYTES_PER_CORE.consumed
  const cores = servingCores * failoverShareOf(deployment) + produced / BYTES_PER_CORE.merged
  return serving.length * (Math.max(1, Math.ceil(cores / Math.min(agent.vcpus, USED_CORES_MAX))) + 1)
}
