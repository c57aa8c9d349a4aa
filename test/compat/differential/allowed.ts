/**
 * The allowed differences between Meridian's responses and Apache Kafka's, with their reasons. A full run fails if an
 * entry matches nothing, which keeps the lists up to date.
 */
import { CLIENT_LIMIT_CONFIGS } from "#core/config/client-limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { UNANSWERED } from "./player.ts"

export interface Allowed {
  /**
   * Matches `API vN TITLE/path/of/the/field`. If an error code differs, Kafka's code and Meridian's follow the path.
   * Only the steps of written sequences have a title (`Step.what`).
   */
  readonly where: RegExp
  /** Restricts the entry to certain values. `their` is Kafka's value, and `our` is Meridian's. */
  readonly when?: (their: unknown, our: unknown) => boolean
  readonly reason: string
}

const inBoth: ReadonlyArray<Allowed> = [
  {
    where: /^OffsetFetch v\d.*\/committedLeaderEpoch$/,
    when: (their, our) => Number(their) > 0 && our === -1,
    reason: "an epoch above 0 comes from another cluster, and would stall some of the clients that report no name"
  },
  {
    where: /^OffsetForLeaderEpoch v\d( o-\w+, epoch [1-9]\d*| of a partition twice)?\/.*\/(leaderEpoch|endOffset)$/,
    when: (their, our) => Number(their) === -1 && Number(our) >= 0,
    reason: "Kafka resets a consumer whose position has another cluster's epoch. Meridian lets it keep the position"
  },
  {
    where:
      /^EndTxn v5( generation 2, (aborted: commit with the previous epoch|timeout, late, to commit))?\/errorCode 48 90$/,
    reason:
      "a commit that follows its transaction's abort gets PRODUCER_FENCED, from which Kafka Streams recovers. " +
      "Kafka 4.3 returns INVALID_TXN_STATE, which is a bug (KAFKA-20785)"
  },
  {
    where: /^(CreateTopics|DescribeConfigs) v\d.*\/min\.insync\.replicas\/(configSource|synonyms)/,
    reason: "Kafka keeps this one as a dynamic config of the cluster; ours has no effect and is a default"
  },
  {
    where: /^CreateTopics v7( validated: [^/]*)?\/topics\/[^/]+\/topicId$/,
    reason: "Kafka makes up an id for a topic that is only validated; we give none"
  }
]

