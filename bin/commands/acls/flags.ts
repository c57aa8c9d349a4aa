/** The flags and help of `meridian acls`. They have the names that they have in `kafka-acls.sh`. */
import { Flag } from "effect/cli"
import { OPERATIONS } from "#core/security/rules/acl.ts"
import { command, commandGroup, type Flags, listedIn } from "../shared/command.ts"
import { clusterFlags, dryRun, optional, repeated, text, toggle } from "../shared/common-flags.ts"

const load = () => import("./acls.ts")

const resource = (flag: string, noun: string) =>
  repeated(flag, "PATTERN", `Name or prefix of ${noun}, or * for all; may be repeated`)

/** Only `list` has `principals`. */
export type Selection = Flags<typeof selection> & { readonly principals?: ReadonlyArray<string> }
const selection = {
  allowed: repeated("allow-principal", "PRINCIPAL", "Principal that is allowed, written as User:NAME; may be repeated"),
  denied: repeated("deny-principal", "PRINCIPAL", "Principal that is denied; may be repeated"),
  hosts: repeated("host", "ADDRESS", "IP address or subnet of the principals, such as 10.0.0.0/8; may be repeated"),
  operations: repeated("operation", "NAME", `One of ${OPERATIONS.join(", ")}; may be repeated`),
  producer: toggle(
    "producer",
    "Write, Describe and Create on the topics, and Write and Describe on the transactional ids"
  ),
  consumer: toggle("consumer", "Read and Describe on the topics, and Read on the groups"),
  resources: {
    Topic: resource("topic", "a topic"),
    Group: resource("group", "a group"),
    TransactionalId: resource("transactional-id", "a transactional id"),
    DelegationToken: resource("delegation-token", "a delegation token"),
    User: resource("user-principal", "a user")
  },
  cluster: toggle("cluster", "The cluster as a resource"),
  patternType: optional(
    Flag.Literals("resource-pattern-type", ["literal", "prefixed"]),
    "Whether the resources are names or prefixes (default: literal; in a list, every ACL that applies to the name)"
  ),
  ...clusterFlags
}

const list = command("list", {
  summary: "Lists all ACLs, or those that match the flags",
  changes: "nothing",
  examples: ["meridian acls list --topic orders"],
  flags: {
    principals: repeated("principal", "PRINCIPAL", "Principal that is allowed or denied; may be repeated"),
    ...selection
  },
  run: async (flags) => (await load()).list(flags)
})

const add = command("add", {
  summary: "Adds an ACL for each combination of the principals, operations and resources; safe to repeat",
  changes: "reversibly",
  examples: [
    "meridian acls add --allow-principal User:shipping --consumer --topic orders --group shipping",
    "meridian acls add --allow-principal User:etl --operation Write --topic etl. --resource-pattern-type prefixed"
  ],
  flags: { dryRun: dryRun("the ACLs"), ...selection },
  run: async (flags) => (await load()).add(flags)
})

const remove = command("remove", {
  summary: "Removes the ACLs that match the flags",
  changes: "reversibly",
  examples: ["meridian acls remove --allow-principal User:shipping --dry-run"],
  flags: {
    confirm: toggle("confirm", "Remove all matches, although the principal, operation or resource is omitted"),
    dryRun: dryRun("the ACLs"),
    ...selection
  },
  run: async (flags) => (await load()).remove(flags)
})

const denials = command("denials", {
  summary:
    "Lists the requests that were denied, or would be in shadow mode, and the commands that allow them; exits with 1 if there are any",
  changes: "nothing",
  examples: ["meridian acls denials --principal User:billing"],
  flags: { principal: optional(text("principal"), "Show only this principal, written as User:NAME"), ...clusterFlags },
  run: async (flags) => (await import("./denials.ts")).run(flags)
})

export const acls = commandGroup("acls", "Manages ACLs, and shows which requests they deny", [
  list,
  add,
  remove,
  denials
]).pipe(listedIn("access", 2))
