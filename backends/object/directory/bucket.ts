/**
 * Opens a directory as a bucket, checks its marker, and manages its temporary files.
 *
 *     <directory>/.meridian-bucket   the marker, written once: {"format":1,"bucket":"<name>"}
 *     <directory>/.tmp/              bodies that are being written: <host>~<pid>~<start>~<thread>.<number>
 *     <directory>/<key>              the objects
 *
 * Invariant: a directory is a bucket only if it has the marker, which is written only into an empty directory. If a
 * volume is unmounted, its mount point has no marker, so calls fail with `Unavailable` instead of filling the
 * underlying disk. Buckets whose directories were swapped are rejected at startup.
 *
 * Readers do not see temporary files. The name of each temporary file identifies the process that created it. Opening
 * the bucket removes the temporary files of dead processes, and all temporary files that are more than a day old.
 */
import { link, mkdir, open, readFile, readdir, readlink, stat, unlink } from "node:fs/promises"
import { hostname } from "node:os"
import { join } from "node:path"
import { threadId } from "node:worker_threads"
import { isAlive } from "#backends/is-alive.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { parseJson } from "#core/model/json.ts"
import { blockingCalls } from "./call.ts"
import { BUCKET_MARKER, TEMPORARY_DIRECTORY } from "./layout.ts"
import { DirectoryFault, isAbsence, unlessAbsent, invalidRequest, unavailable } from "./error.ts"
import { errnoOf } from "#backends/errno.ts"

export interface DirectoryBucket {
  readonly bucket: string
  readonly directory: string
  readonly fsync: boolean
  /** Identifies this process. The names of its temporary files start with this string. */
  readonly owner: string
  /** The directories whose entries are known to be on disk, relative to the bucket. Used only with fsync. */
  readonly durableDirectories: Set<string>
  /** True once the bucket is closed. From then on, puts that are still running do not make their objects visible. */
  isClosed: boolean
}

export interface BucketOptions {
  readonly bucket: string
  readonly directory: string
  /** If true, a completed put is on disk, and not only in the page cache. */
  readonly fsync: boolean
  /**
   * What opening may do to the directory:
   * - `make` (the default) creates a bucket if the directory is missing or empty.
   * - `mark` creates a bucket only in an existing, empty directory.
   * - `existing` never creates a bucket, because an empty directory may be an unmounted volume.
   * - `untouched` is like `existing`, and also changes nothing in the directory.
   */
  readonly opening?: BucketOpening
}

export type BucketOpening = "make" | "mark" | "existing" | "untouched"

/** Opens or creates the bucket, and removes the temporary files of dead processes. */
export const openBucket = async (options: BucketOptions): Promise<DirectoryBucket> => {
  const { directory, opening = "make" } = options
  const owner = await readOwnerId()
  const bucket: DirectoryBucket = { ...options, owner, durableDirectories: new Set(), isClosed: false }
  if (!(await hasMarker(bucket))) {
    if (opening === "make") await mkdir(directory, { recursive: true })
    else if (opening !== "mark") throw notThere(bucket)
    await makeBucket(bucket)
    if (!(await hasMarker(bucket))) throw unavailable(`${directory} lost its ${BUCKET_MARKER}`)
  }
  if (opening === "untouched") return bucket
  await makeDirectory(join(directory, TEMPORARY_DIRECTORY))
  await sweepTemporaries(bucket)
  return bucket
}

/** Throws Unavailable if the directory does not have the bucket's marker. */
export const requireBucket = async (bucket: DirectoryBucket): Promise<void> => {
  if ((await unlessAbsent(stat(join(bucket.directory, BUCKET_MARKER)))) === undefined) throw notThere(bucket)
}

/** The synchronous form of `requireBucket`, for threads that are allowed to block. */
export const requireBucketBlocking = (bucket: DirectoryBucket): void => {
  try {
    blockingCalls.stat(join(bucket.directory, BUCKET_MARKER))
  } catch (error) {
    throw isAbsence(error) ? notThere(bucket) : error
  }
}

const notThere = ({ directory }: DirectoryBucket): DirectoryFault =>
  unavailable(`${directory} does not exist or is not a bucket (no ${BUCKET_MARKER}): is its volume mounted?`)

export const temporaryPath = (bucket: DirectoryBucket): string =>
  `${bucket.directory}/${TEMPORARY_DIRECTORY}/${bucket.owner}~${threadId}.${nextTemporary++}`

/** Creates one directory, but not its parents. It succeeds if the directory already exists. */
export const makeDirectory = async (path: string): Promise<void> => {
  try {
    await mkdir(path)
  } catch (error) {
    if (errnoOf(error) !== "EEXIST") throw error
  }
}

/** Flushes the entries of a directory to disk. */
export const syncDirectory = async (path: string): Promise<void> => {
  await using handle = await open(path, "r")
  await handle.sync()
}

/** All buckets on this thread share the counter, because two of them may use the same directory. */
let nextTemporary = 0

const MARKER_FORMAT = 1
/**
 * The names that a directory may contain while it is still treated as empty. An example is `lost+found` in the root of
 * a new file system.
 */
