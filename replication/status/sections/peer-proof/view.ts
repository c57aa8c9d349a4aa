/** The state of authentication between agents (proof of membership) [pure]. */
import { note, type SectionView } from "../../view.ts"

export interface PeerProofFields {
  /** Older agents omit this field. */
  readonly peerProof?: PeerProofStatus
}

export interface PeerProofStatus {
  /**
   * `proven`: all agents authenticate to each other, so authentication can safely be required. `required`: all
   * responding agents require authentication.
   */
  readonly state: "none" | "offered" | "proven" | "required"
  /** Whether any listener authenticates its clients. */
  readonly clientsLogIn: boolean
  /** The reasons why authentication between agents cannot be required yet. Only the first few are listed. */
  readonly obstacles: ReadonlyArray<string>
}

const PEER_PROOF = {
  none: "none: clients authenticate, but the peer port accepts anybody; add security.peers",
  offered: "offered; do not require it yet",
  proven: "given by all agents; safe to require (security.peers.mode: require)",
  required: "required"
} as const

/** A cluster without any authentication has nothing to show. */
export const section: SectionView<PeerProofFields> = {
  title: "Security",
  position: 140,
  view: ({ peerProof: proof }) =>
    proof === undefined || (proof.state === "none" && !proof.clientsLogIn)
      ? []
      : [note("proof of membership between agents", PEER_PROOF[proof.state], ...proof.obstacles)]
}
