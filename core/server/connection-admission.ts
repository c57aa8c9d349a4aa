/**
 * Limits client connections, in total and per address (core/config/connection-limits.ts).
 *
 * The limits may change at any time. Lowering a limit does not close open connections.
 */
import { type ConnectionLimits } from "#core/config/connection-limits.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { Tally } from "#core/model/collections/tally.ts"

/** Optional connections may start only in the first half of a limit, and must fit into the second. */
export const isAmple = (limit: number, { open, more }: { readonly open: number; readonly more: number }): boolean =>
  2 * Math.max(open, more) <= limit

export class ConnectionAdmission {
  private readonly limits: () => ConnectionLimits
  private readonly byAddress = new Tally<string>()
  private count = 0

  constructor(limits: () => ConnectionLimits) {
    this.limits = limits
  }

  /**
   * Admits a connection. `peer` is the client's address and port. Returns a function to call when the connection ends,
   * or undefined if the connection is refused.
   */
  admit(peer: string): (() => void) | undefined {
    const { connectionsMax, perAddressMax, byAddress } = this.limits()
    const address = hostOfPeer(peer)
    const ofAddress = this.byAddress.of(address)
    if (this.count >= connectionsMax || ofAddress >= (byAddress.get(address) ?? perAddressMax)) return undefined
    this.count += 1
    this.byAddress.add(address, 1)
    return () => {
      this.count -= 1
      this.byAddress.add(address, -1)
    }
  }

  /** Returns whether the limits leave ample room for this many more connections from the peer's address. */
  hasRoom(peer: string, connections: number): boolean {
    const { connectionsMax, perAddressMax, byAddress } = this.limits()
    const address = hostOfPeer(peer)
    return (
      isAmple(connectionsMax, { open: this.count, more: connections }) &&
      isAmple(byAddress.get(address) ?? perAddressMax, { open: this.byAddress.of(address), more: connections })
    )
  }

  /** The used part of the limit on all connections, or undefined if no connection is allowed. */
  get usage(): number | undefined {
    const { connectionsMax } = this.limits()
    return connectionsMax === 0 ? undefined : this.count / connectionsMax
  }
}