const FOREIGN_NAMES: ReadonlySet<string> = new Set([TEMPORARY_DIRECTORY, "lost+found"])

const hasMarker = async (bucket: DirectoryBucket): Promise<boolean> => {
  const path = join(bucket.directory, BUCKET_MARKER)
  let text: string
  try {
    text = await readFile(path, "utf8")
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return false
    throw error
  }
  const { format, bucket: name } = Object(parseJson(text)) as { readonly format?: unknown; readonly bucket?: unknown }
  if (typeof format !== "number" || typeof name !== "string")
    throw new DirectoryFault("Corrupt", `${path} is damaged: ${text.slice(0, 100)}`)
  if (format !== MARKER_FORMAT)
    throw invalidRequest(`${path} has format ${format}, but this release supports ${MARKER_FORMAT}`)
  if (name === bucket.bucket) return true
  throw invalidRequest(
    `${bucket.directory} is bucket "${name}", not "${bucket.bucket}": correct its directory or its name`
  )
}

/**
 * Creates the bucket's marker file. Several processes may do so at once. Each writes a temporary file and links it to
 * the marker's name, so only the first link succeeds, and the marker is complete when it appears.
 */
const makeBucket = async (bucket: DirectoryBucket): Promise<void> => {
  const { directory, fsync } = bucket
  const names = await unlessAbsent(readdir(directory))
  if (names === undefined) throw notThere(bucket)
  if (names.includes(BUCKET_MARKER)) return
  const foreign = names.find((name) => !FOREIGN_NAMES.has(name))
  if (foreign !== undefined) {
    throw invalidRequest(
      `${directory} is not a bucket (it has no ${BUCKET_MARKER}) and is not empty ("${foreign}"): specify an empty directory`
    )
  }
  await makeDirectory(join(directory, TEMPORARY_DIRECTORY))
  const temporary = temporaryPath(bucket)
  const handle = await open(temporary, "wx")
  try {
    await handle.writeFile(`${JSON.stringify({ format: MARKER_FORMAT, bucket: bucket.bucket })}\n`)
    if (fsync) await handle.sync()
    await link(temporary, join(directory, BUCKET_MARKER))
  } catch (error) {
    if (errnoOf(error) === "EPERM" || errnoOf(error) === "ENOTSUP") {
      throw new DirectoryFault(
        "AccessDenied",
        `${directory}: its file system must support hard links (${String(error)})`
      )
    }
    if (errnoOf(error) !== "EEXIST") throw error
  } finally {
    await handle.close()
    await unlessAbsent(unlink(temporary))
  }
  if (fsync) await syncDirectory(directory)
}

const sweepTemporaries = async (bucket: DirectoryBucket): Promise<void> => {
  const temporaries = join(bucket.directory, TEMPORARY_DIRECTORY)
  const ownerIsGone = new Map<string, Promise<boolean>>()
  const names = await readdir(temporaries)
  for (const name of names.slice(0, objectStoreLimits.temporaryFilesSwept)) {
    const owner = name.slice(0, name.lastIndexOf("~"))
    const isGone = await ownerIsGone.getOrInsertComputed(owner, () => isOwnerGone(owner, bucket.owner))
    const path = join(temporaries, name)
    if (isGone || (await isAncient(path))) await unlessAbsent(unlink(path))
  }
}

/**
 * Returns whether the process that owns a temporary file has exited. That can be determined only for a process on this
 * host and in this PID namespace. Any other process is assumed to be running.
 */
const isOwnerGone = async (owner: string, self: string): Promise<boolean> => {
  if (owner === self) return false
  const [host, pid, start] = owner.split("~")
  if (host !== self.split("~")[0] || pid === undefined || !/^\d{1,10}$/.test(pid)) return false
  const startNow = await readProcessStart(pid)
  // A running process may be hidden from /proc, so without a start time, test the pid with a signal.
  return startNow === undefined || start === UNKNOWN_START ? !isAlive(Number(pid)) : startNow !== start
}

const isAncient = async (path: string): Promise<boolean> => {
  const status = await unlessAbsent(stat(path))
  return status !== undefined && Date.now() - status.mtimeMs > objectStoreLimits.temporaryFileAgeMs
}

/**
 * Returns `host~pid~start` for this process. The host part includes the PID namespace, because containers may share a
 * host name and use the same pids. The start time (in clock ticks since boot) distinguishes a process from an earlier
 * one with the same pid. In a container, every agent has pid 1.
 */
const readOwnerId = async (): Promise<string> => {
  const namespace = await readlink("/proc/self/ns/pid").catch(() => "")
  const host = `${hostname()}-${namespace}`.replaceAll(/[^A-Za-z0-9.-]/g, "").slice(0, 100)
  return `${host}~${process.pid}~${(await readProcessStart(String(process.pid))) ?? UNKNOWN_START}`
}

const UNKNOWN_START = "0"

const readProcessStart = async (pid: string): Promise<string | undefined> => {
  const status = await readFile(`/proc/${pid}/stat`, "latin1").catch(() => undefined)
  // The second field is in parentheses and may contain any character. The start time is the 20th field after it.
  return status?.slice(status.lastIndexOf(")") + 2).split(" ")[19]
}
