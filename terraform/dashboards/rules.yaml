# Prometheus alerts for Meridian. A critical alert means that clients get errors or records are at risk. A warning can wait for working
# hours.
# Each job is one cluster. The rules work with one Prometheus that scrapes all regions, and with one Prometheus per region.
groups:
  - name: meridian-agents
    rules:
      # Remembers for a day which regions had agents, and whether each was drained when it was last seen.
      - record: job_region:meridian_region_drained:last
        expr: |
          max by (job, region) (meridian_region_drained)
            or (last_over_time(job_region:meridian_region_drained:last[1h])
              and on (job, region) max_over_time(meridian_region_drained[1d]))

      - alert: MeridianRegionDown
        expr: |
          job_region:meridian_region_drained:last == 0
            unless on (job, region) (meridian_ready == 1 unless on (job, instance) meridian_agent_group_info)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No production agent in {{ $labels.region }} is ready"
          description: >-
            Other regions serve this region's clients if they have guest listeners. Run `meridian status` against another region
            to see the effect of one more failure, and check an agent's /ready endpoint for the cause. If the region stays down,
            run `meridian region evacuate REGION`.

      - alert: MeridianRegionNotServing
        expr: |
          max by (job, region) (meridian_role_missing{role="serve"}) == 1
            unless on (job, region) meridian_region_drained == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No agent in {{ $labels.region }} has the role serve"
          description: >-
            The region's other agents are running. Its clients use the serving agents of another region, or the region's other
            agents if there are no guest listeners. Check why the serving pool is down.

      - alert: MeridianAgentNotReady
        expr: meridian_ready == 0 unless on (job, instance) meridian_region_drained == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} in {{ $labels.region }} cannot serve clients"
          description: The agent's clients use other agents. Its /ready endpoint reports the cause.

      - alert: MeridianAgentNotStarting
        expr: target_info{service_name="meridian"} unless on (job, instance) meridian_ready
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} in {{ $labels.region }} has not finished starting"
          description: >-
            The agent is most likely waiting for the database. Check its /ready endpoint and its log, and run `meridian metadata
            check --config FILE`.

      - alert: MeridianRegionDrained
        expr: max by (job, region) (meridian_region_drained) == 1
        for: 12h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.region }} has been drained for 12 hours"
          description: >-
            The region's clients use other regions, which adds latency and transfer costs. When the maintenance is done, run
            `meridian region restore {{ $labels.region }}`.

      - alert: MeridianAgentOverloaded
        expr: meridian_event_loop_delay_seconds{statistic="p99"} > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of agent {{ $labels.agent }} is delayed by {{ $value | humanizeDuration }}"
          description: The agent does not get enough CPU time. Add agents to the region, and remove any CPU limit.

      - alert: MeridianWorkerThreadsLost
        expr: sum by (job, region, agent) (increase(meridian_worker_threads_lost_total[30m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: "Worker threads of agent {{ $labels.agent }} crash or hang repeatedly"
          description: >-
            No records are lost, but each loss disconnects some clients. The log event agent.worker_thread_lost gives the reason.
            Check the agent's limits on CPU time and processes. The setting worker.threads=0 runs the agent without worker threads.

      - alert: MeridianLimitNear
        expr: max by (job, region, limit) (meridian_limit_usage_ratio) >= 0.8
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the limit {{ $labels.limit }} is used in {{ $labels.region }}"
          description: >-
            `meridian status` names the agent and the fix. The table of limits in docs/reference/limits.md#monitored-limits says what happens when the limit is
            reached.

      - alert: MeridianConnectionsRefused
        expr: rate(meridian_connections_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} is refusing connections"
          description: >-
            The agent has reached its connection limit. Look for a client that leaks connections, add agents, or raise
            max.connections.

      - alert: MeridianAgentDefect
        expr: increase(meridian_requests_defective_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests have failed with an internal error in agent {{ $labels.agent }}"
          description: This is a bug. Report it with the errors in the agent's log.

      - alert: MeridianClockWrong
        expr: abs(meridian_clock_ahead) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of agent {{ $labels.agent }} differs from the database's clock by {{ $value | humanizeDuration }}"
          description: Expiry is delayed, and object stores reject requests if the skew is large. Fix the time synchronization of the wrong clock.

  - name: meridian-writes
    rules:
      - alert: MeridianWritesFailing
        expr: sum by (job, region) (rate(meridian_segments_failed_total[2m])) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Producers in {{ $labels.region }} are getting errors"
          description: >-
            Segments are not reaching a quorum of buckets, or cannot be committed. No acknowledged record is lost. `meridian
            status` shows which buckets are down and whether the database responds.

      - alert: MeridianDatabaseFailing
        expr: |
          sum by (job, region) (rate(meridian_metadata_calls_total{outcome="failed"}[5m]))
            / sum by (job, region) (rate(meridian_metadata_calls_total[5m])) > 0.25
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the database calls from {{ $labels.region }} are failing"
          description: Nothing can be written without the database. Run `meridian metadata check --config FILE` in that region.

      - alert: MeridianDatabaseNotCommitting
        expr: min by (job) (meridian_metadata_write_overdue_seconds) > 60
        labels: { severity: critical }
        annotations:
          summary: No agent can write to the metadata database
          description: All writes have stopped. If the database still responds, its synchronous standbys may be down. Run `meridian metadata check --config FILE`.

      - alert: MeridianDatabaseNoStandby
        expr: max by (job) (meridian_metadata_synchronous_standby) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No agent can confirm that PostgreSQL has a synchronous standby in another region
          description: Agents refuse writes without one. `meridian metadata check --config FILE` names the fix.

      - alert: MeridianDatabaseNotRegionTolerant
        expr: max by (job) (meridian_metadata_survives_region_failure) == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: No agent can confirm that the metadata database survives a region failure
          description: Agents refuse writes without the survival goal. `meridian metadata check --config FILE` shows the goal, and `meridian metadata migrate --config FILE` sets it.

      # Only the sequencer knows the lag without the database.
      - alert: MeridianArchiveBehind
        expr: max by (job) (meridian_archive_lag_seconds and on (job, instance) meridian_sequencer_acting == 1) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The archive of the log is {{ $value | humanizeDuration }} behind"
          description: >-
            If the database is lost now, a rebuild loses the changes and committed offsets of that time. `meridian status` shows
            the cause. Run `meridian buckets check --config FILE` in the sequencer's region.

      - alert: MeridianArchiveBaseOverdue
        expr: max by (job) (meridian_archive_base_lag_seconds) > 900
        labels: { severity: warning }
        annotations:
          summary: "The archive has had no new base for {{ $value | humanizeDuration }}"
          description: >-
            The archive keeps deleted inline records and grows, so a rebuild needs more time and memory. `meridian status` shows
            the cause.

      - alert: MeridianErasureOverdue
        expr: max by (job) (meridian_erasure_age_seconds) > max by (job) (meridian_erasure_deadline_seconds)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Records that were deleted {{ $value | humanizeDuration }} ago may still be stored"
          description: The erasure deadline has passed. `meridian storage status` shows the cause.

      - alert: MeridianSegmentsRefused
        expr: sum by (job, region) (increase(meridian_segments_refused_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Segments from {{ $labels.region }} were rejected as too old"
          description: Either an agent was paused or the database's clock jumped. The agent's log shows which. Check both clocks.

      - alert: MeridianSequencerUnsteady
        expr: max by (job) (delta(meridian_sequencer_epoch[10m])) > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The sequencer keeps changing"
          description: Each change pauses all producers. Look for agents that restart or lack CPU time, and for a slow database.

      - alert: MeridianProduceSlow
        expr: histogram_quantile(0.99, sum by (job, region, le) (rate(meridian_produce_latency_seconds_bucket[5m]))) > 2.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The p99 produce latency in {{ $labels.region }} is {{ $value | humanizeDuration }}"
          description: >-
            The overview dashboard shows whether the time is spent on the buckets or on the commit. If it is neither, add agents.

      - alert: MeridianPutBudgetTooSmall
        expr: |
          sum by (job, region) (rate(meridian_put_budget_waits_total[5m])) > 0
            and histogram_quantile(0.99, sum by (job, region, le) (rate(meridian_produce_latency_seconds_bucket[5m]))) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Producers in {{ $labels.region }} are waiting for the PUT budget"
          description: Raise put.budget.per.second. `meridian cost --config FILE` estimates the additional cost.

  - name: meridian-transactions
    rules:
      # Raise the threshold if an application keeps its transactions open for longer, as Flink does with rare checkpoints.
      # An agent that is cut off from the log sees old transactions as open, so `min` uses the most current agent.
      - alert: MeridianTransactionOpenTooLong
        expr: min by (job) (meridian_oldest_transaction_age_seconds) > 900
        labels: { severity: warning }
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}"
          description: >-
            The transaction blocks the read_committed consumers of its partitions. `meridian status` shows its transactional id.
            Restart its application, or abort it with `kafka-transactions.sh forceTerminateTransaction`.
      - alert: MeridianMarkersNotPacked
        expr: min by (job) (meridian_unpacked_age_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Transaction markers or inline records have not reached the buckets for {{ $value | humanizeDuration }}"
          description: >-
            They are safe in the commit log, but transactions cannot end once meridian_unpacked_bytes reaches 32 MiB. Look for
            the event pack.failed in the sequencer's log, and run `meridian buckets check --config FILE` in its region.

  - name: meridian-groups
    rules:
      - alert: MeridianGroupStalled
        expr: max by (job, group) (meridian_group_lagging_partitions{condition="stalled"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} has members, but does not advance in {{ $value }} partitions"
          description: A client hangs, or fails on a record. `meridian group describe GROUP` names the client, and shows the record at which it has stopped.

      - alert: MeridianGroupSlow
        expr: |
          max by (job, group) (max_over_time(meridian_group_lag_seconds[2m])) > 900
            and on (job, group) meridian_group_lagging_partitions{condition="slow"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} advances, but is {{ $value | humanizeDuration }} behind"
          description: The consumers need more capacity. `meridian group describe GROUP` shows whether one client or all of them are behind.

  - name: meridian-buckets
    rules:
      - alert: MeridianBucketOut
        expr: min by (job, bucket) (meridian_bucket_healthy) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Bucket {{ $labels.bucket }} is unavailable for writes"
          description: >-
            Agents are writing without this bucket, and one more failure may stop writes. `meridian buckets check --config FILE` reports the
            cause and the fix. Missing copies are repaired when the bucket is back. `meridian status` lists the pinned topics
            that are unavailable until then.

      - alert: MeridianBucketRefused
        expr: max by (job, bucket) (meridian_bucket_refused) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Bucket {{ $labels.bucket }} belongs to another cluster, or has lost all its data"
          description: Agents do not modify the bucket. Check its URL first. The /ready endpoint of any agent describes the fix.

      - alert: MeridianDataAtRisk
        expr: min by (job, origin) (meridian_at_risk_age_seconds) > 60
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Records of async topics have existed only in {{ $labels.origin }} for {{ $value | humanizeDuration }}"
          description: >-
            `meridian status` shows whether that region is down, or the other buckets accept no writes. While the region is down,
            consumers wait at these records. If it is lost for good, run `meridian region abandon REGION --dry-run`.

      - alert: MeridianRepairBehind
        expr: sum by (job, bucket) (meridian_repair_waiting) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} segments are missing from bucket {{ $labels.bucket }}"
          description: >-
            These segments have less redundancy than the others. If the number is falling, wait. Otherwise run `meridian buckets
            check --config FILE`, and then `meridian scrub --config FILE`.

      - alert: MeridianSegmentWithoutCopy
        expr: sum by (job, bucket) (increase(meridian_repairs_total{outcome=~"damaged|no_copy"}[30m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Repair cannot find a valid copy of a segment for bucket {{ $labels.bucket }}"
          description: >-
            Restore every bucket that is down, and do not delete anything. Then run `meridian scrub --config FILE --deep`, which lists the
            segments. `meridian status` names their topics. The segments of a pinned topic have no copy in another region.

      - alert: MeridianCopiesDamaged
        expr: sum by (job, bucket) (increase(meridian_scrub_findings_total{kind="damaged"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Bucket {{ $labels.bucket }} has damaged copies"
          description: Agents replace the damaged copies. Find out what else writes to the bucket, and run `meridian scrub --config FILE --deep`.

      - alert: MeridianTieringBehind
        expr: max by (job, bucket) (meridian_move_lag_seconds) > 3600 or max by (job, bucket) (meridian_move_stuck) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Segments are not moving to bucket {{ $labels.bucket }}"
          description: >-
            The segments stay in their original buckets, which cost more. Run `meridian buckets check --config FILE`. The agents' logs list the
            stuck segments.

  - name: meridian-security
    rules:
      - alert: MeridianCertificateExpiring
        expr: min by (job, region, field) (meridian_certificate_expiry_seconds) < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A certificate in {{ $labels.field }} in {{ $labels.region }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Renew the certificate. Agents load changed files within seconds, and changed environment variables when they restart.

      - alert: MeridianCertificateRenewalRefused
        expr: meridian_certificate_renewal_refused == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} cannot use the new certificate files in {{ $labels.field }}"
          description: >-
            The agent keeps using the previous certificate, but its next start will fail. Its /ready endpoint reports the cause.

      - alert: MeridianTokenKeysStale
        expr: meridian_jwks_age_seconds > 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} has not read the identity provider's keys for {{ $value | humanizeDuration }}"
          description: Tokens signed with new keys are rejected. Check that the agent can reach sasl.oauthbearer.jwks.endpoint.url.

  - name: meridian-mirrors
    rules:
      - alert: MeridianMirrorInTrouble
        expr: sum by (job, mirror) (meridian_mirror_troubles) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.mirror }} cannot copy everything"
          description: Run `meridian mirror status MIRROR` to list the problems.

      # The lag metrics have no series in this state, so MeridianMirrorBehind cannot fire.
      - alert: MeridianMirrorLagUnknown
        expr: sum by (job, mirror) (meridian_mirror_unknown_lag_partitions) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The lag of mirror {{ $labels.mirror }} is unknown for {{ $value }} partitions"
          description: The source is unreachable, or the partitions are stopped. `meridian mirror status MIRROR` shows the reason and the last contact.

      - alert: MeridianMirrorFeedStopped
        expr: sum by (job, mirror, reason) (meridian_mirror_feed_stopped_partitions) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The reverse feed of mirror {{ $labels.mirror }} has stopped for {{ $value }} partitions"
          description: Their topics cannot be rolled back, and retention waits for the feed. `meridian mirror status MIRROR` shows the reason and the fix.

      - alert: MeridianMirrorFeedBehind
        expr: max by (job, mirror) (meridian_mirror_feed_lag_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The reverse feed of mirror {{ $labels.mirror }} is more than 15 minutes behind"
          description: A rollback has to wait for the feed, and so do retention and compaction. See `meridian mirror status MIRROR`.

      - alert: MeridianMirrorBehind
        expr: max by (job, mirror) (meridian_mirror_lag_seconds) > 900
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source"
          description: This is normal during the initial sync. If the lag grows, add agents and check `meridian mirror status MIRROR`.

      - alert: MeridianMirrorLosesRecords
        expr: delta((max by (job, mirror) (meridian_mirror_lost_records))[30m:1m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The source of mirror {{ $labels.mirror }} deletes records before they are copied"
          description: Raise the retention of the affected topics in the source cluster. `meridian mirror status MIRROR` lists them.
