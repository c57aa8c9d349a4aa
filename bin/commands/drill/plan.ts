/** Validates the flags of `meridian drill` and turns them into a plan [pure]. */
import { type Effect } from "effect"
import { type Address, parseAddress } from "#core/client/address-book.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { PLAYGROUND_REGIONS } from "../playground/plan.ts"
import { type ClusterFlags } from "../shared/cluster-target.ts"
import type { DrillFlags } from "./flags.ts"
import { type CommandFailed } from "../../process/command-failed.ts"

/** The ports of a temporary playground. If a port is undefined, the drill chooses it. */
export type PlaygroundPorts = Pick<DrillFlags, "portBase" | "httpPortBase">

export interface DrillRegion {
  readonly name: string
  readonly bootstrap: ReadonlyArray<Address>
  readonly security?: ClientSecurity | undefined
}

/** The cluster under test, and the way in which its region is taken down. */
export type TargetPlan =
  | { readonly kind: "temporary playground"; readonly how: "kill" | "freeze"; readonly ports: PlaygroundPorts }
  | { readonly kind: "playground"; readonly how: "kill" | "freeze"; readonly dir: string }
  | {
      readonly kind: "deployment"
      readonly regions: ReadonlyArray<DrillRegion>
      /** The topology file, which lets the drill observe agents and repairs. */
      readonly config: string | undefined
      /** If undefined, the drill prompts the operator to take the region down and restore it. */
      readonly commands: { readonly cut: string; readonly restore: string } | undefined
    }

export interface DrillPlan {
  readonly region: string
  readonly forMs: number
  /** The rate of each producer, in records per second. */
  readonly rate: number
  readonly reports: string
  readonly target: TargetPlan
}

/** `canPrompt` is true if standard input is a terminal. */
export const planDrill = (flags: DrillFlags, { canPrompt }: { readonly canPrompt: boolean }): OrProblem<DrillPlan> => {
  const target = planTarget(flags, canPrompt)
  if (typeof target === "string") return target
  const { killRegion: region, forMs, rate, reports } = flags
  const names: ReadonlyArray<string> =
    target.kind === "deployment" ? target.regions.map(({ name }) => name) : PLAYGROUND_REGIONS
  // If there is a topology file, the region is checked against that file later, because the file may also list regions
  // that have buckets but no agents.
  const hasFile = target.kind === "playground" || (target.kind === "deployment" && target.config !== undefined)
  if (!hasFile && !names.includes(region)) {
    const source = target.kind === "deployment" ? "--bootstrap-server lists" : "the temporary playground has"
    return `--kill-region ${region}: unknown region; ${source} ${names.join(", ")}`
  }
  return { region, forMs, rate, reports, target }
}

const planTarget = (flags: DrillFlags, canPrompt: boolean): OrProblem<TargetPlan> => {
  const { how = "kill", bootstrapServer, portBase, httpPortBase } = flags
  const hasPorts = portBase !== undefined || httpPortBase !== undefined
  if (hasPorts && (flags.dir !== undefined || bootstrapServer !== undefined)) {
    return "--port-base and --http-port-base apply only to a temporary playground: omit them with --dir or --bootstrap-server"
  }
  if (bootstrapServer !== undefined) return deploymentOf(flags, bootstrapServer, canPrompt)
  const { config, cutCommand, restoreCommand } = flags
  const ofDeployment = { "--config": config, "--cut-command": cutCommand, "--restore-command": restoreCommand }
  const only = Object.entries(ofDeployment).find(([, value]) => value !== undefined)
  if (only !== undefined)
    return `${only[0]} applies only to a deployment: list its agents with --bootstrap-server REGION=HOST:PORT`
  if (flags.dir !== undefined) return { kind: "playground", how, dir: flags.dir }
  if (flags.commandConfig !== undefined) {
    return "--command-config applies only to a running cluster: select one with --bootstrap-server or --dir"
  }
  return { kind: "temporary playground", how, ports: { portBase, httpPortBase } }
}

const deploymentOf = (flags: DrillFlags, bootstrapServer: string, canPrompt: boolean): OrProblem<TargetPlan> => {
  const { cutCommand: cut, restoreCommand: restore, config } = flags
  if (flags.dir !== undefined)
    return "--dir selects a playground and --bootstrap-server selects a deployment: use only one of them"
  if (flags.how !== undefined)
    return "--how applies only to a playground: in a deployment, your --cut-command decides how the region fails"
  const regions = parseRegions(bootstrapServer)
  if (typeof regions === "string") return `--bootstrap-server ${regions}`
  if (!flags.allow) {
    return (
      "--allow is missing: the drill writes to temporary topics in this deployment, and a whole region is taken down. " +
      "Add --allow to confirm both"
    )
  }
  if ((cut === undefined) !== (restore === undefined)) {
    return `${cut === undefined ? "--cut-command" : "--restore-command"} is missing: pass both commands or neither`
  }
  if (cut === undefined && !canPrompt) {
    return "the drill cannot prompt you to take the region down, because standard input is not a terminal: pass --cut-command and --restore-command"
  }
  const commands = cut === undefined || restore === undefined ? undefined : { cut, restore }
  return { kind: "deployment", regions, config, commands }
}

/** Parses a list such as `us-east-1=kafka-1:9092,us-east-1=kafka-2:9092,eu-west-1=[::1]:9092`. */
export const parseRegions = (text: string): OrProblem<ReadonlyArray<DrillRegion>> => {
  const regions = new Map<string, Array<Address>>()
  for (const part of text.split(",").map((each) => each.trim())) {
    const [, name, address] = /^([^=\s]+)=(.+)$/.exec(part) ?? []
    const parsed = parseAddress(address ?? "")
    if (name === undefined || parsed === undefined) {
      return `${JSON.stringify(part)} is not a region with an address: use REGION=HOST:PORT, separated by commas`
    }
    regions.getOrInsert(name, []).push(parsed)
  }
  if (regions.size < 2) return "lists only one region: add the others as REGION=HOST:PORT, separated by commas"
  return Array.from(regions, ([name, bootstrap]) => ({ name, bootstrap }))
}

/** Returns the connection flags in the form that the other commands have. */
export const withoutRegions = ({ bootstrapServer, commandConfig }: ClusterFlags): ClusterFlags => ({
  bootstrapServer: bootstrapServer?.replace(/[^,=]*=/g, ""),
  commandConfig
})

/** The opened cluster under test: how to reach its regions, and how to take one of them down. */
export interface Target {
  readonly description: string
  readonly regions: ReadonlyArray<DrillRegion>
  /** The database in which the drill observes agents and repairs. It is undefined if no topology was given. */
  readonly watched: { readonly store: MetadataStore["Service"]; readonly topology: Topology } | undefined
  /** Takes the region down, and returns a description of what was cut off. */
  readonly cut: Effect.Effect<ReadonlyArray<string>, CommandFailed>
  /** Restores the region, and returns when the playground, the command or the operator reports that this is done. */
  readonly restore: Effect.Effect<void, CommandFailed>
  /** Restores the region after the drill was aborted. Unlike `restore`, it does not wait for the operator. */
  readonly restoreAfterAbort: Effect.Effect<void, CommandFailed>
  readonly notCut: ReadonlyArray<string>
}
