/** The identity of an agent, and the basic checks on whether another agent may connect [pure]. */
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { type PeerHello } from "./api/10000-peer-hello.ts"

export interface PeerIdentity {
  /** The name stays the same across restarts. */
  readonly name: string
  /** A random id for the process. */
  readonly session: Uuid
  readonly nodeId: number
  readonly region: string
  readonly zone: string
}

/** Copies only the identity fields, for example out of an AgentRecord. */
export const identityOf = ({ name, session, nodeId, region, zone }: PeerIdentity): PeerIdentity => {
  return { name, session, nodeId, region, zone }
}

/** Returns the reason for refusing a PeerHello, if any. peer-greeting.ts checks the proof of membership. */
export const refusalOf = (hello: RequestOf<typeof PeerHello>, clusterId: string) => {
  if (hello.clusterId !== clusterId) {
    return { errorCode: errorCodes.INCONSISTENT_CLUSTER_ID, errorMessage: "the agents belong to different clusters" }
  }
  const isNamed = hello.name !== "" && hello.name.length <= limits.agentNameLengthMax
  if (isNamed && hello.nodeId >= 0) return undefined
  return {
    errorCode: errorCodes.INVALID_REQUEST,
    errorMessage: "PeerHello must include a valid agent name and node id"
  }
}
