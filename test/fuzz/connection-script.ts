/**
 * An oracle that predicts and checks the outcome of a fuzzed connection.
 *
 * The prediction depends only on the bytes sent, which this module splits into frames and decodes separately from the
 * agent. It follows Kafka's rules:
 *
 * - Each request that can be decoded gets a response, in order, with the request's correlation id.
 * - A request that cannot be decoded closes the connection.
 * - A Produce request with acks=0 gets no response, and closes the connection if it fails.
 */
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { decodeCorrelationId, decodeRequestHeader, decodeResponse } from "#core/protocol/frame.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { isServed, makeRegistry } from "#core/protocol/registry.ts"
import { type Api } from "#core/protocol/schema.ts"
import { type FuzzPeer } from "./fuzz-peer.ts"
import { decodeRequest } from "../samples/kafka-requests.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"

export type Expected =
  | { readonly kind: "answer"; readonly api: Api; readonly version: number; readonly correlationId: number }
  /** A Produce request with acks=0. */
  | { readonly kind: "silence-or-close" }
  | { readonly kind: "close" }

export interface Expectation {
  readonly items: ReadonlyArray<Expected>
  readonly answers: number
  readonly mustClose: boolean
  /** The agent detects an invalid frame length at once, so it may close without responding to earlier requests. */
  readonly mayCloseAtOnce: boolean
}

/** Smallest frame that can be a request. */
const FRAME_BYTES_MIN = 8

/** Predicts the outcome for the whole byte stream of a connection. */
export const expectationOf = (stream: Buffer, frameBytesMax: number): Expectation => {
  const items: Array<Expected> = []
  let answers = 0
  let mustClose = false
  let mayCloseAtOnce = false
  for (let at = 0; stream.length - at >= 4 && !mayCloseAtOnce;) {
    const bytes = stream.readInt32BE(at)
    mayCloseAtOnce = bytes < FRAME_BYTES_MIN || bytes > frameBytesMax
    if (!mayCloseAtOnce && at + 4 + bytes > stream.length) break
    // After the first frame that closes the connection, only the length prefixes of later frames matter.
    if (!mustClose) {
      const item = mayCloseAtOnce ? CLOSE : expectedOf(stream.subarray(at + 4, at + 4 + bytes))
      items.push(item)
      if (item.kind === "answer") answers++
      mustClose = item.kind === "close"
    }
    at += 4 + bytes
  }
  return { items, answers, mustClose, mayCloseAtOnce }
}

/** The agent treats an API that has a schema but no handler as unknown. */
const SERVED = makeRegistry(servedApis)
const CLOSE: Expected = { kind: "close" }

const expectedOf = (frame: Buffer): Expected => {
  try {
    const header = decodeRequestHeader(frame, SERVED)
    const { apiKey, apiVersion: version, correlationId } = header
    if (apiKey === ApiVersions.key && !isServed(ApiVersions, version)) {
      return { kind: "answer", api: ApiVersions, version, correlationId }
    }
    const { api, body } = decodeRequest(frame, SERVED)
    if (apiKey === Produce.key && (body as { readonly acks: number }).acks === 0) return { kind: "silence-or-close" }
    return { kind: "answer", api, version, correlationId }
  } catch (error) {
    if (error instanceof ProtocolError) return CLOSE
    throw error
  }
}

/** Whether the connection has closed, or has received all expected responses. */
export const isDecided = (peer: FuzzPeer, expected: Expectation): boolean =>
  peer.endedBy !== undefined || (!expected.mustClose && peer.isAllSent && peer.answers.length >= expected.answers)

/** JoinGroup and SyncGroup. Their responses wait until the other members have joined or timed out. */
const WAITING_KEYS: ReadonlySet<number> = new Set([11, 14])

/** Whether the next response may wait for other clients, for up to the length of a rebalance. */
export const mayWait = (peer: FuzzPeer, expected: Expectation): boolean => {
  const next = expected.items.filter(({ kind }) => kind === "answer")[peer.answers.length]
  return next?.kind === "answer" && WAITING_KEYS.has(next.api.key)
}

/** Checks a closed connection against the prediction. Returns the problem, or undefined if there is none. */
export const problemOf = (
  peer: FuzzPeer,
  expected: Expectation,
  closings: ReadonlyArray<string>
): string | undefined => {
  const { items } = expected
  let next = 0
  for (const frame of peer.answers) {
    while (items[next]?.kind === "silence-or-close") next++
    const item = items[next]
    if (item === undefined || item.kind !== "answer") return "an answer to nothing that was asked"
    const wrong = answerProblem(frame, item)
    if (wrong !== undefined) return `answer ${next}: ${wrong}`
    next++
  }
  if (peer.strayBytes > 0 && peer.endedBy === "agent") return "the last answer is cut off"
  if (peer.endedBy === "peer") {
    return closings.length === 0 ? undefined : `the peer hung up, but the agent logged: ${closings.join("; ")}`
  }
  if (closings.length !== 1) return `closed with ${closings.length} log events: ${closings.join("; ")}`
  const isExcused = expected.mayCloseAtOnce || (items[next]?.kind ?? "answer") !== "answer"
  return isExcused ? undefined : `closed although item ${next} must be answered: ${closings[0]}`
}

const answerProblem = (frame: Buffer, item: Extract<Expected, { kind: "answer" }>): string | undefined => {
  const { api, version, correlationId } = item
  if (frame.length < 4) return "it has no correlation id"
  const found = decodeCorrelationId(frame)
  if (found !== correlationId) return `correlation id ${found}, expected ${correlationId}`
  try {
    decodeResponse({ api, version, frame })
    return undefined
  } catch (error) {
    return `${api.name} v${version}: ${String(error)}`
  }
}

/** Counts the frames that the agent has processed, whether it responded, stayed silent or closed the connection. */
export const framesDecided = (peer: FuzzPeer, expected: Expectation): number => {
  let left = peer.answers.length
  let decided = 0
  for (const item of expected.items) {
    if (item.kind === "answer" && left-- === 0) break
    decided++
  }
  return decided
}
