/**
 * Keeps every known address of a cluster, in the order in which to try them [pure].
 *
 * The user's bootstrap addresses come first, so a client that had to fail over returns to them automatically. The
 * brokers of the latest metadata come next. Brokers from older metadata come last. They are kept because one of them
 * may still be alive when all others are down. An address that has recently failed moves to the end, but a failure
 * never removes it.
 */
import { assert } from "#core/model/assert.ts"
import { PORT_MAX } from "#core/model/host.ts"

export interface Address {
  readonly host: string
  readonly port: number
}

/** Formats an address as `HOST:PORT`, with an IPv6 address in brackets. */
export const addressText = ({ host, port }: Address): string => `${host.includes(":") ? `[${host}]` : host}:${port}`

/** Parses `HOST:PORT`. Returns undefined if the text is not a valid address. */
export const parseAddress = (text: string): Address | undefined => {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:\s/]+)):(\d{1,5})$/.exec(text) ?? []
  const [host, port] = [bracketed ?? plain, Number(digits)]
  return host === undefined || port < 1 || port > PORT_MAX ? undefined : { host, port }
}

export class AddressBook {
  readonly #bootstrap: ReadonlyMap<string, Address>
  readonly #addressesMax: number
  readonly #failureCacheMs: number
  /** The addresses learned from metadata, newest last. */
  readonly #advertised = new Map<string, Address>()
  readonly #failedAtMs = new Map<string, number>()

  constructor(options: {
    readonly bootstrap: ReadonlyArray<Address>
    readonly addressesMax: number
    readonly failureCacheMs: number
  }) {
    assert(options.bootstrap.length > 0, "a client needs an address to begin with")
    this.#bootstrap = new Map(options.bootstrap.map((address) => [addressText(address), address]))
    this.#addressesMax = options.addressesMax
    this.#failureCacheMs = options.failureCacheMs
  }

  /** Adds the brokers of a metadata response. The most preferred broker must come first. */
  add(brokers: ReadonlyArray<Address>): void {
    for (const broker of brokers.toReversed()) {
      const key = addressText(broker)
      this.#advertised.delete(key)
      this.#advertised.set(key, broker)
    }
    for (const key of this.#advertised.keys()) {
      if (this.#advertised.size <= this.#addressesMax) break
      this.#advertised.delete(key)
      if (!this.#bootstrap.has(key)) this.#failedAtMs.delete(key)
    }
  }

  failed(address: Address, nowMs: number): void {
    const key = addressText(address)
    if (this.#bootstrap.has(key) || this.#advertised.has(key)) this.#failedAtMs.set(key, nowMs)
  }

  worked(address: Address): void {
    this.#failedAtMs.delete(addressText(address))
  }

  /** Returns all addresses in the order in which to try them. */
  inOrder(nowMs: number): ReadonlyArray<Address> {
    const all = new Map([...this.#bootstrap, ...[...this.#advertised].toReversed()])
    const hasFailed = (key: string): boolean => {
      const atMs = this.#failedAtMs.get(key)
      return atMs !== undefined && nowMs - atMs < this.#failureCacheMs
    }
    const [bad, good] = [[...all].filter(([key]) => hasFailed(key)), [...all].filter(([key]) => !hasFailed(key))]
    // The address that failed longest ago is the most likely to have recovered.
    bad.sort(([left], [right]) => this.#failedAtMs.get(left)! - this.#failedAtMs.get(right)!)
    return [...good, ...bad].map(([, address]) => address)
  }
}
