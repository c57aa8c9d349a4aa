/** The flags and help of `meridian init`. */
import { Flag } from "effect/cli"
import { command, listedIn, type Flags } from "../shared/command.ts"
import { defaulted, integerIn, optional, repeated, text } from "../shared/common-flags.ts"
import { TARGET_NAMES } from "./target-names.ts"

export type InitFlags = Flags<typeof initFlags>
const initFlags = {
  dir: defaulted(
    text("dir", "DIRECTORY"),
    "deployment",
    "Directory of the deployment; a later run keeps its secrets, and adds to its layout (default: deployment)"
  ),
  target: optional(
    Flag.Literals("target", TARGET_NAMES),
    "What runs the cluster; compose-local runs three regions on this machine, and needs no machines or buckets (default: that of an earlier run, or else systemd)"
  ),
  image: optional(
    text("image", "NAME[:TAG]"),
    "Image for Compose and Helm (default: that of this release; the default tag is this version)"
  ),
  cluster: optional(text("cluster", "NAME"), "Name of the cluster (default: meridian)"),
  machines: repeated(
    "machine",
    "REGION=ADDRESS",
    "Machine that runs an agent, at an address that clients and all other machines reach; may be repeated"
  ),
  buckets: repeated(
    "bucket",
    "REGION=URL",
    "Existing bucket of a region, as an s3://, gs:// or az:// URL; the first region is the home region; may be repeated"
  ),
  credentials: repeated(
    "bucket-credentials",
    "[REGION=]SOURCE",
    "Credentials of one bucket or of all: env for this shell's AWS_*, AZURE_STORAGE_* or GOOGLE_APPLICATION_CREDENTIALS, a file with those variables, or a Google key file (default: the machines' identities); may be repeated"
  ),
  databaseUrl: optional(
    text("database-url", "URL"),
    "Existing database that survives a region, with its password as ${env:NAME} or ${file:PATH} (default: PostgreSQL on the first machine of three regions)"
  ),
  postgresVersion: optional(
    integerIn("postgres-version", 15, 99, "a major version"),
    "Major version of PostgreSQL that the target systemd installs; it must be the one that a deployed database runs (default: that of an earlier run, or else that of Debian 13)"
  ),
  settings: repeated("setting", "NAME=VALUE", "Setting for the topology; may be repeated"),
  removed: repeated(
    "remove",
    "ADDRESS|REGION",
    "Machine or evacuated region to remove from an earlier run's layout; may be repeated"
  )
}

export const init = command("init", {
  summary: "Writes a complete, secured deployment; without flags, it asks for the regions, machines and buckets",
  changes: "nothing",
  examples: [
    "meridian init",
    "meridian init --machine east=10.1.0.5 --machine west=10.2.0.5 --machine eu=10.3.0.5 --bucket east=gs://orders-east --bucket west=gs://orders-west --bucket eu=gs://orders-eu",
    "meridian init --machine east=10.1.0.6"
  ],
  flags: initFlags,
  run: async (flags) => (await import("./init.ts")).run(flags)
}).pipe(listedIn("prepare", 0))
