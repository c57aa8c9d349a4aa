/**
 * Checks that the path of the database still refers to the file that was opened.
 *
 * If an open file is removed or replaced, it continues to exist without a name. Its connections keep writing data that
 * will never be read, and the next process that opens the path starts a second commit log. So this module compares the
 * identity (device and inode) of the path with the identity of the opened file. Once they differ, the connection is
 * permanently unusable, even if the original file is put back, because other processes may have written to a different
 * file in between. The write-ahead log file is checked in the same way. SQLite neither removes nor replaces that file
 * while a connection is open, so any change of its identity comes from outside.
 *
 * This module must never open the file itself, because closing any descriptor of the file would release the process's
 * locks on it.
 */
import { statSync } from "node:fs"
import { causeText } from "#core/model/text/cause-text.ts"
import type { FileIdentity, Failure, SqliteOptions } from "./messages.ts"
import { SqliteFailure } from "./open.ts"

const CHECK_INTERVAL_MS = 1_000

export class OpenedFile {
  readonly identity: FileIdentity
  private readonly file: string
  private readonly walIdentity: FileIdentity | undefined
  private lost: Failure | undefined = undefined
  private checkedAtMs: number

  /**
   * Must be called after the database has been opened and read. Throws if the file's identity differs from `before`.
   */
  constructor(file: string, before: FileIdentity | undefined) {
    const identity = readIdentity(file)
    if (identity === undefined || !isSame(before ?? identity, identity)) throw new SqliteFailure(lostFailure(file))
    this.file = file
    this.identity = identity
    this.walIdentity = readIdentity(walOf(file))
    this.checkedAtMs = performance.now()
  }

  /**
   * Returns the reason why the database must not be used, if there is one. The file is checked at most once per
   * `CHECK_INTERVAL_MS`, unless `must` is true.
   */
  problem(must: boolean): Failure | undefined {
    const nowMs = performance.now()
    if (this.lost !== undefined || (!must && nowMs - this.checkedAtMs < CHECK_INTERVAL_MS)) return this.lost
    this.checkedAtMs = nowMs
    try {
      const changed = this.changedPath()
      if (changed !== undefined) this.lost = lostFailure(changed)
      return this.lost
    } catch (error) {
      const why = causeText(error)
      return { reason: "Unavailable", outcome: "definite", message: `the database file cannot be checked: ${why}` }
    }
  }

  private changedPath(): string | undefined {
    if (!isSame(this.identity, readIdentity(this.file))) return this.file
    const wal = walOf(this.file)
    return this.walIdentity === undefined || isSame(this.walIdentity, readIdentity(wal)) ? undefined : wal
  }
}

/**
 * Returns the identity of the file before it is opened. Throws if an earlier database thread of this process had opened
 * a different file at this path.
 */
export const readIdentityBeforeOpening = ({ file, expected }: SqliteOptions): FileIdentity | undefined => {
  const identity = readIdentity(file)
  if (expected !== undefined && !isSame(expected, identity)) throw new SqliteFailure(lostFailure(file))
  return identity
}

const walOf = (file: string): string => `${file}-wal`

const readIdentity = (path: string): FileIdentity | undefined => {
  const stat = statSync(path, { bigint: true, throwIfNoEntry: false })
  return stat === undefined ? undefined : { device: stat.dev, inode: stat.ino }
}

const isSame = (one: FileIdentity, other: FileIdentity | undefined): boolean =>
  one.device === other?.device && one.inode === other.inode

const lostFailure = (path: string): Failure => ({
  reason: "Misconfigured",
  outcome: "definite",
  isFileLost: true,
  message: `the database file ${path} was removed or replaced while it was open; stop all agents, and put it back or run \`meridian metadata rebuild --config FILE\``
})
