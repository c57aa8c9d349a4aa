/**
 * The agents of run-costs.ts load this file with `--import`. On a busy machine, an agent can wait a second for a core.
 * That must not move the sequencer or its delegated tasks to another agent.
 */
import { changeLimits } from "../../support/limits.ts"

const PATIENCE_MS = 20_000

changeLimits({
  sequencerSilentMs: PATIENCE_MS,
  sequencerStalledMs: PATIENCE_MS,
  delegatedTaskMs: PATIENCE_MS,
  delegateCatchUpMs: PATIENCE_MS,
  updateTimeoutMs: PATIENCE_MS,
  peerConnectMs: PATIENCE_MS,
  fenceAfterMs: 10 * PATIENCE_MS,
  fenceAfterOutageMs: 10 * PATIENCE_MS
})
