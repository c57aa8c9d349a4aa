/**
 * Writes IP addresses and subnets as strings of bits, after a letter for the family [pure]. A subnet contains an address
 * if the address's string starts with the subnet's. For example, 10.0.0.0/8 is `a00001010`.
 *
 * Node's BlockList is not used, because it finds IPv4 addresses in `::/0`, and cannot look up the subnets of an address.
 */
import { canonicalHost, canonicalIpv6 } from "./host.ts"

const isByte = (text: string): boolean => /^(0|[1-9]\d*)$/.test(text) && Number(text) < 256

const bitsOf = (numbers: ReadonlyArray<string>, radix: number, width: number): string =>
  numbers.map((number) => Number.parseInt(number, radix).toString(2).padStart(width, "0")).join("")

/** Returns undefined if the host is not an IP address. An IPv4-mapped address is an IPv4 address. */
export const addressBitsOf = (host: string): string | undefined => {
  const address = canonicalHost(host)
  const bytes = address.split(".")
  if (bytes.length === 4 && bytes.every(isByte)) return `a${bitsOf(bytes, 10, 8)}`
  const halves = canonicalIpv6(address)?.split("::")
  if (halves === undefined) return undefined
  const [head = "", tail = ""] = halves.map((half) => bitsOf(half.match(/\w+/g) ?? [], 16, 16))
  return `b${head}${tail.padStart(128 - head.length, "0")}`
}

/**
 * Returns undefined if the text is not `ADDRESS/LENGTH`. The notations are those of Kafka's ACLs: the address may have
 * further bits, a number with leading zeros is not octal, and an IPv4 subnet cannot be written as IPv6.
 */
export const subnetBitsOf = (cidr: string): string | undefined => {
  const { network, length } =
    (
      /^(?<network>[\d.]+)\/(?<length>\d\d?)$/.exec(cidr) ??
      /^(?=.*:)(?<network>\[[^/]+]|[^/[\]]+)\/(?<length>\+?\d+|-0+)$/.exec(cidr)
    )?.groups ?? {}
  if (network === undefined) return undefined
  const [bits, end] = [addressBitsOf(network.replaceAll(/\b0+\B/g, "")), 1 + Number(length)]
  const isMapped = network.includes(":") && bits?.startsWith("a")
  return bits === undefined || isMapped || end > bits.length ? undefined : bits.slice(0, end)
}
