/** The metrics of client connections, consumer groups and share sessions. They are part of OBSERVED (metrics.ts). */
import { counter, gauge } from "./metric-spec.ts"

export const CLIENT_METRICS = {
  // Listeners and their certificates
  meridian_listener_connections: gauge(
    "{connection}",
    "Open connections of Kafka clients, by listener.",
    "listener",
    "protocol"
  ),
  meridian_certificate_expiry_seconds: gauge(
    "s",
    "Time until a certificate expires, by topology field: the certificate in use, its `issuer`, or the last trusted CA certificate to expire.",
    "field"
  ),
  meridian_certificate_renewal_refused: gauge(
    "{renewal}",
    "1 while the changed certificate files are unusable and the agent keeps using the previous certificate.",
    "field"
  ),

  // Fetch sessions
  meridian_fetch_sessions: gauge(
    "{session}",
    "Open fetch sessions. A session remembers a consumer's partitions between fetches."
  ),
  meridian_fetch_session_partitions: gauge("{partition}", "Partitions in all fetch sessions."),
  meridian_fetch_sessions_evicted: counter("{session}", "Fetch sessions that were evicted to make room for others."),

  // Limits for each principal. Principal names appear only in log events.
  meridian_producers: gauge(
    "{producer}",
    "Idempotent producers that the cluster tracks. A producer counts once for each partition that it writes to."
  ),
  meridian_principal_producers_max: gauge(
    "{producer}",
    "The highest number of tracked producers of any one principal. Compare it with `max.producers.per.principal`."
  ),
  meridian_principal_batches_refused: counter(
    "{batch}",
    "Batches from new producers that were rejected because their principal has too many producers."
  ),

  // Authorization
  meridian_acls: gauge("{acl}", "ACLs of the cluster that this agent has loaded."),
  meridian_acl_denials: counter(
    "{denial}",
    "Resources to which a request was denied access, or would have been denied in shadow mode.",
    "mode",
    "resource"
  ),
  meridian_acl_audit_events_dropped: counter(
    "{event}",
    "Access denials that were not logged because too many occurred within one second."
  ),

  // Authentication
  meridian_logins: counter(
    "{login}",
    "SASL authentications by result: `accepted`, `renewed`, `refused`, `unavailable`, `incomplete` or `expired`.",
    "mechanism",
    "result"
  ),
  meridian_jwks_age_seconds: gauge(
    "s",
    "Time since the identity provider's keys were last loaded, or since the agent started if the keys have never been loaded."
  ),

  // Groups. topics.ts has their lag.
  meridian_groups: gauge("{group}", "Groups that this agent coordinates.", "state"),
  meridian_group_members: gauge(
    "{member}",
    "Members of the groups that this agent coordinates, including pending members that have only been given an id."
  ),
  meridian_group_requests_waiting: gauge(
    "{request}",
    "Group requests that are waiting for the coordinator's response."
  ),
  meridian_group_rebalances: counter("{rebalance}", "Rebalances that this agent has started."),
  meridian_offsets_committed: counter("{offset}", "Offsets committed by groups that this agent coordinates."),
  meridian_offsets_expired: counter(
    "{offset}",
    "Committed offsets that were deleted because they were unused for `offsets.retention.minutes`."
  ),
  meridian_share_sessions: gauge(
    "{session}",
    "Open share sessions. A share consumer has one on each agent from which it fetches."
  ),
  meridian_share_delivered_records: counter(
    "{record}",
    "Records delivered to share consumers, including redeliveries."
  ),
  meridian_share_redelivered_records: counter(
    "{record}",
    "Records delivered to share consumers with a delivery count above 1. A delivery by an agent that then failed does not raise that count."
  ),
  meridian_share_acknowledged_records: counter(
    "{record}",
    "Records whose acknowledgement by a share consumer was committed, by type: `accept`, `release`, `reject`, `renew`, `gap` (an offset without a record).",
    "type"
  ),
  meridian_share_expired_records: counter(
    "{record}",
    "Delivered records whose lock this agent ended without an acknowledgement, by reason: `timeout` (`share.record.lock.duration.ms`), `session_closed`.",
    "reason"
  ),
  meridian_share_discarded_records: counter(
    "{record}",
    "Records that a share group will not deliver again because they reached `share.delivery.count.limit`. The log event `share.records_discarded` has the group."
  )
}
