/**
 * Encodes and decodes the log record `classic` of a classic group [pure]. It uses the format of versioned-record.ts.
 *
 *     protocol_type generation protocol leader [members]
 *       members => member_id instance_id client_id client_host rebalance_timeout_ms session_timeout_ms
 *                  subscription assignment
 */
import { array, bytes, data, int32, string } from "#core/protocol/schema.ts"
import { type GroupSnapshot } from "./group-types.ts"
import { decodeVersioned, encodeVersioned } from "./versioned-record.ts"

export const CLASSIC_GROUP_KEY = "classic"

const ClassicGroupRecord = data({
  name: "ClassicGroupRecord",
  versions: "0",
  flexible: "0+",
  fields: {
    protocolType: string({ nullable: true }),
    generation: int32(),
    protocol: string({ nullable: true }),
    leader: string({ nullable: true }),
    members: array({
      memberId: string(),
      instanceId: string({ nullable: true }),
      clientId: string(),
      clientHost: string(),
      rebalanceTimeoutMs: int32(),
      sessionTimeoutMs: int32(),
      subscription: bytes(),
      assignment: bytes()
    })
  }
})

export const encodeGroupSnapshot = (snapshot: GroupSnapshot): Uint8Array =>
  encodeVersioned(ClassicGroupRecord, snapshot)

/** Decodes a group's record, or throws `ProtocolError`. Byte fields in the result are copies. */
export const decodeGroupSnapshot = (record: Uint8Array): GroupSnapshot => {
  const { members, ...group } = decodeVersioned(ClassicGroupRecord, record)
  return {
    ...group,
    members: members.map((member) => ({
      ...member,
      subscription: new Uint8Array(member.subscription),
      assignment: new Uint8Array(member.assignment)
    }))
  }
}
