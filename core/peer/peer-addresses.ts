/** Requests the client addresses of other agents, and serves this agent's own. */
import { Effect } from "effect"
import { type LeaderPolicy, type ReportedPolicy } from "#core/ports/leader-policy.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type ClientAddress, type PeerDirectory } from "#core/ports/peer-directory.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { SECURITY_PROTOCOLS } from "#core/model/security-protocol.ts"
import { PeerAddresses } from "./api/10007-peer-addresses.ts"
import { peerLimits } from "./limits.ts"
import { type PeerLinks } from "./peer-links.ts"
import { type PeerHandlers } from "./peer-session.ts"

export interface ReportedAddresses extends ReportedPolicy {
  readonly addresses: ReadonlyArray<ClientAddress>
  readonly risingEpoch: number
}

/** Returns another agent's client addresses, or undefined if the agent does not respond. */
export const requestAddresses = (
  links: PeerLinks["Service"],
  agent: AgentRecord
): Effect.Effect<ReportedAddresses | undefined> =>
  links
    .link(agent)
    .request(PeerAddresses, {}, { timeoutMs: peerLimits.addressesTimeoutMs })
    .pipe(
      Effect.map((response) => ({ ...response, addresses: addressesIn(response) })),
      Effect.orElseSucceed(() => undefined)
    )

export const makeAddressesHandler =
  ({ addresses, risingEpoch, met }: PeerDirectory["Service"], policy: LeaderPolicy): PeerHandlers["addresses"] =>
  (_, { peer }) =>
    Effect.sync(() => {
      met(peer.session)
      return {
        ...policy.report(),
        addresses: addresses.filter(({ protocol }) => protocol === "PLAINTEXT"),
        secured: addresses.filter(({ protocol }) => protocol !== "PLAINTEXT"),
        risingEpoch: risingEpoch.current
      }
    })

/** Extracts the addresses, and skips those whose protocol only a newer version knows. */
const addressesIn = ({ addresses, secured }: ResponseOf<typeof PeerAddresses>): ReadonlyArray<ClientAddress> => [
  ...addresses.map((address) => ({ ...address, protocol: "PLAINTEXT" as const })),
  ...secured.flatMap((address) => {
    const protocol = SECURITY_PROTOCOLS.find((known) => known === address.protocol)
    return protocol === undefined ? [] : [{ ...address, protocol }]
  })
]
