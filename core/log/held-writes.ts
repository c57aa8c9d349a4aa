/** Refuses commands during a write hold (core/ports/write-hold.ts), so that no change is acknowledged. */
import { Effect } from "effect"
import { type WriteHold, WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { type CommitLog, unavailable } from "./commit-log.ts"

type Submit = CommitLog["Service"]["submit"]

/** `set-archive` passes, because an operator can end the hold by turning the archive off. */
export const withWriteHold =
  (hold: WriteHold, submit: Submit): Submit =>
  (command) =>
    Effect.suspend(() => (hold.isActive() && command.kind !== "set-archive" ? refuse : submit(command)))

/** The group coordinator expects a result only after its call has returned. */
const refuse = Effect.flatMap(Effect.yieldNow, () => unavailable("definite", WRITES_ARE_HELD))
