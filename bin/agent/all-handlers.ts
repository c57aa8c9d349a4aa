/** The handlers of the cluster commands (core/agent/cluster-commands.ts), one command on each line. */
export { mirrorHandlers } from "#replication/mirror/commands.ts"
export { regionHandlers } from "#replication/buckets/region-command.ts"
export { snapshotHandlers } from "#replication/snapshots/snapshot-command.ts"
export { statusHandlers } from "#replication/status/agent-status.ts"
export { storageHandlers } from "#replication/garbage-collection/storage-command.ts"
export { topicHandlers } from "#replication/topics/topic-command.ts"
