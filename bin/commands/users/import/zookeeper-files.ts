/**
 * Reads Kafka's users from ZooKeeper's data directory: the newest snapshot, then the transactions after it. Numbers are
 * big endian. Byte strings and lists start with their length as an i32.
 *
 *     snapshot.ZXID  header (16 bytes) · sessions (12 bytes each) · ACL lists · nodes · the path "/" · Adler-32 of it all, i64
 *     node           path · data · ACL and stat (68 bytes)
 *     log.ZXID       header (16 bytes) · then each: Adler-32 i64 · transaction as bytes · "B"; zeros after the last
 *     transaction    session i64 · cxid i32 · zxid i64 · time i64 · type i32 · its fields
 */
import { basename } from "node:path"
import { type UserCredential } from "#core/security/authentication/credentials.ts"
import { FileReader } from "./file-reader.ts"
import { credentialsInConfigs } from "./zookeeper-configs.ts"

const HEADER_BYTES = 16
const SESSION_BYTES = 12
const NODE_TAIL_BYTES = 68
const TYPES = { error: -1, create: 1, delete: 2, setData: 5, multi: 14, create2: 15 } as const

/** Captures the chroot of a Kafka cluster and the URL-encoded user name. */
const USER_PATH = /^(.*)\/config\/users\/([^/]+)$/
const FILE_NAME = /^(?:snapshot|log)\.([0-9a-f]+)(?:\.gz|\.snappy)?$/

const OTHER_WAY = "give the output of kafka-configs --zookeeper HOST:PORT/CHROOT --describe --entity-type users"

/** The data of each user's node, by path. */
type Nodes = Map<string, string>
type Take = (count: number) => Buffer

export const isZooKeeperFile = (path: string): boolean => FILE_NAME.test(basename(path))

/**
 * Returns the transaction id (zxid) in a file's name. For a snapshot, it is the last transaction that the snapshot is
 * certain to contain. For a log, it is the first transaction.
 */
const zxidOf = (path: string): bigint => BigInt(`0x${FILE_NAME.exec(basename(path))![1]}`)

export const credentialsInZooKeeper = (paths: ReadonlyArray<string>): ReadonlyArray<UserCredential> => {
  const sorted = paths.toSorted((left, right) => Number(zxidOf(left) - zxidOf(right)))
  const snapshot = sorted.findLast((path) => basename(path).startsWith("snapshot"))
  const logs = sorted.filter((path) => basename(path).startsWith("log"))
  if (snapshot === undefined || logs.length === 0) {
    throw new Error(
      "ZooKeeper's snapshot.* and log.* files are both needed: give one directory with those of dataDir and dataLogDir"
    )
  }
  const nodes = nodesInSnapshot(snapshot)
  const first = logs.findLastIndex((path) => zxidOf(path) <= zxidOf(snapshot))
  for (const log of logs.slice(Math.max(first, 0))) replay(nodes, log, zxidOf(snapshot))
  const chroots = new Set(nodes.keys().map((path) => USER_PATH.exec(path)![1] || "/"))
  if (chroots.size > 1)
    throw new Error(`it contains users of several clusters (${[...chroots].join(", ")}): ${OTHER_WAY}`)
  return [...nodes].flatMap(([path, configs]) =>
    credentialsInConfigs(decodeURIComponent(USER_PATH.exec(path)![2]!), configs)
  )
}

const nodesInSnapshot = (snapshot: string): Nodes => {
  using file = new FileReader(snapshot)
  let checksum = 1
  const take: Take = (count) => {
    const bytes = file.take(count)
    checksum = adler32(bytes, checksum)
    return bytes
  }
  if (take(HEADER_BYTES).toString("latin1", 0, 4) !== "ZKSN")
    throw new Error(`${snapshot} is compressed, or is not a snapshot: ${OTHER_WAY}`)
  take(int(take) * SESSION_BYTES)
  for (let lists = int(take); lists > 0; lists--) skipAclList(take)
  const nodes: Nodes = new Map()
  for (let path = text(take); path !== "/"; path = text(take)) {
    setNode(nodes, path, bytes(take))
    take(NODE_TAIL_BYTES)
  }
  if (file.take(8).readUInt32BE(4) !== checksum) throw file.damaged()
  return nodes
}

/** An ACL list has an id, followed by the permissions, scheme and name of each entry. */
const skipAclList = (take: Take): void => {
  take(8)
  for (let entries = int(take); entries > 0; entries--) for (const field of [int, text, text]) field(take)
}

const replay = (nodes: Nodes, log: string, afterZxid: bigint): void => {
  using file = new FileReader(log)
  if (file.take(HEADER_BYTES).toString("latin1", 0, 4) !== "ZKLG") throw file.damaged()
  while (file.bytesLeft > 0) {
    const checksum = file.take(8).readUInt32BE(4)
    const transaction = bytes((count) => file.take(count))
    if (checksum === 0 && transaction.length === 0) return
    if (adler32(transaction) !== checksum || file.take(1).toString() !== "B") throw file.damaged()
    if (transaction.readBigInt64BE(12) > afterZxid) apply(nodes, transaction.readInt32BE(28), transaction.subarray(32))
  }
}

const apply = (nodes: Nodes, type: number, fields: Buffer): void => {
  let position = 0
  const take: Take = (count) => fields.subarray(position, (position += count))
  if (type === TYPES.create || type === TYPES.create2 || type === TYPES.setData) setNode(nodes, text(take), bytes(take))
  else if (type === TYPES.delete) nodes.delete(text(take))
  else if (type === TYPES.multi) {
    const parts = Array.from({ length: int(take) }, () => ({ type: int(take), fields: bytes(take) }))
    if (parts.every((part) => part.type !== TYPES.error)) for (const part of parts) apply(nodes, part.type, part.fields)
  }
}

const setNode = (nodes: Nodes, path: string, data: Buffer): void => {
  if (USER_PATH.test(path)) nodes.set(path, data.toString())
}

const int = (take: Take): number => take(4).readInt32BE()
/** ZooKeeper encodes null as the length -1, which is read as an empty buffer. */
const bytes = (take: Take): Buffer => take(Math.max(int(take), 0))
const text = (take: Take): string => bytes(take).toString()

const ADLER_MODULUS = 65_521

/** `seed` is the checksum of the preceding bytes. */
const adler32 = (data: Buffer, seed = 1): number => {
  let [low, high] = [seed & 0xffff, seed >>> 16]
  for (const byte of data) {
    low = (low + byte) % ADLER_MODULUS
    high = (high + low) % ADLER_MODULUS
  }
  return high * 0x10000 + low
}
