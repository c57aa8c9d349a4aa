/** Lowers the priority of the calling worker thread, so that background work gets the CPU time that clients leave. */
import { getPriority, setPriority } from "node:os"
import { threadLimits } from "./limits.ts"

/** On Linux, niceness belongs to a thread. On other systems, this call would lower the priority of the whole process. */
export const lowerPriority = (): void => {
  if (process.platform !== "linux") return
  try {
    setPriority(Math.min(19, getPriority() + threadLimits.backgroundNiceness))
  } catch {
    // A seccomp profile may forbid the call. The thread then competes with the others as an equal.
  }
}
