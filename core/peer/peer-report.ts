/** Requests the status reports of other agents, and serves this agent's own (api/10008-peer-report.ts). */
import { Effect } from "effect"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { PeerReport } from "./api/10008-peer-report.ts"
import { peerLimits } from "./limits.ts"
import { type PeerLinks, type PeerAddress } from "./peer-links.ts"
import { type PeerHandlers } from "./peer-session.ts"
import { type PeerDenials } from "./api/10010-peer-denials.ts"

interface NoResponse {
  readonly kind: "silent"
  readonly why: string
  /** The process no longer listens at its address. Any other silent agent may only be busy. */
  readonly hasExited?: true
}

/** The report is empty while the agent is starting. */
export type PeerReportResponse = { readonly kind: "report"; readonly report: Buffer } | NoResponse

export const requestReport = (
  links: PeerLinks["Service"],
  agent: PeerAddress,
  waitMs: number,
  api: typeof PeerReport | typeof PeerDenials = PeerReport
): Effect.Effect<PeerReportResponse> =>
  Effect.map(requestWithin(links, agent, { api, request: {}, waitMs }), (sent) =>
    sent.kind === "response" ? { kind: "report", report: sent.response.report } : sent
  )

/**
 * Sends a request for an operator, and returns within `waitMs`. The request itself has a longer timeout, because a
 * request that times out can close the connection, which also carries group requests.
 */
export const requestWithin = <A extends Api>(
  links: PeerLinks["Service"],
  agent: PeerAddress,
  { api, request, waitMs }: { readonly api: A; readonly request: RequestInput<A>; readonly waitMs: number }
): Effect.Effect<{ readonly kind: "response"; readonly response: ResponseOf<A> } | NoResponse> =>
  links
    .link(agent, "groups")
    .request(api, request, { timeoutMs: peerLimits.reportTimeoutMs })
    .pipe(
      Effect.match({
        onSuccess: (response) => ({ kind: "response", response }) as const,
        onFailure: ({ reason }): NoResponse => ({
          kind: "silent",
          why: WHYS[reason],
          ...((reason === "Refused" || reason === "Foreign") && { hasExited: true })
        })
      }),
      Effect.timeoutOrElse({
        duration: waitMs,
        orElse: () => Effect.succeed<NoResponse>({ kind: "silent", why: `no response within ${waitMs} ms` })
      })
    )

const WHYS = {
  Refused: "its port is closed: the process has exited",
  Unreachable: "it cannot be reached",
  TimedOut: "it does not respond",
  Closed: "it closed the connection",
  Foreign: "another process is listening at its address",
  Denied: "proof of membership fails between it and this agent: see their logs, and security.peers",
  Malformed: "its response is malformed",
  Overloaded: "too many requests are waiting for it"
} as const

/** `report` must return immediately, without I/O. It returns undefined while the agent is starting. */
export const makeReportHandler =
  (report: () => Buffer | undefined): PeerHandlers["report"] =>
  () =>
    Effect.sync(() => ({ report: report() ?? Buffer.alloc(0) }))
