/**
 * Checks that a SQLite database is on a local disk.
 *
 * SQLite's write-ahead log needs memory that is shared by all processes that use the database, which a network file
 * system cannot provide. Network file systems are recognised by their Linux type number (linux/magic.h). Other
 * operating systems are not checked. A new database on a network file system is refused. The check gives only a warning
 * if the database already has data, or if the type does not show whether the disk is local.
 */
import { statfsSync, statSync } from "node:fs"
import { dirname } from "node:path"

const NETWORKS: ReadonlyMap<number, string> = new Map([
  [0x6969, "NFS"],
  [0x517b, "SMB"],
  [0xfe534d42, "SMB"],
  [0xff534d42, "SMB"],
  [0x5346414f, "AFS"],
  [0x00c36400, "CephFS"],
  [0x0bd00bd0, "Lustre"],
  [0x47504653, "GPFS"],
  [0x19830326, "BeeGFS"]
])

/** File systems that may be backed by a local disk, by the disk of a virtual machine's host, or by a network. */
const UNKNOWN: ReadonlyMap<number, string> = new Map([
  [0x65735546, "FUSE"],
  [0x01021997, "9P"],
  [0x786f4256, "a VirtualBox shared folder"]
])

const FIX =
  "put it on a local disk of the machine that runs all the agents, or specify a database server in metadata.url (postgres://…)"

/** Either the warnings about a database that can be used, or the reason why no database may be created at the path. */
export type Host = { readonly warnings: ReadonlyArray<string> } | { readonly refusal: string }

/**
 * Must be called before the file is opened, because opening creates it. `type` is the type number of the file system.
 */
export const checkHost = (file: string, type = readFileSystemType(file)): Host => {
  const warnings: Array<string> = []
  const network = NETWORKS.get(type ?? 0)
  if (network !== undefined) {
    const why = `${file} is on a network file system (${network}), where SQLite can lose committed data: ${FIX}`
    const hasData = (statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0
    if (!hasData) return { refusal: why }
    warnings.push(why)
  }
  const unknown = UNKNOWN.get(type ?? 0)
  if (unknown !== undefined) {
    warnings.push(
      `${file} is on ${unknown}. If that is backed by a network, SQLite can lose committed data. In that case, ${FIX}`
    )
  }
  return { warnings }
}

/** Returns undefined if the operating system does not report the type. */
const readFileSystemType = (file: string): number | undefined => {
  if (process.platform !== "linux") return undefined
  try {
    return statfsSync(dirname(file)).type
  } catch {
    return undefined
  }
}
