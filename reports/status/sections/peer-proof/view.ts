/** The state of authentication between agents (proof of membership) [pure]. */
import { note, type SectionView } from "../../view.ts"

export interface PeerProofFields {
  readonly peerProof: PeerProofStatus
}

export interface PeerProofStatus {
  /**
   * Without `security.peers`, the state is `automatic`. The other states describe the credentials of
   * `security.peers`. `proven`: all agents have them, so they can safely be required. `required`: all
   * responding agents require them.
   */
  readonly state: "automatic" | "offered" | "proven" | "required"
  /** Whether any listener authenticates its clients. */
  readonly clientsLogIn: boolean
  /** The reasons why authentication between agents cannot be required yet. Only the first few are listed. */
  readonly obstacles: ReadonlyArray<string>
}

const PEER_PROOF = {
  automatic: "required, with the secret from the database",
  offered: "offered; do not require it yet",
  proven: "given by all agents; safe to require (security.peers.mode: require)",
  required: "required"
} as const

/** A cluster without client authentication or `security.peers` has nothing to show. */
export const section: SectionView<PeerProofFields> = {
  title: "Security",
  position: 140,
  view: ({ peerProof: proof }) =>
    proof.state === "automatic" && !proof.clientsLogIn
      ? []
      : [note("proof of membership between agents", PEER_PROOF[proof.state], ...proof.obstacles)]
}
