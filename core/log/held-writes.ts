/** Refuses commands during a write hold (core/ports/write-hold.ts), so that no client's change is acknowledged. */
import { Effect } from "effect"
import { type WriteHold, WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { type CommitLog, unavailable } from "./commit-log.ts"
import { REGIONS_RESOURCE } from "./features/placement/quorum-members.ts"
import { type SubmittableCommand } from "./format/command.ts"
import { isResource } from "./format/resource.ts"

type Submit = CommitLog["Service"]["submit"]

export const withWriteHold =
  (hold: WriteHold, submit: Submit): Submit =>
  (command) =>
    Effect.suspend(() => (hold.isActive() && !canEndHold(command) ? refuse : submit(command)))

/** The group coordinator expects a result only after its call has returned. */
const refuse = Effect.flatMap(Effect.yieldNow, () => unavailable("definite", WRITES_ARE_HELD))

/** An operator ends a hold by draining and evacuating a lost region, or by turning the archive off. */
const canEndHold = (command: SubmittableCommand): boolean =>
  command.kind === "set-archive" || (command.kind === "configure" && isResource(command.resource, REGIONS_RESOURCE))
