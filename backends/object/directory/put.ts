/**
 * Writes an object to a directory bucket: it writes a temporary file, and then links the file to its final name.
 *
 * Invariant: link(2) provides put-if-absent, across processes and machines. It either creates a name that refers to the
 * complete body, or fails because the name exists. Nothing is visible before the link, so a crash at any point leaves
 * either the whole object or none of it, and at worst a temporary file. With fsync, the body is on disk before it gets
 * its name, and the name is on disk before the put completes. To replace an object, the put renames the temporary file
 * over the object instead, so the name always refers to one complete body.
 *
 * Without fsync, a small put makes five system calls: open, write, link, close and unlink. These calls block, and run on one
 * of the bucket's own threads (worker.ts), because dispatching each call to libuv's threads costs three times as much
 * CPU as the call itself.
 */
import { type Stats, constants } from "node:fs"
import { directoriesOf } from "#backends/object/key-directories.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { makeDirectory, requireBucketBlocking, syncDirectory, temporaryPath, type DirectoryBucket } from "./bucket.ts"
import { blockingCalls, type DirectoryCall } from "./call.ts"
import { DirectoryFault, isAbsence, unavailable, invalidRequest } from "./error.ts"
import type { PutMode } from "#backends/object/request-check.ts"
import { ChunkCursor } from "#backends/chunk-cursor.ts"
import type { DirectoryPut } from "./messages.ts"
import { errnoOf } from "#backends/errno.ts"

const { open, writev, fdatasync, link, rename, fstat, stat, close, unlink } = blockingCalls

export const putFile = async (
  bucket: DirectoryBucket,
  { key, chunks, mode }: DirectoryPut,
  call: DirectoryCall<void>
): Promise<void> => {
  const file: PutFile = { temporary: temporaryPath(bucket), key, mode, descriptor: -1, isLinkSent: false }
  try {
    await openTemporary(bucket, file)
    writeAll(file.descriptor, chunks)
    if (bucket.fsync) fdatasync(file.descriptor)
    await linkFinal(bucket, file, call)
    if (bucket.fsync) await syncDirectories(bucket, key)
    call.succeed()
  } catch (error) {
    const cause = bucket.fsync && error instanceof NameTaken ? await syncTaken(bucket, key, error) : error
    call.fail({ key, changing: file.isLinkSent, cause })
  }
  if (file.descriptor >= 0) cleanUp(file)
}

/** A leftover temporary file is removed when the bucket is next opened. */
const cleanUp = (file: PutFile): void => {
  try {
    close(file.descriptor)
  } finally {
    try {
      unlink(file.temporary)
    } catch {
      // The error does not affect the result of the put.
    }
  }
}

/**
 * Writes all bytes at the descriptor's position. One system call may write only some of the bytes, because a long list
 * of chunks is split (`IOV_MAX`) and file systems may do short writes. `writeOnce` is a parameter so that tests can
 * simulate short writes.
 */
export const writeAll = (
  descriptor: number,
  chunks: ReadonlyArray<Uint8Array>,
  writeOnce: WriteOnce = writev
): void => {
  const body = new ChunkCursor(chunks)
  let idleWrites = 0
  while (body.bytesLeft > 0) {
    const bytesWritten = writeSome(descriptor, body.peek(objectStoreLimits.directoryWriteBytes), writeOnce)
    if (bytesWritten < 0 || bytesWritten > body.bytesLeft) {
      throw unavailable(`a write reported an impossible result: ${bytesWritten} of ${body.bytesLeft} bytes`)
    }
    idleWrites = bytesWritten === 0 ? idleWrites + 1 : 0
    if (idleWrites >= objectStoreLimits.directoryIdleWritesMax) {
      throw unavailable(`${idleWrites} consecutive writes made no progress`)
    }
    body.skip(bytesWritten)
  }
}

export type WriteOnce = (descriptor: number, chunks: ReadonlyArray<Uint8Array>) => number

interface PutFile {
  readonly temporary: string
  readonly key: string
  readonly mode: PutMode
  /** The descriptor is -1 until the temporary file has been opened. */
  descriptor: number
  isLinkSent: boolean
}

class NameTaken extends DirectoryFault {
  constructor(path: string) {
    super("AlreadyExists", `${path} exists`)
  }
}

