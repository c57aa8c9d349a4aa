/** Starts a real agent as a child process, for system tests and benchmarks. */
import { ENVIRONMENT, NODE_FLAGS } from "../../bin/launcher/process-settings.mjs"
import { isLoopback } from "#core/model/host.ts"
import { FIXED_MEMORY } from "./fixed-memory.ts"
import { type Running, start, type StartOptions } from "../peers/child-process.ts"

/** The flags of `meridian agent`, in camel case. */
export interface AgentFlags {
  readonly config: string
  readonly region: string
  readonly zone?: string
  readonly name?: string
  /** The default is the loopback address. On any other address, the agent accepts anonymous clients. */
  readonly host?: string
  readonly port?: number
  readonly peerPort?: number
  readonly httpPort?: number
  readonly roles?: string | undefined
  readonly logFormat?: "pretty"
  /** Further arguments. The default is `FIXED_MEMORY` and `NO_AUTOMATIC_GUESTS`. */
  readonly more?: readonly string[]
}

/** Automatic guest ports lie outside the range of ports that a test has claimed. */
export const NO_AUTOMATIC_GUESTS = ["--setting", "guest.listeners.auto.enable=false"]

/** Returns the arguments of `meridian`. A test that must go through the product's launcher uses them directly. */
export const agentArguments = ({
  more = [...FIXED_MEMORY, ...NO_AUTOMATIC_GUESTS],
  ...flags
}: AgentFlags): string[] => [
  "agent",
  ...Object.entries({ host: "127.0.0.1", ...flags }).flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name.replaceAll(/[A-Z]/g, "-$&").toLowerCase()}`, String(value)]
  ),
  ...(isLoopback(flags.host ?? "127.0.0.1") ? [] : ["--setting", "allow.remote.anonymous.clients=true"]),
  ...more
]

/**
 * Runs a bundle with the launcher's process settings, but without the launcher, so that signals reach the agent itself.
 */
export const startAgentProcess = (bundle: string, flags: AgentFlags, options: StartOptions): Running =>
  start(process.execPath, [...NODE_FLAGS, bundle, ...agentArguments(flags)], {
    ...options,
    env: { ...ENVIRONMENT, AWS_EC2_METADATA_DISABLED: "true", ...options.env }
  })
