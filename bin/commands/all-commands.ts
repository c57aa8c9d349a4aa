/** The list of commands, in the groups in which `meridian --help` shows them. */
import { Command } from "effect/cli"
import { acls } from "./acls/flags.ts"
import { agent } from "./agent/flags.ts"
import { bench } from "./bench/flags.ts"
import { buckets } from "./buckets/flags.ts"
import { configCommand } from "./config/flags.ts"
import { cost } from "./cost/flags.ts"
import { drill } from "./drill/flags.ts"
import { health } from "./health/flags.ts"
import { metadata } from "./metadata/flags.ts"
import { mirror } from "./mirror/flags.ts"
import { playground } from "./playground/flags.ts"
import { region } from "./region/flags.ts"
import { scrub } from "./scrub/flags.ts"
import { segment } from "./segment/flags.ts"
import { snapshot } from "./snapshot/flags.ts"
import { status } from "./status/flags.ts"
import { storage } from "./storage/flags.ts"
import { topic } from "./topic/flags.ts"
import { topology } from "./topology/flags.ts"
import { users } from "./users/flags.ts"

export const meridian = Command.make("meridian").pipe(
  Command.withDescription("Kafka-compatible streaming on object storage, active in several regions"),
  Command.withExamples([{ command: "meridian playground" }, { command: "meridian status" }]),
  Command.withSubcommands([
    { group: "Run Meridian", commands: [playground, agent] },
    { group: "Prepare a cluster", commands: [topology, configCommand, buckets, metadata, cost] },
    { group: "Manage topics", commands: [topic, storage, snapshot, mirror] },
    { group: "Manage access", commands: [users, acls] },
    { group: "Operate a cluster", commands: [status, health, region, scrub, drill] },
    { group: "Develop Meridian", commands: [segment, bench] }
  ])
)
