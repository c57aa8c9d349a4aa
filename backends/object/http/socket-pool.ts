/** The sockets that one thread keeps open to one bucket. Worker threads load this file. */
import * as http from "node:http"
import * as tls from "node:tls"
import dns from "node:dns"
import { type TcpNetConnectOpts } from "node:net"
import { limits } from "#core/model/limits.ts"
import type { ProxyVariables } from "#backends/object/store-access.ts"
import { TunnelAgent } from "#backends/proxy-tunnels.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { allowDiversions } from "./body-diversion.ts"

/** These options are plain data, so that the main thread can send them to a worker thread. */
export interface SocketPoolOptions {
  readonly protocol: string
  /** An IPv6 address has no brackets. */
  readonly hostname: string
  readonly port: string
  readonly proxy: ProxyVariables | undefined
  readonly isIpv6First: boolean
  readonly connectMs: number
  readonly idleMs: number
}

export class SocketPool {
  readonly options: SocketPoolOptions
  /** Node's agents set TCP_NODELAY, and resume TLS sessions. */
  readonly agent: http.Agent

  constructor(options: SocketPoolOptions) {
    const shared: http.AgentOptions = {
      ...(options.isIpv6First ? IPV6_FIRST : ANY_FAMILY),
      keepAlive: true,
      maxSockets: limits.storeSocketsMax,
      maxFreeSockets: limits.storeSocketsMax,
      // The most recently used socket is reused first, so that surplus sockets can time out. The timeout closes only
      // idle sockets. On a socket that is in use, it only emits an event.
      scheduling: "lifo",
      timeout: options.idleMs,
      proxyEnv: options.proxy
    }
    this.options = options
    this.agent =
      options.protocol === "https:"
        ? new TunnelAgent({ ...shared, secureContext: makeSecureContext() })
        : new http.Agent(shared)
    allowDiversions(this.agent)
  }

  get isEmpty(): boolean {
    const { sockets, freeSockets, requests } = this.agent
    return Object.keys({ ...sockets, ...freeSockets, ...requests }).length === 0
  }
}

const FASTEST_CIPHER = "TLS_AES_128_GCM_SHA256"

/** All sockets of a pool share one context. It allows the same ciphers as the process, but offers the fastest first. */
const makeSecureContext = (): tls.SecureContext => {
  const ciphers = tls.DEFAULT_CIPHERS.split(":")
  ciphers.sort((one, other) => Number(other === FASTEST_CIPHER) - Number(one === FASTEST_CIPHER))
  return tls.createSecureContext({ ciphers: ciphers.join(":") })
}

/**
 * Controls how a connection to a store chooses among the addresses of its host name.
 *
 * By default, Node tries the addresses one after another, and gives up on each one except the last after 250 ms. That
 * is less than a round trip between distant regions. A distant bucket would be reached only at its last address, and
 * not at all if this machine has no route for that address's family (IPv4 or IPv6).
 */
type ConnectOptions = Pick<TcpNetConnectOpts, "autoSelectFamilyAttemptTimeout" | "lookup">

export const ANY_FAMILY: ConnectOptions = { autoSelectFamilyAttemptTimeout: objectStoreLimits.storeAttemptMs }

/**
 * Tries IPv6 first, because IPv4 packets may be dropped silently, for example behind an egress-only gateway. If IPv6
 * has no route, the attempt fails immediately and IPv4 is tried next.
 */
export const IPV6_FIRST: ConnectOptions = {
  autoSelectFamilyAttemptTimeout: objectStoreLimits.storeIpv6AttemptMs,
  lookup: (host, options, callback) => dns.lookup(host, { ...options, order: "ipv6first" }, callback)
}
