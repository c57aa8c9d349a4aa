/** The metrics of connections between agents. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const PEER_METRICS = {
  peerConnectionsOpen: gauge("meridian_peer_connections_open", "{connection}", "Open connections from other agents."),
  peerConnections: counter(
    "meridian_peer_connections",
    "{connection}",
    "Connections from other agents, by outcome: `accepted` (including connections that fail later), `refused` (too many were open), `failed` (closed by this agent).",
    "outcome"
  ),
  peerSocketsPaused: counter(
    "meridian_peer_sockets_paused",
    "{pause}",
    "Times that this agent stopped reading from another agent's socket because a limit was reached."
  ),
  peerRequests: counter(
    "meridian_peer_requests",
    "{request}",
    "Requests from other agents, by outcome: `answered`, `unsupported`, `malformed`, `defective`.",
    "outcome"
  ),
  peerBytes: counter(
    "meridian_peer_bytes",
    "By",
    "Bytes of requests read from other agents and of responses written to them.",
    "direction"
  ),
  peerRequestBytesInFlight: gauge(
    "meridian_peer_request_bytes_in_flight",
    "By",
    "Bytes of requests from other agents that have been read but have no response yet."
  ),
  peerLinks: gauge(
    "meridian_peer_links",
    "{link}",
    "Links to other agents, by state: `connected`, `connecting`, `down` (including idle links).",
    "state"
  )
} as const satisfies Record<string, ObservedSpec>
