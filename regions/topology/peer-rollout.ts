/**
 * Tracks the rollout of authentication between agents, and decides which changes of `security.peers` this agent may
 * apply.
 *
 * Agents pick up a changed topology file one at a time. A running agent refuses a change if agents with the new file
 * and agents with the old one would reject each other. A newly started process does not make this check.
 */
import { Effect } from "effect"
import { type ProofSurvey, surveyProofs } from "#core/peer/proof-survey.ts"
import { type TopologyPeers } from "./security.ts"
import { type AgentReport } from "#regions/agent-report.ts"

type Peers = TopologyPeers | undefined

const NOTHING: ProofSurvey = { proven: [], lacks: [] }

export class PeerRollout {
  #running: { readonly peers: Peers; readonly survey: () => ProofSurvey } | undefined

  /** Observes the running agent until the scope closes. */
  readonly attach = Effect.fnUntraced(function* (this: PeerRollout, peers: Peers) {
    this.#running = { peers, survey: peers?.mode === "offer" ? yield* surveyProofs : () => NOTHING }
    yield* Effect.addFinalizer(() => Effect.sync(() => (this.#running = undefined)))
  })

  readonly report = (): Pick<AgentReport, "peers"> =>
    this.#running?.peers === undefined ? {} : { peers: { mode: this.#running.peers.mode, ...this.#running.survey() } }

  problemOf(next: Peers): string | undefined {
    return this.#running && changeProblem({ used: this.#running.peers, next }, this.#running.survey().lacks)
  }
}

/** Returns the reason why a change from `used` to `next` must be refused, or undefined. */
export const changeProblem = (
  { used, next }: Readonly<Record<"used" | "next", Peers>>,
  lacks: ProofSurvey["lacks"]
): string | undefined => {
  const requires = (peers: Peers, kind: "secret" | "tls"): boolean =>
    peers?.mode === "require" && peers[kind] !== undefined
  for (const kind of ["secret", "tls"] as const) {
    if (requires(next, kind) && used?.[kind] === undefined) {
      return `security.peers.${kind}: agents that do not have it yet would be refused: add it with mode: offer first`
    }
    if (requires(used, kind) && next?.[kind] === undefined) {
      return `security.peers.${kind}: other agents still require it: keep it with mode: offer first`
    }
  }
  return next?.mode === "require" && lacks.length > 0
    ? `security.peers.mode: require would split the cluster: ${lacks[0]}`
    : undefined
}
