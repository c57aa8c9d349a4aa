/** The metrics of client connections and consumer groups. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const CLIENT_METRICS = {
  // Listeners and their certificates
  listenerConnections: gauge(
    "meridian_listener_connections",
    "{connection}",
    "Open connections of Kafka clients, by listener.",
    "listener",
    "protocol"
  ),
  certificateExpirySeconds: gauge(
    "meridian_certificate_expiry_seconds",
    "s",
    "Time until a certificate expires, by topology field: the certificate in use, its `issuer`, or the last trusted CA certificate to expire.",
    "field"
  ),
  certificateRenewalRefused: gauge(
    "meridian_certificate_renewal_refused",
    "{renewal}",
    "1 while the changed certificate files are unusable and the agent keeps using the previous certificate.",
    "field"
  ),

  // Fetch sessions
  fetchSessions: gauge(
    "meridian_fetch_sessions",
    "{session}",
    "Open fetch sessions. A session remembers a consumer's partitions between fetches."
  ),
  fetchSessionPartitions: gauge(
    "meridian_fetch_session_partitions",
    "{partition}",
    "Partitions in all fetch sessions."
  ),
  fetchSessionsEvicted: counter(
    "meridian_fetch_sessions_evicted",
    "{session}",
    "Fetch sessions that were evicted to make room for others."
  ),

  // Limits for each principal. Principal names appear only in log events.
  producers: gauge(
    "meridian_producers",
    "{producer}",
    "Idempotent producers that the cluster tracks. A producer counts once for each partition that it writes to."
  ),
  principalProducersMax: gauge(
    "meridian_principal_producers_max",
    "{producer}",
    "The highest number of tracked producers of any one principal. Compare it with `max.producers.per.principal`."
  ),
  principalBatchesRefused: counter(
    "meridian_principal_batches_refused",
    "{batch}",
    "Batches from new producers that were rejected because their principal has too many producers."
  ),

  // Authorization
  acls: gauge("meridian_acls", "{acl}", "ACLs of the cluster that this agent has loaded."),
  aclDenials: counter(
    "meridian_acl_denials",
    "{denial}",
    "Resources to which a request was denied access, or would have been denied in shadow mode.",
    "mode",
    "resource"
  ),
  auditEventsDropped: counter(
    "meridian_acl_audit_events_dropped",
    "{event}",
    "Access denials that were not logged because too many occurred within one second."
  ),

  // Authentication
  logins: counter(
    "meridian_logins",
    "{login}",
    "SASL authentications by result: `accepted`, `renewed`, `refused`, `unavailable`, `incomplete` or `expired`.",
    "mechanism",
    "result"
  ),
  jwksAge: gauge(
    "meridian_jwks_age_seconds",
    "s",
    "Time since the identity provider's keys were last loaded, or since the agent started if the keys have never been loaded."
  )
} as const satisfies Record<string, ObservedSpec>

export const GROUP_OBSERVED = {
  groups: gauge("meridian_groups", "{group}", "Groups that this agent coordinates.", "state"),
  groupMembers: gauge(
    "meridian_group_members",
    "{member}",
    "Members of the groups that this agent coordinates, including pending members that have only been given an id."
  ),
  groupRequestsWaiting: gauge(
    "meridian_group_requests_waiting",
    "{request}",
    "Group requests that are waiting for the coordinator's response."
  ),
  groupRebalances: counter("meridian_group_rebalances", "{rebalance}", "Rebalances that this agent has started."),
  offsetsCommitted: counter(
    "meridian_offsets_committed",
    "{offset}",
    "Offsets committed by groups that this agent coordinates."
  ),
  offsetsExpired: counter(
    "meridian_offsets_expired",
    "{offset}",
    "Committed offsets that were deleted because they were unused for `offsets.retention.minutes`."
  )
} as const satisfies Record<string, ObservedSpec>