const inWritten: ReadonlyArray<Allowed> = [
  {
    where: /^ApiVersions v\d plain\/apiKeys\/\d+\/minVersion$/,
    when: (their, our) => Number(their) > 0 && our === 0,
    reason: "Meridian also serves the old versions of Kafka 3.9"
  },
  {
    where: /^ApiVersions v(\d plain\/apiKeys\/\d+\/maxVersion$|5 )/,
    reason: "version 5 is of Kafka 4.4: clients say in it which cluster they mean"
  },
  {
    where: /^ApiVersions v[34] plain\/(supported|finalized)Features/,
    reason: "Meridian does not list features that it lacks, such as streams groups, because clients would select them"
  },
  {
    where: /^Metadata v1[23] by neither/,
    reason: "Kafka fails with an internal error on a topic without name and id; we say INVALID_TOPIC_EXCEPTION"
  },
  {
    where: /^Metadata v1[23] by id and by name\/topics/,
    reason: "Kafka forgets the topics that are asked by name beside others by id; we answer both"
  },
  {
    where: /^Metadata v\d+ of a topic to be created\//,
    reason: "Kafka says UNKNOWN_TOPIC_OR_PARTITION first and creates then; we create at once, which saves a retry"
  },
  {
    where: /^Metadata v\d+ of a colliding topic\//,
    reason: "for the same reason Kafka cannot say that the name will never do; we say INVALID_TOPIC_EXCEPTION"
  },
  {
    where: /^CreateTopics v\d (validated|created): two replicas\//,
    reason: "replication is the bucket set's matter: any factor from 1 on is accepted, however many agents there are"
  },
  {
    where: /^Create(Topics|Partitions) v\d .*assigned to an unknown broker\//,
    reason: "any agent serves any partition: brokers of an assignment are checked for their form only"
  },
  {
    where: /^DescribeConfigs v\d of broker ""\/results\/\/configs/,
    reason: "the cluster has no dynamic configs of its own"
  },
  {
    where: /^AlterConfigs v\d of a broker's loggers\/.*errorMessage/,
    reason: "an agent has no loggers to be set; we say how its level is"
  },
  {
    where: /^IncrementalAlterConfigs v\d of a group: .*errorMessage/,
    when: (their, our) => String(our).replace(/\. The allowed range is \d+ to \d+\.$/, "") === their,
    reason: "Kafka's message only names the broker config with the limit, and Meridian adds the allowed range"
  },
  {
    where: new RegExp(
      `^IncrementalAlterConfigs v\\d decided of \\w+: (${CLIENT_LIMIT_CONFIGS.map(({ name }) => RegExp.escape(name)).join("|")})=`
    ),
    when: (their) =>
      their === errorCodes.INVALID_REQUEST || String(their).startsWith("Cannot update these configs dynamically"),
    reason: "Meridian can change the limits for clients while it runs, and Kafka needs a restart"
  },
  {
    where: /^IncrementalAlterConfigs v\d of nobody's metrics\/.*errorMessage/,
    reason: "clients are not asked for their metrics: there are no subscriptions, with or without a name"
  },
  {
    where: /^IncrementalAlterConfigs v\d decided of \w+: max\.[\w.]+\.per\.principal=(-1|0|x)\//,
    reason: "Kafka has no limits per principal, and takes any value for a name that it does not know"
  },
  {
    where: /^IncrementalAlterConfigs v\d decided of one: meridian\.default\.placement=/,
    reason: "the default placement applies to the whole cluster, and Kafka accepts any name that it does not know"
  },
  {
    where: /^IncrementalAlterConfigs v\d decided of \w+: meridian\.inline\.(auto|max)\.bytes\.per\.second=/,
    reason: "the inline rates are numbers for the whole cluster, and Kafka accepts any name that it does not know"
  },
  {
    where: /^IncrementalAlterConfigs v\d decided of one: sasl\.enabled\.mechanisms=GSSAPI\//,
    reason:
      "Kafka would disable the other mechanisms. Only the topology does that in Meridian, so it refuses the change"
  },
  {
    where: /^DescribeConfigs v\d twice the same\/results/,
    reason: "a resource that is named twice is described once, so that an answer stays in proportion to its question"
  },
  {
    where: /^((Produce|DeleteRecords) v\d+ of no partition|ListOffsets v\d+ of nothing)\/(responses|topics)/,
    reason: "Kafka leaves a topic out of which no partition was asked; we name it, with no partitions"
  },
  {
    where: /^Produce v\d+ of a (partition|topic) twice\/responses/,
    reason: "Kafka acknowledges both batches of a partition and keeps the last; we keep both and answer as asked"
  },
  {
    where: /^Produce v\d+ result: batch length 2147483647\/.*\/errorCode/,
    reason: "Kafka overflows and says UNKNOWN_SERVER_ERROR; we say INVALID_RECORD"
  },
  {
    where: /^Produce v\d+ stricter: /,
    reason: "what is stored must be readable and countable for all time (core/records/validate-batch.ts)"
  },
  {
    where: /^Produce v\d+ (idempotent|result: producer with|transactional duplicate).*\/logAppendTimeMs/,
    reason: "with a duplicate in a CreateTime topic Kafka tells the batch's largest timestamp; we say -1, as before"
  },
  {
    where: /^Produce v\d+ idempotent \d+, (half of the second|its other half|older than five batches)\/.*\/errorCode/,
    reason:
      "Kafka says OUT_OF_ORDER_SEQUENCE_NUMBER of what was accepted, but is none of the last five batches, and ends the " +
      "producer; we say DUPLICATE_SEQUENCE_NUMBER, a success without an offset (docs/internals/decisions/0015)"
  },
  {
    where: /^Produce v\d+ (of no bytes|result: ).*\/logStartOffset/,
    reason: "Kafka tells the log's start with some errors of a batch; we do with all"
  },
  {
    where: /^Fetch v\d+ negative bytes /,
    reason: "Kafka fails on negative limits with UNKNOWN_SERVER_ERROR; to us they are 0"
  },
  {
    where: /^Fetch v\d+ last epoch 1\//,
    reason: "Kafka resets a consumer whose last epoch it never had; our logs never diverge, so that it may go on"
  },
  {
    where: /^ListOffsets v9 -3: .*\/(timestamp|offset|leaderEpoch)/,
    reason:
      "Kafka tells of the record with the largest timestamp also where it is deleted, as long as its file is there; we tell " +
      "of the largest that can be read"
  },
  {
    where: /^DescribeLogDirs v\d .*\/(logDir|totalBytes|usableBytes)/,
    reason: "there is no directory, and nobody knows how much a bucket holds"
  },
  {
    where: /^OffsetForLeaderEpoch v\d o-(codecs|empty), epoch -2\//,
    reason:
      "Kafka takes any epoch below its first for one that ended at the start; no epoch is negative, we say unknown"
  }
]

