/** Log events about client connections, requests, transactions, consumer groups and share groups. */
import { debug, error, info, warning } from "./event-spec.ts"

export const CLIENT_EVENTS = {
  "connection.closed": warning("the agent closed a connection"),
  "connection.tls_handshake_failed": warning("a TLS handshake failed"),
  "connection.principal_limit_reached": warning("refused a connection: the principal has reached its connection limit"),
  "connection.setup_internal_error": error("internal error while accepting a connection"),
  "connection.check_internal_error": error("internal error during the periodic check of a connection"),
  "request.internal_error": error("internal error while handling a request"),
  "request.new_client_internal_error": error("internal error while handling a request from a new client"),
  "produce.producer_limit_reached": warning(
    "refused a new producer: the principal or the cluster has reached its producer limit"
  ),
  "produce.segment_not_committed": warning("could not commit a segment: its producers receive an error"),
  "produce.inline_not_committed": warning("could not commit inline batches: their producers receive an error"),
  "produce.inline_paused": info(
    "some producers write segments instead of inline: they exceed their share of the budget or the allowance, or the sequencer declined their batches"
  ),
  "produce.inline_resumed": info("no producer is diverted from inline writes to segments any more"),
  "produce.segment_too_old": error(
    "the sequencer refused a segment as too old: this agent was paused or has missed an evacuation, or the database's clock was set forward"
  ),
  "produce.segment_from_future": error(
    "the sequencer refused a segment whose creation time is in the future: this agent and the sequencer disagree about the database's time"
  ),
  "produce.internal_error": error("internal error while writing a segment: its producers receive an error"),
  "produce.blocked": warning(
    "writes are delayed or refused: index pages cannot be written, and the in-memory index is full"
  ),
  "produce.unblocked": info("the in-memory index has room again: writes are accepted"),
  "transaction.id_limit_reached": warning(
    "refused a new transactional id: the principal or the cluster has reached its limit"
  ),
  "transaction.id_refused": warning("refused a transactional producer: its transactional.id is too long"),
  "transaction.timeout_refused": warning(
    "refused a transactional producer: its transaction.timeout.ms exceeds transaction.max.timeout.ms"
  ),
  "transaction.too_large": warning("refused to add partitions or offsets to a transaction: a size limit is reached"),
  "transaction.commit_marker_refused": warning("refused a commit marker: only its producer can commit a transaction"),
  "transaction.timed_out": warning("aborted a transaction that exceeded its producer's transaction.timeout.ms"),
  "transaction.ids_evicted": info("removed finished transactional ids early, to make room for new ones"),
  "transaction.ids_expired": info("removed transactional ids that were idle for transactional.id.expiration.ms"),
  "request.refused_as_read_only": warning("refused a request that changes data, because this agent group is read-only"),
  "fetch.internal_topic_refused": warning(
    "refused a fetch from an internal topic: Meridian stores no records in internal topics"
  ),
  "topic.limit_reached": warning("could not create a topic automatically: the cluster has reached a limit"),
  "topic.assignment_not_stored": warning(
    "could not store a topic's replica assignment: Metadata responses will list replicas that differ from the assignment"
  ),
  "group.rebalancing": debug("a consumer group is rebalancing"),
  "group.coordinator_started": debug("this agent is now the group coordinator"),
  "group.coordinator_resigned": warning(
    "this agent stops coordinating groups: it could not confirm in time that it is still the sequencer"
  ),
  "group.coordinator_internal_error": error(
    "internal error in the group coordinator: the coordinator reloads all groups"
  ),
  "group.request_internal_error": error("internal error while handling a group request"),
  "group.write_internal_error": error("internal error while writing a group's change to the commit log"),
  "group.timer_internal_error": error("internal error while handling a group's timeouts"),
  "group.offset_expiry_internal_error": error("internal error while expiring a group's committed offsets"),
  "group.load_failed": error("could not load a group from the commit log: the group restarts without members"),
  "share.records_discarded": warning("a share group discarded records: they have reached share.delivery.count.limit"),
  "share.started_after_recovery": info(
    "a share group may start at an earlier offset than its config sets, because a recent recovery or promotion may have lost its start offset"
  ),
  "share.limit_reached": warning(
    "refused a request of a share consumer: a limit on share groups or share sessions is reached"
  )
}