const openTemporary = async (bucket: DirectoryBucket, file: PutFile): Promise<void> => {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL
  try {
    file.descriptor = open(file.temporary, flags, 0o644)
  } catch (error) {
    if (!isAbsence(error)) throw error
    requireBucketBlocking(bucket)
    await makeDirectory(file.temporary.slice(0, file.temporary.lastIndexOf("/")))
    file.descriptor = open(file.temporary, flags, 0o644)
  }
}

const writeSome = (descriptor: number, chunks: ReadonlyArray<Uint8Array>, writeOnce: WriteOnce): number => {
  try {
    return writeOnce(descriptor, chunks)
  } catch (error) {
    if (errnoOf(error) === "EAGAIN") return 0
    throw error
  }
}

/**
 * Gives the temporary file its final name. Missing directories are created, and created again if another call, such as
 * deleteMany, removes them in the meantime.
 */
const linkFinal = async (bucket: DirectoryBucket, file: PutFile, call: DirectoryCall<void>): Promise<void> => {
  const path = `${bucket.directory}/${file.key}`
  for (let attempt = 1; ; attempt++) {
    if (call.isAbandoned()) throw unavailable("the call was cancelled before the object got its name")
    try {
      file.isLinkSent = true
      if (file.mode === "replacing") rename(file.temporary, path)
      else link(file.temporary, path)
      return
    } catch (error) {
      if (errnoOf(error) === "EEXIST") return settleTaken(path, file)
      if (!isAbsence(error)) throw error
      // A network file system may retransmit a rename whose response was lost. The second attempt then fails because
      // the file already has its new name, so check whether the name refers to our file.
      if (file.mode === "replacing" && isNamed(path, file)) return
      // The name was not created, so if the next steps fail, the put has certainly had no effect.
      file.isLinkSent = false
      requireBucketBlocking(bucket)
      if (attempt >= objectStoreLimits.directoryLinkAttemptsMax || errnoOf(error) === "ENOTDIR") throw error
      await makeDirectories(bucket, file.key)
    }
  }
}

/**
 * Handles a link that failed because the name exists. A network file system retransmits a link whose response was lost,
 * and then reports `EEXIST` for our own file. So the put has succeeded if the name refers to the inode of our temporary
 * file. If the name is a directory, the error is not `AlreadyExists`, because the caller might then try to read the
 * directory as an object.
 */
const settleTaken = (path: string, file: PutFile): void => {
  const taken = stat(path)
  if (isOwn(taken, file)) return
  if (taken.isFile()) throw new NameTaken(path)
  throw invalidRequest(`key "${file.key}" is a directory of other keys`)
}

const isOwn = ({ ino, dev }: Stats, file: PutFile): boolean => {
  const own = fstat(file.descriptor)
  return ino === own.ino && dev === own.dev
}

const isNamed = (path: string, file: PutFile): boolean => {
  try {
    return isOwn(stat(path), file)
  } catch (error) {
    if (isAbsence(error)) return false
    throw error
  }
}

const makeDirectories = async (bucket: DirectoryBucket, key: string): Promise<void> => {
  for (const directory of directoriesOf(key)) {
    bucket.durableDirectories.delete(directory)
    try {
      await makeDirectory(`${bucket.directory}/${directory}`)
    } catch (error) {
      // Another call removed the parent in the meantime. The next attempt creates it again.
      if (errnoOf(error) !== "ENOENT") throw error
    }
  }
}

/**
 * Syncs the directories that lead to the key. The directory that contains the object is synced on every put. A
 * directory higher up is synced only once for each new subdirectory.
 */
const syncDirectories = async (bucket: DirectoryBucket, key: string): Promise<void> => {
  const { durableDirectories } = bucket
  let parent = bucket.directory
  for (const directory of directoriesOf(key)) {
    if (!durableDirectories.has(directory)) {
      await syncDirectory(parent)
      if (durableDirectories.size >= objectStoreLimits.directoriesRemembered) durableDirectories.clear()
      durableDirectories.add(directory)
    }
    parent = `${bucket.directory}/${directory}`
  }
  await syncDirectory(parent)
}

/**
 * Makes an existing name durable before `AlreadyExists` is returned. A caller that retries a put may conclude from that
 * error that its earlier attempt succeeded, although the earlier attempt may not have synced the name to disk.
 */
const syncTaken = (bucket: DirectoryBucket, key: string, taken: NameTaken): Promise<unknown> =>
  syncDirectories(bucket, key).then(
    () => taken,
    (error: unknown) => error
  )
