/**
 * Implements LogPeers (core/log/log-peers.ts), and the handlers for the same requests from other agents.
 *
 * Commands use a dedicated stream, so that a refused command also stops the commands after it. Pings, log updates
 * and delegated tasks use links.
 */
import { Effect } from "effect"
import {
  LogPeerError,
  type IncomingStream,
  type LogMember,
  type LogPeers,
  type SubmitReply,
  type TaskReply,
  type UpkeepTask
} from "#core/log/log-peers.ts"
import { type LogServer } from "#core/log/sequenced-log.ts"
import { type RegionPreference } from "#core/log/sequencer/region-preference.ts"
import { limits } from "#core/model/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput, type ResponseOf } from "#core/protocol/schema.ts"
import { PeerSubmit } from "./api/10001-peer-submit.ts"
import { PeerEntries } from "./api/10002-peer-entries.ts"
import { PeerPing } from "./api/10003-peer-ping.ts"
import { PeerUpkeep } from "./api/10012-peer-upkeep.ts"
import { PeerSubmitEarly } from "./api/10014-peer-submit-early.ts"
import { PeerQuorumReached } from "./api/10015-peer-quorum-reached.ts"
import { peerLimits } from "./limits.ts"
import { type PeerError } from "./peer-error.ts"
import { type PeerLinks, type TrafficClass } from "./peer-links.ts"
import { type PeerConnectionContext, type PeerHandlers } from "./peer-session.ts"
import { type OutageReport } from "#core/ports/database-outage.ts"

export const makeLogPeers = (parts: {
  readonly shard: number
  readonly preference: RegionPreference
  readonly directory: PeerDirectory["Service"]
  readonly links: PeerLinks["Service"]
}): LogPeers["Service"] => {
  const { shard, preference, directory, links } = parts
  // The cast is safe, because members come from the directory, which returns full agent records.
  const linkTo = (member: LogMember, traffic?: TrafficClass) => links.link(member as AgentRecord, traffic)
  const commandOptions = { timeoutMs: limits.commandResolveMs }
  return {
    self: directory.self,
    homeRegion: preference.homeRegion,
    secondaryRegion: preference.secondaryRegion,
    primaryRegion: preference.primaryRegion,
    bucketsOnlyRegions: preference.bucketsOnlyRegions,
    members: directory.allMembers,
    allAgents: directory.allAgents,
    membersRequestedAtMs: directory.askedAtMs,
    memberUntilMs: directory.memberUntilMs,
    isFenced: directory.isFenced,
    openStream: (member) =>
      Effect.map(Effect.mapError(links.openStream(member as AgentRecord), errorOf(member)), (connection) => ({
        onClosed: (listener) => void connection.onClosed(listener),
        send: ({ command, epoch, isEarly }) =>
          connection
            .request(isEarly === true ? PeerSubmitEarly : PeerSubmit, { shard, epoch, command }, commandOptions)
            .pipe(Effect.map(toReply), Effect.mapError(errorOf(member))),
        reportQuorum: ({ segmentId, ackedBuckets }) =>
          connection
            .request(PeerQuorumReached, { segmentId, ackedBuckets }, commandOptions)
            .pipe(Effect.asVoid, Effect.mapError(errorOf(member)))
      })),
    ping: (member) =>
      linkTo(member)
        .request(PeerPing, { shard }, { timeoutMs: limits.sequencerPingTimeoutMs })
        .pipe(Effect.mapError(errorOf(member))),
    delegate: (member, { task, ...row }) =>
      linkTo(member, "groups")
        .request(PeerUpkeep, { shard, ...row, ...taskFieldsOf(task) }, { timeoutMs: peerLimits.upkeepTimeoutMs })
        .pipe(Effect.map(toTaskReply), Effect.mapError(errorOf(member))),
    sendUpdate: (member, { epoch, tailSeq, rows, relayTo }) =>
      linkTo(member)
        .request(PeerEntries, { shard, epoch, tailSeq, relayTo, rows }, { timeoutMs: limits.updateTimeoutMs })
        .pipe(Effect.asVoid, Effect.mapError(errorOf(member)))
  }
}

/** Returns the handlers for log requests from other agents. */
export const makeLogHandlers = (
  shard: number,
  server: LogServer["Service"],
  outageReport: () => OutageReport
): Pick<PeerHandlers, "submit" | "submitEarly" | "quorumReached" | "entries" | "ping" | "upkeep"> => {
  const streams = new WeakMap<PeerConnectionContext, IncomingStream>()
  const streamOf = (from: PeerConnectionContext): IncomingStream =>
    streams.getOrInsert(from, { region: from.peer.region, isRefused: false, waiting: 0, onClose: from.onClose })
  const submit = (request: RequestOf<typeof PeerSubmit>, from: PeerConnectionContext, isEarly: boolean) =>
    request.shard === shard
      ? Effect.map(server.submit({ ...request, isEarly }, streamOf(from)), toResponse)
      : Effect.succeed(refusal(`this agent does not serve shard ${request.shard}`))
  return {
    submit: (request, from) => submit(request, from, false),
    submitEarly: (request, from) => submit(request, from, true),
    quorumReached: (report, from) =>
      Effect.sync(() => {
        server.quorumReached(report, streamOf(from))
        return {}
      }),
    entries: (request) =>
      Effect.sync(() => {
        if (request.shard !== shard) return { errorCode: errorCodes.INVALID_REQUEST, appliedSeq: 0 }
        const rows = request.rows.map((row) => ({ shard, ...row }))
        return { errorCode: errorCodes.NONE, appliedSeq: server.update({ ...request, rows }) }
      }),
    ping: () => Effect.sync(() => ({ ...server.ping(), ...outageReport() })),
    upkeep: (request) => {
      const { epoch, seq, nonce } = request
      const task = taskOf(request)
      if (request.shard !== shard || task === undefined) {
        const why = `this agent does not perform task ${request.task} for shard ${request.shard}`
        return Effect.succeed(toTaskResponse({ kind: "failed", why }))
      }
      return Effect.map(server.perform({ epoch, seq, nonce, task }), toTaskResponse)
    }
  }
}

