/** Parses subnets that are written as ZONE=CIDR, and finds the zone of an address [pure]. */
import { isIP } from "node:net"
import { addressBitsOf, subnetBitsOf } from "#core/model/address-prefix.ts"
import { type OrProblem } from "#core/model/problem.ts"

export interface Subnet {
  readonly zone: string
  readonly prefixBits: number
  readonly has: (address: string) => boolean
}

export const parseSubnet = (written: string): OrProblem<Subnet> => {
  const [, zone, network = "", bits] = /^([^=]+)=([^/%]+)\/(\d{1,3})$/.exec(written) ?? []
  if (zone === undefined || isIP(network) === 0) return "write ZONE=CIDR, such as use1-az1=10.0.0.0/20"
  const prefix = subnetBitsOf(`${network}/${bits}`)
  if (prefix === undefined)
    return `the prefix is longer than the address: write at most /${addressBitsOf(network)!.length - 1}`
  return { zone, prefixBits: Number(bits), has: (address) => addressBitsOf(address)?.startsWith(prefix) === true }
}

/**
 * Returns a function that finds the zone of the smallest subnet that contains an address. The result does not depend on
 * the order of `written`, even if agents contradict each other. Values that only a newer agent can parse are skipped.
 */
export const makeZoneFinder = (written: ReadonlyArray<string>): ((address: string) => string | undefined) => {
  const subnets = [...new Set(written)]
    .toSorted()
    .map(parseSubnet)
    .filter((subnet) => typeof subnet !== "string")
    .toSorted((left, right) => right.prefixBits - left.prefixBits)
  return (address) => subnets.find(({ has }) => has(address))?.zone
}
