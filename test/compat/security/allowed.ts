/**
 * The allowed differences between Meridian's responses to the matrix and Apache Kafka's, with their reasons. `where`
 * matches a label of recording.ts followed by a field path.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Allowed, inAllShareResponses } from "../differential/allowed.ts"
import { CLOSED } from "../differential/player.ts"

export const allowed: ReadonlyArray<Allowed> = [
  {
    where: /\/errorMessage$/,
    when: (their, our) => {
      const operation = /^User:\w+ needs the operation (\w+) on the cluster$/.exec(String(our))?.[1]
      // Kafka 3.9 does not name the operation.
      if (their === "Request … is not authorized.") return operation !== undefined
      return their === `Request … needs ${operation?.toUpperCase()} permission.`
    },
    reason: "Kafka's message is a dump of the request; ours names the principal"
  },
  {
    where: /^Login \| (a handshake|SCRAM-SHA-256, first message) alone .*\/request$/,
    when: (_, our) => our === CLOSED,
    reason:
      "another request in the middle of a login is not decoded; Kafka answers ILLEGAL_SASL_STATE before it hangs up"
  },
  {
    where: /^Login \| again, a handshake alone .*\/request$/,
    reason: "a session that has not expired is served during its re-authentication"
  },
  {
    where: /^(Login \| again, by another mechanism .*\/handshake 2\/|SaslHandshake, an unknown mechanism \| no right)/,
    reason:
      "a re-authentication by another mechanism is told UNSUPPORTED_SASL_MECHANISM; Kafka hangs up without a reason"
  },
  {
    where: /^Metadata, creating topics \| Describe Topic, Create \w+ .*\/~own-missing\/errorCode$/,
    when: (_, our) => our === errorCodes.NONE,
    reason: "Kafka says UNKNOWN_TOPIC_OR_PARTITION first and creates then; we create at once"
  },
  {
    where: /^DescribeQuorum, .* \| Describe Cluster /,
    when: (_, our) => our === errorCodes.UNSUPPORTED_VERSION,
    reason: "there is no quorum of controllers"
  },
  {
    where: /^Offset(Commit|Fetch), .* \| v0\/.*\/errorCode$/,
    when: (_, our) => our === errorCodes.UNSUPPORTED_VERSION,
    reason: "offsets in ZooKeeper are refused for every caller. Kafka first checks some permissions"
  },
  {
    where: /^DescribeConfigs, of a group in old versions .*\/errorCode$/,
    when: (_, our) => our === errorCodes.GROUP_AUTHORIZATION_FAILED,
    reason: "Kafka 3.9 has no group configs. Meridian checks the permission, as in later versions"
  },
  {
    where: /^DescribeConfigs, of a group in old versions \| DescribeConfigs Group \| v0\/~own\//,
    reason: "Kafka 3.9 has no group configs. Meridian describes them to a caller with the permission"
  },
  {
    where: /^Metadata, .* \| v[78]\/.*\/leaderEpoch$/,
    when: (their, our) => their === 0 && our === -1,
    reason: "a client with these versions may be an old Java client, whose epoch alternates between -1 and 0"
  },
  ...inAllShareResponses,
  {
    where:
      /^Share\w+, in another principal's session \| a reader \| v\d\/(errorCode|acquisitionLockTimeoutMs|responses)$/,
    when: (_, our) => our === errorCodes.SHARE_SESSION_NOT_FOUND || our === 0 || JSON.stringify(our) === "[]",
    reason: "a share session belongs to the principal that opened it. In Kafka, any reader of the group can use it"
  },
  {
    where: /^Share\w+, in another principal's session \| a reader \| afterwards\/\d\/lag$/,
    when: (their, our) => their === 0 && our === 1,
    reason: "a principal cannot accept the records of another principal's session"
  },
  {
    where: /^AlterShareGroupOffsets, .*\/topicId$/,
    when: (_, our) => our === "zero",
    reason: "Kafka returns the id of a denied topic, and so reveals that the topic exists"
  }
]
