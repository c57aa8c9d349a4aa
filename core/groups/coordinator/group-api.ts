/**
 * The definition of a group API, used both by the agent that the client is connected to and by the coordinator.
 *
 * Each API is defined next to its handler, and core/agent/kafka-dispatcher.ts collects them all.
 */
import { type Effect } from "effect"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type ActingCoordinator } from "./acting-coordinator.ts"
import { type ConsumerGroupSettings } from "#core/groups/rules/consumer/consumer-types.ts"
import { type RequestOrigin } from "./commit-order.ts"

export const UNKNOWN_ORIGIN: RequestOrigin = { connectionId: "", requestNumber: 0, sentAfterSeq: 0 }

export interface GroupClient {
  readonly apiVersion: number
  /** Empty if the client sent none. */
  readonly clientId: string
  /** The client's address in Kafka's format: `/127.0.0.1`. */
  readonly clientHost: string
  readonly principal: string
  /** The seq that the client's agent had applied when the request arrived (core/server/request.ts). */
  readonly seenSeq: number
  /** Only the offset commits of clients have an origin. */
  readonly origin?: RequestOrigin | undefined
}

/** The groups in the log state of an agent that is not their coordinator. */
export interface StoredGroups {
  readonly recordsOf: (groupId: string) => ReadonlyMap<string, Uint8Array>
  readonly settingsOf: (groupId: string) => ConsumerGroupSettings
}

export interface GroupApi<A extends Api = Api> {
  readonly api: A
  /**
   * Whether the request is safe to send twice. If so, it is resent when its coordinator is lost, and the client notices
   * nothing.
   */
  readonly isRepeatable: boolean
  /**
   * Handles the request at the coordinator. It starts synchronously, so that the requests of a connection keep their
   * order. The returned effect waits for the response. That effect must not refer to the request's bytes, because their
   * buffer is reused while it waits.
   */
  readonly handle: (
    request: RequestOf<A>,
    coordinator: ActingCoordinator,
    client: GroupClient
  ) => Effect.Effect<ResponseInput<A>>
  /**
   * Returns a function that builds a response with one error for the whole request. That function must not refer to the
   * request's bytes, because their buffer is reused.
   */
  readonly refusalOf: (request: RequestOf<A>, apiVersion: number) => (errorCode: number) => ResponseInput<A>
  /**
   * Returns the response that any agent gives during a database outage (outage-responses.ts), or undefined if the request
   * needs a coordinator. It must not read byte fields of the request.
   */
  readonly duringOutage?: (request: RequestOf<A>, groups: StoredGroups) => ResponseInput<A> | undefined
}

export const defineGroupApi = <const A extends Api>(definition: GroupApi<A>): GroupApi<A> => definition
