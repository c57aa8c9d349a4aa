/**
 * Parses the hosts and ports of a PostgreSQL URL by the rules of libpq, so that `psql` reaches the same servers [pure].
 *
 *     a:5433,[::1]:5434,c        each host has its own port, and the default is 5432
 *     ?host=a,b&port=5433        the parameters override the URL's hosts and ports; a single port applies to all hosts
 *
 * Error messages do not quote a host, because it may be part of a misplaced password.
 */
import { PORT_MAX } from "#core/model/host.ts"
import { type OrProblem } from "#core/model/problem.ts"

export interface PostgresAddress {
  readonly host: string
  readonly port: number
}

/** The hosts and ports as they are written. An omitted one is empty. */
interface HostList {
  readonly hosts: ReadonlyArray<string>
  readonly ports: ReadonlyArray<string>
}

export const URL_EXAMPLE = "postgres://USER:PASSWORD@HOST:5432/DATABASE"
const DEFAULT_PORT = 5432
const HOST_AND_PORT = /^(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]]*))(?::([0-9]*))?$/
const HOST = /^(?:[^\s:;@/[\]]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*)$/

const itemsOf = (list: string): ReadonlyArray<string> => list.split(",").map((item) => item.trim())

/** Splits the part of a URL between `@` and the path. */
export const hostListOf = (text: string): OrProblem<HostList> => {
  const matches = itemsOf(text).map((item) => HOST_AND_PORT.exec(item))
  if (!matches.every((match) => match !== null)) {
    return `has no usable host and port: write ${URL_EXAMPLE} (commas between hosts, and % escapes for / ? # @ : in the password)`
  }
  return {
    hosts: matches.map(([, bracketed, plain]) => bracketed ?? plain ?? ""),
    ports: matches.map((match) => match[3] ?? "")
  }
}

/** Returns at least one address. */
export const addressesOf = (
  listed: HostList,
  parameters: ReadonlyMap<string, string>
): OrProblem<ReadonlyArray<PostgresAddress>> => {
  const [hostParameter, portParameter] = [parameters.get("host"), parameters.get("port")]
  const hosts = hostParameter === undefined ? listed.hosts : itemsOf(hostParameter)
  const ports = portParameter === undefined ? listed.ports : itemsOf(portParameter)
  if (hosts.length === 1 && hosts[0] === "") return `names no host: write ${URL_EXAMPLE}`
  if (ports.length > 1 && ports.length !== hosts.length) {
    return `has ${ports.length} ports, which is not the number of hosts: write one port for all hosts, or one for each`
  }
  const addresses: Array<PostgresAddress> = []
  for (const [index, host] of hosts.entries()) {
    const address = addressOf(host, ports[index] ?? ports[0] ?? "")
    if (typeof address === "string") return address
    if (addresses.some((other) => other.host === host && other.port === address.port)) {
      return `repeats a server as host number ${index + 1}: name each server once`
    }
    addresses.push(address)
  }
  return addresses
}

const addressOf = (host: string, digits: string): OrProblem<PostgresAddress> => {
  if (host === "") return "has an empty entry in its list of hosts: remove the extra comma"
  if (host.startsWith("/")) return "names a Unix socket, which is not supported: write a host name or an IP address"
  if (!HOST.test(host)) return "has an invalid host: write HOST:PORT,HOST:PORT, or host=HOST,HOST&port=PORT,PORT"
  const port = digits === "" ? DEFAULT_PORT : Number(digits)
  const isValid = /^[0-9]*$/.test(digits) && port >= 1 && port <= PORT_MAX
  return isValid ? { host, port } : `has the port ${digits}: write one from 1 to ${PORT_MAX}`
}
