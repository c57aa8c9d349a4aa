/** The flags and help of `meridian clients`. */
import { command, handledBy, listedIn } from "../shared/command.ts"
import { clusterFlags, repeated, toggle, topicPatterns } from "../shared/common-flags.ts"

const patterns = (name: string, subject: string) =>
  repeated(name, "PATTERN", `Show only clients with this ${subject}, which may contain * and ?; may be repeated`)

export const clients = command("clients", {
  summary: "Lists the clients with library, rate and latency, and those that their own settings or known bugs affect",
  changes: "nothing",
  examples: [
    "meridian clients --needs-attention",
    "meridian clients --library librdkafka --topic 'orders-*' --verbose"
  ],
  flags: {
    clientIds: patterns("client-id", "client id"),
    principals: patterns("principal", "principal, written as User:NAME"),
    libraries: patterns("library", "library, such as java or 'librdkafka 2.6.1'"),
    regions: patterns("region", "region"),
    topics: topicPatterns("topic", 0, "that a client has written or read in the last minute"),
    needsAttention: toggle(
      "needs-attention",
      "Show only clients that send unsupported requests, are limited by their settings, have known bugs or name an unknown zone"
    ),
    verbose: toggle("verbose", "Also show hosts, topics, and the bugs that agents work around"),
    ...clusterFlags
  },
  run: async (flags) => (await import("./clients.ts")).run(flags)
}).pipe(
  listedIn("operate", 2),
  handledBy(async () => (await import("#reports/clients/client-command.ts")).clientHandlers)
)