const errorOf =
  (member: LogMember) =>
  (error: PeerError): LogPeerError => {
    const isGone = error.reason === "Refused" || error.reason === "Foreign"
    return new LogPeerError({ reason: isGone ? "Gone" : "Unreachable", member: member.name, cause: error.message })
  }

/** Maps the reason and outcome of a failed command to the error code that is sent between agents. */
const FAILURES = [
  [errorCodes.COORDINATOR_NOT_AVAILABLE, "Unavailable", "definite"],
  [errorCodes.REQUEST_TIMED_OUT, "Unavailable", "indefinite"],
  [errorCodes.THROTTLING_QUOTA_EXCEEDED, "Overloaded", "definite"],
  [errorCodes.UNKNOWN_SERVER_ERROR, "LogStopped", "definite"]
] as const

type Response = ResponseInput<typeof PeerSubmit>

const refusal = (why: string): Response => failureOf(errorCodes.NOT_COORDINATOR, why)

const failureOf = (errorCode: number, why: string): Response => ({
  errorCode,
  errorMessage: why.slice(0, limits.errorMessageLengthMax),
  seq: -1,
  answer: Buffer.alloc(0)
})

const toResponse = (reply: SubmitReply): Response => {
  switch (reply.kind) {
    case "result":
      return { errorCode: errorCodes.NONE, errorMessage: null, seq: reply.seq, answer: reply.result }
    case "refused":
      return refusal(reply.why)
    case "failed": {
      const found = FAILURES.find(([, reason, outcome]) => reason === reply.reason && outcome === reply.outcome)
      return failureOf(found?.[0] ?? errorCodes.REQUEST_TIMED_OUT, reply.why)
    }
  }
}

const toReply = ({ errorCode, errorMessage, seq, answer }: ResponseOf<typeof PeerSubmit>): SubmitReply => {
  if (errorCode === errorCodes.NONE) return { kind: "result", seq, result: answer }
  const why = errorMessage ?? `error ${errorCode}`
  if (errorCode === errorCodes.NOT_COORDINATOR) return { kind: "refused", why }
  const known = FAILURES.find(([code]) => code === errorCode)
  return { kind: "failed", reason: known?.[1] ?? "Unavailable", outcome: known?.[2] ?? "indefinite", why }
}

/** A kind's index is its number in requests, so the order must not change. */
const TASK_KINDS = ["checkpoint", "lists", "pages"] as const
const NO_PARTITION = { topicId: UUID_ZERO, partition: 0 }

const taskFieldsOf = (task: UpkeepTask) => {
  const { first, last } = task.kind === "pages" ? task.share : { first: NO_PARTITION, last: NO_PARTITION }
  return {
    task: TASK_KINDS.indexOf(task.kind),
    ...(task.kind === "checkpoint" ? { after: 0, through: 0 } : task.window),
    firstTopicId: first.topicId,
    firstPartition: first.partition,
    lastTopicId: last.topicId,
    lastPartition: last.partition
  }
}

const taskOf = (request: RequestOf<typeof PeerUpkeep>): UpkeepTask | undefined => {
  const kind = TASK_KINDS[request.task]
  if (kind === undefined || kind === "checkpoint") return kind && { kind }
  const window = { after: request.after, through: request.through }
  if (kind === "lists") return { kind, window }
  const first = { topicId: request.firstTopicId, partition: request.firstPartition }
  const last = { topicId: request.lastTopicId, partition: request.lastPartition }
  return { kind, window, share: { first, last } }
}

const toTaskResponse = (reply: TaskReply): ResponseInput<typeof PeerUpkeep> => {
  if (reply.kind === "done")
    return { errorCode: errorCodes.NONE, errorMessage: null, result: reply.result, lastPages: reply.lastPages }
  const errorMessage = reply.why.slice(0, limits.errorMessageLengthMax)
  return { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE, errorMessage, result: 0 }
}

const toTaskReply = ({ errorCode, errorMessage, result, lastPages }: ResponseOf<typeof PeerUpkeep>): TaskReply =>
  errorCode === errorCodes.NONE
    ? { kind: "done", result, lastPages }
    : { kind: "failed", why: errorMessage ?? `error ${errorCode}` }
