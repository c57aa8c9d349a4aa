/** The APIs that the group coordinator serves, in order of their keys. Other agents proxy these requests to it. */
import { type GroupApi } from "#core/groups/coordinator/group-api.ts"
import { offsetCommitApi } from "../handlers/08-offset-commit.ts"
import { joinGroupApi } from "../handlers/11-join-group.ts"
import { heartbeatApi } from "../handlers/12-heartbeat.ts"
import { leaveGroupApi } from "../handlers/13-leave-group.ts"
import { syncGroupApi } from "../handlers/14-sync-group.ts"
import { describeGroupsApi } from "../handlers/15-describe-groups.ts"
import { listGroupsApi } from "../handlers/16-list-groups.ts"
import { txnOffsetCommitApi } from "../handlers/28-txn-offset-commit.ts"
import { deleteGroupsApi } from "../handlers/42-delete-groups.ts"
import { offsetDeleteApi } from "../handlers/47-offset-delete.ts"
import { consumerGroupHeartbeatApi } from "../handlers/68-consumer-group-heartbeat.ts"
import { consumerGroupDescribeApi } from "../handlers/69-consumer-group-describe.ts"
import { shareGroupHeartbeatApi } from "../handlers/76-share-group-heartbeat.ts"

export const groupApis = [
  offsetCommitApi,
  joinGroupApi,
  heartbeatApi,
  leaveGroupApi,
  syncGroupApi,
  describeGroupsApi,
  listGroupsApi,
  txnOffsetCommitApi,
  deleteGroupsApi,
  offsetDeleteApi,
  consumerGroupHeartbeatApi,
  consumerGroupDescribeApi,
  shareGroupHeartbeatApi
] as unknown as ReadonlyArray<GroupApi>
