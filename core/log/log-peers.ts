/**
 * The interface through which a shard's log reaches other agents. It sends commands to the sequencer, and log updates,
 * pings and delegated tasks to any agent.
 *
 * It is implemented in core/peer, and unit tests use an in-memory implementation. The members are those in the
 * database's agent list when it was last read.
 */
import { Context, type Effect, Schema, type Scope } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type LastPage, type Share, type Window } from "./upkeep/window.ts"
import { type CommitLogError } from "./commit-log.ts"
import { type EpochHolder } from "./state/base-state.ts"
import { type RegionPreference } from "./sequencer/region-preference.ts"
import { type OrderedStream } from "./sequencer/command-queue.ts"

export interface LogMember extends EpochHolder {
  readonly nodeId: number
}

export class LogPeerError extends Schema.TaggedError<LogPeerError>()("LogPeerError", {
  reason: Schema.Literals([
    /** Nothing is listening at the agent's address, or a different process is. */
    "Gone",
    /** The agent does not respond. It may be dead, frozen, overloaded or partitioned. */
    "Unreachable"
  ]),
  member: Schema.String,
  cause: Schema.Defect()
}) {
  override get message(): string {
    return `agent ${this.member} is ${this.reason === "Gone" ? "gone" : "unreachable"}: ${String(this.cause)}`
  }
}

/** The sequencer's reply to a command. */
export type SubmitReply =
  /** The result is encoded as in command-bytes.ts. */
  | { readonly kind: "result"; readonly seq: number; readonly result: Uint8Array }
  /** The sequencer did not decide this command, and will not decide any later command on this stream. */
  | { readonly kind: "refused"; readonly why: string }
  | ({ readonly kind: "failed"; readonly why: string } & Pick<CommitLogError, "reason" | "outcome">)

export interface SubmittedCommand {
  /** The command is encoded as in command-bytes.ts. */
  readonly command: Uint8Array
  /** The newest epoch that the sender knows. A receiver that knows only an older epoch refuses the command. */
  readonly epoch: number
  /** True if the command commits a segment that has no quorum yet (sequencer/held-commands.ts). */
  readonly isEarly?: boolean
}

/** An author's report that the segment of an early command has reached its quorum. */
export interface QuorumReport {
  readonly segmentId: Uuid
  readonly ackedBuckets: ReadonlyArray<string>
}

/** Sends commands to one agent in call order. The first failure ends the stream. */
export interface SubmitStream {
  readonly send: (submitted: SubmittedCommand) => Effect.Effect<SubmitReply, LogPeerError>
  readonly reportQuorum: (report: QuorumReport) => Effect.Effect<void, LogPeerError>
  /** The listener is called once, when the stream can no longer send. */
  readonly onClosed: (listener: () => void) => void
}

/** The stream on which another agent's commands arrive. */
export interface IncomingStream extends OrderedStream {
  /** The region of the agent that sends the commands. */
  readonly region: string
  /** The number of commands from this stream that are waiting for their result. */
  waiting: number
  /** Calls the listener once when the stream closes. Returns a function that removes the listener. */
  readonly onClose: (listener: () => void) => () => void
}

/** A message with confirmed log rows from the sequencer. An update without rows is a heartbeat. */
export interface LogUpdate {
  readonly epoch: number
  /** The seq of the newest entry in the log. */
  readonly tailSeq: number
  readonly rows: ReadonlyArray<LogRow>
  /** The node ids of the agents to which the receiver must relay this update. */
  readonly relayTo: ReadonlyArray<number>
}

/** An agent's response to a ping. */
export interface Pong {
  readonly epoch: number
  readonly tailSeq: number
  /** True if the agent is the sequencer of this epoch and is making progress. */
  readonly isActing: boolean
  /** The nonce of the row at `tailSeq`. */
  readonly tailNonce: Uuid
  /** The highest format level that the agent can read (format-level.ts). */
  readonly formatLevel: number
}

export type WindowTask =
  | { readonly kind: "lists"; readonly window: Window }
  | { readonly kind: "pages"; readonly window: Window; readonly share: Share }

/** Work that the sequencer may delegate to another agent (upkeep/delegation.ts). */
export type UpkeepTask = WindowTask | { readonly kind: "checkpoint" }

/** A task, with the sequencer's epoch and the seq and nonce of its newest row. */
export interface TaskRequest {
  readonly epoch: number
  readonly seq: number
  readonly nonce: Uuid
  readonly task: UpkeepTask
}

export type TaskReply =
  /** The result is the number of lists or pages, or the seq of the checkpoint (0 if the checkpoint is invalid). */
  | { readonly kind: "done"; readonly result: number; readonly lastPages: ReadonlyArray<LastPage> }
  /** The agent may have performed a part of the task. */
  | { readonly kind: "failed"; readonly why: string }

export class LogPeers extends Context.Service<
  LogPeers,
  RegionPreference & {
    readonly self: LogMember
    /** Returns the live agents of all regions and agent groups, including this agent, in node id order. */
    readonly members: () => ReadonlyArray<LogMember>
    /** Returns the members, and the agents that serve only pinned topics. All of them read the log. */
    readonly allAgents: () => ReadonlyArray<LogMember>
    /** Opens a connection that closes with the scope. */
    readonly openStream: (member: LogMember) => Effect.Effect<SubmitStream, LogPeerError, Scope.Scope>
    /**
     * Returns the time at which this agent requested the current member list from the database. Agents that had left
     * the cluster by then are not in the list.
     */
    readonly membersRequestedAtMs: () => number
    /** Returns the time at which this agent's membership expires, based on its last renewal. */
    readonly memberUntilMs: () => number
    /**
     * Returns whether this agent is fenced, which means that it stays out of the member list because it cannot serve
     * clients. A fenced agent does not act as the sequencer either.
     */
    readonly isFenced: () => boolean
    readonly ping: (member: LogMember) => Effect.Effect<Pong, LogPeerError>
    /** Fails if the agent has not acknowledged the update within `limits.updateTimeoutMs`. */
    readonly sendUpdate: (member: LogMember, update: LogUpdate) => Effect.Effect<void, LogPeerError>
    readonly delegate: (member: LogMember, request: TaskRequest) => Effect.Effect<TaskReply, LogPeerError>
  }
>()("meridian/core/log/LogPeers") {}