const inTransactions: ReadonlyArray<Allowed> = [
  {
    where: /^DescribeProducers v0.*\/lastTimestamp$/,
    when: (_, our) => our === "now",
    reason: "Meridian reports when a producer's last batch was committed, and Kafka the timestamp of that batch"
  },
  {
    where: /^IncrementalAlterConfigs v\d decided of \w+: transaction(\.max\.timeout|al\.id\.expiration)\.ms=/,
    reason: "Meridian can change these two configs while it runs, and Kafka needs a restart"
  },
  {
    where: /^Produce v\d+ second batch with a wrong transactional id\//,
    reason: "Kafka checks the transactional id only for a transaction's first batch in a partition, and Meridian always"
  },
  {
    where: /^\w+ v\d+ generation \d, ongoing: bump epoch with the (previous|next) epoch\//,
    reason:
      "Kafka aborts the open transaction before it checks the epoch of an InitProducerId request. Meridian rejects the " +
      "request first, so that a zombie cannot abort its successor's transaction"
  },
  {
    where:
      /^OffsetFetch v9 after (a direct commit during a transaction|the later of two transactions), requireStable\//,
    reason: "a pending offset that a later commit has overtaken can never take effect, so Meridian does not wait for it"
  },
  {
    where: /^DescribeProducers v0 (generation \d, timeout, [^/]*|of a marker without records)\/.*\/activeProducers$/,
    reason: "a partition keeps no state for a producer that has never written a record to it"
  },
  {
    where:
      /^(DescribeTransactions v0 .*deleted topics, before the commit\/.*\/topics$|Fetch v12 .*in the recreated topic\/)/,
    reason: "a transaction refers to its topics by id. Kafka uses names, and so writes a marker to a recreated topic"
  },
  {
    where: /^Fetch v12 of a marker with LogAppendTime\/.*\/attributes$/,
    reason: "a marker's timestamp is always the commit time, and its type is always CreateTime"
  },
  {
    where:
      /^(Fetch v12 after an admin's abort\/.*\/producerEpoch$|\w+ v\d in the rest of a transaction that an admin aborted\/)/,
    reason:
      "an admin's abort ends the whole transaction and bumps the epoch. Kafka aborts it in one partition, and lets the " +
      "producer commit it in the others"
  },
  {
    where: /^ListOffsets v9 after a marker without an open transaction\/.*\/offset$/,
    reason: "Meridian writes no marker if there is no transaction to abort"
  },
  {
    where: /^WriteTxnMarkers v\d to commit\/.*\/errorCode 0 42$/,
    reason:
      "only a producer can commit its transaction. In Kafka, coordinators use this request to write commit markers"
  }
]

/** These differences also occur in the security matrix. */
export const inAllShareResponses: ReadonlyArray<Allowed> = [
  {
    where: /^Share(Fetch|Acknowledge)\b.*\/currentLeader\/leader(Id|Epoch)$/,
    when: (_, our) => our === -1,
    reason: "Meridian sends no leader hints. Kafka leaves the fields at 0 unless the leader has changed"
  },
  {
    where: /^ShareGroup(Heartbeat|Describe)\b.*\/(member|group|assignment)Epoch$/,
    when: (their, our) => Number(our) > 0 && their === Number(our) + 1,
    reason: "a new share group has the epoch 0, and in Kafka the epoch 1"
  }
]

const inShareGroups: ReadonlyArray<Allowed> = [
  ...inAllShareResponses,
  {
    where: /^ShareGroupHeartbeat v1 with the previous epoch\/assignment$/,
    reason: "a member with its previous epoch has missed a response, so Meridian sends the assignment again"
  },
  {
    where: /^ShareAcknowledge v\d without batches\/responses$/,
    reason: "Kafka lists a partition without batches only if another one has batches. Meridian always lists it"
  },
  {
    where: /^DescribeShareGroupOffsets v1 when all records are finished\/.*\/startOffset$/,
    when: (their, our) => Number(their) < 12 && our === 12,
    reason: "Kafka reports the start offset from before the last acknowledgement, and Meridian the current one"
  },
  {
    where: /^ShareFetch v2 with batch_optimized\/.*\/lastOffset$/,
    when: (their, our) => their === 5 && our === 3,
    reason: "the sequencer locks offsets without knowing the batches, so an acquisition may end within a batch"
  },
  {
    where: /^ShareFetch v2 with a small BatchSize\/.*\/acquiredRecords$/,
    reason: "Meridian ignores BatchSize, and returns adjacent offsets as one range"
  },
  {
    where: /^JoinGroup v9 of a share group, as a member\/memberId$/,
    reason: "Meridian returns the member id of a refused request, as it does with other errors"
  }
]

const inGenerated: ReadonlyArray<Allowed> = [
  {
    where: /^Metadata v[78]\b.*\/leaderEpoch$/,
    when: (their, our) => their === 0 && our === -1,
    reason: "every other response has no epoch, so that Java 2.1 to 2.3 forgets the epoch of a mirror's source"
  },
  {
    where: /^IncrementalAlterConfigs v\d\/.*\/errorCode (-1|40) 42$/,
    reason:
      "Kafka fails on an operation that it does not know, after a look at those before it; we say INVALID_REQUEST at once"
  },
  {
    where: /^Fetch v\d+\/responses\/.*\/abortedTransactions$/,
    reason: "Kafka says null instead of none where the answer was full before it came to the partition"
  },
  {
    where: /^ListOffsets v[1-6]\/.*\/errorCode 35 3$/,
    reason:
      "a time that the version cannot ask for is refused where there is a partition to ask; Kafka refuses it first"
  },
  {
    where: /^Produce v\d+\/.*\/errorCode 3 21$/,
    reason: "with wrong acks nothing is looked up, so that partitions which do not exist are refused for the acks too"
  },
  {
    where: /^OffsetFetch v\d+\/.*\/committedOffset$/,
    when: (their, our) => Number(their) < -1 && our === -1,
    reason: "a negative offset is kept as -1: to clients any of them means that there is none"
  },
  {
    where: /^SyncGroup v\d$/,
    when: (their, our) =>
      their === UNANSWERED && (our as { errorCode?: number }).errorCode === errorCodes.UNKNOWN_MEMBER_ID,
    reason: "who leaves while it waits for its assignment is told so; Kafka forgets the request"
  }
]

/** These labels occur in the old versions too. The entries for the newer versions have the reasons. */
const AS_IN_NEWER_VERSIONS = [
  "CreateTopics v1 created: two replicas/",
  "CreateTopics v1 created: assigned to an unknown broker/",
  "DescribeConfigs v0 twice the same/results",
  "DescribeLogDirs v0 of none/logDir",
  "OffsetForLeaderEpoch v1 o-empty, epoch 1/topics/endOffset",
  "OffsetForLeaderEpoch v1 o-empty, epoch -2/",
  "Fetch v12 after an admin's abort/records/producerEpoch",
  "ListOffsets v9 after a marker without an open transaction/topics/offset",
  "WriteTxnMarkers v0 to commit/markers/errorCode 0 42"
]

const inOldVersions: ReadonlyArray<Allowed> = [
  ...[...inBoth, ...inWritten, ...inTransactions].filter(({ where }) =>
    AS_IN_NEWER_VERSIONS.some((label) => where.test(label))
  ),
  {
    where: /^CreateTopics v7\/topics\/[^/]+\/configs$/,
    reason: "Kafka 3.9 has three more topic configs. The replay against Kafka 4 compares this response"
  },
  {
    where: /^DescribeConfigs v0 .*\/isDefault$/,
    when: (their, our) => their === false && our === true,
    reason: "Kafka 3.9 never sets the field, so a tool would take every default for an override"
  },
  {
    where: /^DescribeConfigs v0 .*\/message\.timestamp\.after\.max\.ms\/value$/,
    reason: "Kafka 4.0 has changed this default"
  },
  {
    where: /^ListOffsets v0 o-\w+ at (\d|now - \d).*\/oldStyleOffsets$/,
    when: (their, our) => String(their) === "" && String(our) !== "",
    reason: "Kafka compares the time with that of its segment files, which are new. Meridian searches the records"
  },
  {
    where: /^ListOffsets v0 a partition twice\//,
    reason: "a repeated partition is refused as in later versions, because each search can read from a bucket"
  },
  {
    where: /^OffsetFetch v0 of (what is absent\/topics\/r2\/partitions|no partition\/topics)$/,
    reason: "the refusal lists the partitions as they were requested. Kafka omits repetitions and empty topics"
  }
]

export const allowed = {
  old: inOldVersions,
  written: [...inBoth, ...inWritten, ...inTransactions, ...inShareGroups],
  generated: [...inBoth, ...inGenerated]
}
