/** The metrics of connections between agents. They are part of OBSERVED (metrics.ts). */
import { counter, gauge } from "./metric-spec.ts"

export const PEER_METRICS = {
  meridian_peer_connections_open: gauge("{connection}", "Open connections from other agents."),
  meridian_peer_connections: counter(
    "{connection}",
    "Connections from other agents, by outcome: `accepted` (including connections that fail later), `refused` (too many were open), `failed` (closed by this agent).",
    "outcome"
  ),
  meridian_peer_sockets_paused: counter(
    "{pause}",
    "Times that this agent stopped reading from another agent's socket because a limit was reached."
  ),
  meridian_peer_requests: counter(
    "{request}",
    "Requests from other agents, by outcome: `answered`, `unsupported`, `malformed`, `defective`.",
    "outcome"
  ),
  meridian_peer_bytes: counter(
    "By",
    "Bytes of requests read from other agents and of responses written to them.",
    "direction"
  ),
  meridian_peer_request_bytes_in_flight: gauge(
    "By",
    "Bytes of requests from other agents that have been read but have no response yet."
  ),
  meridian_peer_links: gauge(
    "{link}",
    "Links to other agents, by state: `connected`, `connecting`, `down` (including idle links).",
    "state"
  )
}
