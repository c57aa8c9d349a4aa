/** The flags and help of `meridian acls`. */
import { command, commandGroup, listedIn } from "../shared/command.ts"
import { clusterFlags, optional, text } from "../shared/common-flags.ts"

const denials = command("denials", {
  summary:
    "Lists the requests that were denied, or would be in shadow mode, and the commands that allow them; exits with 1 if there are any",
  changes: "nothing",
  examples: ["meridian acls denials --principal User:billing"],
  flags: { principal: optional(text("principal"), "Show only this principal, written as User:NAME"), ...clusterFlags },
  run: async (flags) => (await import("./denials.ts")).run(flags)
})

export const acls = commandGroup("acls", "Shows which requests the ACLs deny (use kafka-acls.sh to change ACLs)", [
  denials
]).pipe(listedIn("access", 2))
