/**
 * Normalizes IP addresses [pure]. Kafka compares hosts as text in Java's notation (`0:0:0:0:0:0:0:1`), which differs
 * from Node's (`::1`). Meridian treats all notations of an address as the same host. As in Kafka, host names are not
 * resolved.
 */

/** The highest TCP port. */
export const PORT_MAX = 65_535

export const DEFAULT_KAFKA_PORT = 9092

const IPV4_MAPPED = /^::ffff:([\da-f]{1,4}):([\da-f]{1,4})$/

/**
 * Formats an IPv6 address as in RFC 5952, without brackets or zone, and an IPv4-mapped address as IPv4. Any other text
 * is returned unchanged.
 */
export const canonicalHost = (host: string): string => {
  const address = canonicalIpv6(host)
  if (address === undefined) return host
  const halves = IPV4_MAPPED.exec(address)
    ?.slice(1)
    .map((half) => Number.parseInt(half, 16))
  return halves?.flatMap((half) => [half >> 8, half & 0xff]).join(".") ?? address
}

/** Formats an IPv6 address in hexadecimal groups, as in RFC 5952. Returns undefined for any other text. */
export const canonicalIpv6 = (host: string): string | undefined => {
  const written = host.includes(":") ? /^\[?([\da-f:.]+)(?:%[^\]]*)?\]?$/i.exec(host)?.[1] : undefined
  return written && URL.parse(`http://[${written}]`)?.hostname.slice(1, -1)
}

/** Returns the canonical host of an `address:port` string. */
export const hostOfPeer = (peer: string): string => canonicalHost(peer.slice(0, peer.lastIndexOf(":")))

export const isLoopback = (host: string): boolean => /^(localhost|::1|127(\.\d+){3})$/.test(canonicalHost(host))
