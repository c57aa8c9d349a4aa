/**
 * Writes log lines to standard error without ever blocking the event loop.
 *
 * `process.stderr.write` blocks if standard error is a pipe that is not being read, so a stopped log collector would
 * stop the agent. Instead, lines go into a limited queue, which is emptied by one asynchronous write at a time. Lines
 * that do not fit are dropped and counted. The count is logged as soon as writes succeed again.
 */
import { write } from "node:fs"
import { programLimits } from "../limits.ts"
import { errorLine } from "../process/error-line.ts"

export interface LogWriter {
  readonly write: (line: string) => void
  readonly droppedCount: () => number
  /** Resolves when all lines are written, or after programLimits.logEndMs. Call it before the process exits. */
  readonly drained: () => Promise<void>
}

export const makeLogWriter = (fd = 2): LogWriter => {
  let waiting: Array<string> = []
  let waitingBytes = 0
  let dropped = 0
  let droppedUnreported = 0
  let writing: Buffer | undefined
  let onDrained: (() => void) | undefined

  const next = (): void => {
    if (writing !== undefined) return
    if (waiting.length === 0) return onDrained?.()
    if (droppedUnreported > 0) {
      const message = `${droppedUnreported} log lines dropped: standard error was not read fast enough`
      waiting.push(errorLine(message, "process.log_lines_dropped"))
      droppedUnreported = 0
    }
    writing = Buffer.from(waiting.join(""))
    waiting = []
    waitingBytes = 0
    writeSome()
  }

  const writeSome = (): void => {
    write(fd, writing!, (error, writtenBytes) => {
      const isBusy = error !== null && error.code === "EAGAIN"
      // Any other error, such as a closed pipe, is permanent, so these lines are dropped.
      const rest = error === null ? writing!.subarray(writtenBytes) : isBusy ? writing! : Buffer.alloc(0)
      if (rest.length === 0) {
        writing = undefined
        return next()
      }
      writing = rest
      setTimeout(writeSome, isBusy ? programLimits.logRetryMs : 0)
    })
  }

  return {
    write: (line) => {
      if (waiting.length >= programLimits.logLinesQueued || waitingBytes >= programLimits.logBytesQueued) {
        dropped++
        droppedUnreported++
        return
      }
      waiting.push(`${line}\n`)
      waitingBytes += Buffer.byteLength(line)
      next()
    },
    droppedCount: () => dropped,
    drained: () =>
      new Promise((resolve) => {
        onDrained = resolve
        setTimeout(resolve, programLimits.logEndMs)
        next()
      })
  }
}
