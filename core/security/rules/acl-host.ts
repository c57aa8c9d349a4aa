/** The host of an ACL [pure]. As in Kafka 4.4, it is `*`, an IP address or a subnet. */
import { addressBitsOf, subnetBitsOf } from "#core/model/address-prefix.ts"
import { WILDCARD } from "./acl.ts"

/** An older agent stores the ACL of a subnet, and ignores it. */
export const SUBNET_ACLS_FORMAT = { level: 8 }

export const isSubnet = (host: string): boolean => host.includes("/")

/** No client connects from 0.0.0.0 or `::`. */
const UNSPECIFIED = new Set(["0.0.0.0", "::"].map(addressBitsOf))

/** Returns the bits with which the address of a matching client starts, or undefined if no client can match. */
export const hostPrefixOf = (host: string): string | undefined => {
  if (host === WILDCARD) return ""
  const prefix = isSubnet(host) ? subnetBitsOf(host) : addressBitsOf(host)
  return UNSPECIFIED.has(prefix) ? undefined : prefix
}

export const HOST_ADVICE = "write *, a client's IP address, or a subnet such as 10.0.0.0/8 or 2001:db8::/32"
