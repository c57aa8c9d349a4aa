/** The log's record that the cluster enforces ACLs [pure]. core/security/authorization/stated-mode.ts maintains it. */
import { hasFeature } from "#core/log/format/format-level.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type Configured } from "../configs/format.ts"

/** This reserved broker and its config are a stored format. */
export const ACCESS_RESOURCE: ConfigResource = { type: "broker", name: "access" }
const [MODE, ENFORCE] = ["acl.mode", "enforce"]

export const ENFORCEMENT_RECORDED: Configured = {
  kind: "configured",
  resource: ACCESS_RESOURCE,
  configs: [[MODE, ENFORCE]]
}

/** A log that has not been migrated may lack the record, so its ACLs count instead. */
export const mayEnforceAcls = (state: LogState): boolean =>
  state.configsOf(ACCESS_RESOURCE).get(MODE) === ENFORCE ||
  (!hasFeature(state, "recordedAclMode") && state.security.acls.rows.size > 0)
