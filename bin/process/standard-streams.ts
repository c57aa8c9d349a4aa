/**
 * Detects every write to standard output or standard error that does not arrive, whichever code has made it.
 *
 * A stream is closed if its reader has left, as in `meridian … | head`, which is not an error. Any other error, such as
 * a full disk, is a failure. The container's health check also uses this module, so it does not import Effect.
 */
import { writeFileSync } from "node:fs"
import { Socket } from "node:net"
import { explainFileError } from "./file-error.ts"

export type StandardStream = typeof process.stdout | typeof process.stderr

export interface Loss {
  readonly isStandardOutput: boolean
  /** The message for the user, or undefined if the stream was closed by its reader. */
  readonly failure: string | undefined
}

const lost = new Set<StandardStream>()
let onLoss: (loss: Loss) => void = () => {}

/** Calls `listener` at the first write to each stream that does not arrive. */
export const watchStandardStreams = (listener: (loss: Loss) => void): void => {
  onLoss = listener
  for (const stream of [process.stdout, process.stderr]) {
    stream.on("error", (error) => noteLoss(stream, error))
    if (!((stream as unknown) instanceof Socket)) completeShortWrites(stream)
  }
}

/**
 * Node's stream for a file ignores a short write, which is how a disk reports that it has just become full.
 * `writeFileSync` writes the rest, and therefore gets the error.
 */
const completeShortWrites = (stream: StandardStream): void => {
  stream._write = (bytes: Buffer, _encoding, done) => {
    try {
      // A later write might succeed, and would leave a gap in the file.
      if (!lost.has(stream)) writeFileSync(stream.fd, bytes)
    } catch (error) {
      noteLoss(stream, error as Error)
    }
    done()
  }
}

/** Calls `done` when the bytes are written, or after the listener has been told that they are lost. */
export const writeTo = (stream: StandardStream, bytes: string | Buffer, done: () => void): void => {
  stream.write(bytes, (error) => {
    if (error) noteLoss(stream, error)
    done()
  })
}

/** Whether it is useless to produce more output. */
export const isOutputLost = (): boolean => lost.has(process.stdout)

const noteLoss = (stream: StandardStream, error: NodeJS.ErrnoException): void => {
  if (lost.has(stream)) return
  lost.add(stream)
  const isStandardOutput = stream === process.stdout
  const { code } = error
  // A parent process may pass a socket as the pipe.
  const isClosed = code === "EPIPE" || code === "ECONNRESET" || (code === "EIO" && stream.isTTY)
  const failure = `cannot write to standard ${isStandardOutput ? "output" : "error"}: ${explainFileError(error)}`
  onLoss({ isStandardOutput, failure: isClosed ? undefined : failure })
}
