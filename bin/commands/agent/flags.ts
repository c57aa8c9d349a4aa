/** The flags and help of `meridian agent`. */
import { Flag } from "effect/cli"
import { limits } from "#core/model/limits.ts"
import { DEFAULT_KAFKA_PORT, PORT_MAX } from "#core/model/host.ts"
import { version } from "../../version.ts"
import { HEALTH_DEFAULTS } from "../health/probe.ts"
import { listedIn, processCommand } from "../shared/command.ts"
import {
  config,
  defaulted,
  logFormat,
  optional,
  port,
  repeated,
  settingFlags,
  text,
  toggle
} from "../shared/common-flags.ts"

const isPort = (value: string): boolean => /^\d{1,5}$/.test(value) && Number(value) >= 1 && Number(value) <= PORT_MAX

const guestPorts = Flag.KeyValuePair("guest-port").pipe(
  Flag.withMetavar("REGION=PORT"),
  Flag.withDefault({} as Record<string, string>),
  Flag.filter(
    (ports) => Object.values(ports).every(isPort),
    () => `a port from 1 to ${PORT_MAX} for each region, such as us-west-2=9192`
  ),
  Flag.map((ports) => new Map(Object.entries(ports).map(([region, value]) => [region, Number(value)]))),
  Flag.withDescription(
    "Port for plaintext clients that fail over from another region (default: from the topology's `listeners`, or else derived from the region's name); may be repeated"
  )
)

export const agent = processCommand("agent", {
  summary: "Runs one agent: a stateless Kafka broker",
  changes: "reversibly",
  examples: ["meridian agent --config topology.yaml --region us-east-1"],
  flags: {
    config,
    region: text("region").pipe(Flag.withDescription("Region of the topology in which this agent runs")),
    zone: optional(
      text("zone"),
      "Zone in which this agent runs (default: from --subnet, or else the region's first zone)"
    ),
    subnets: repeated(
      "subnet",
      "ZONE=CIDR",
      "Subnet of a zone; the one that contains the agent's address sets the defaults of --zone and --advertised-host; may be repeated"
    ),
    clientSubnets: repeated(
      "client-subnet",
      "ZONE=CIDR",
      "Subnet whose clients get the zone's agents as leaders; load balancers must preserve client addresses (default: MERIDIAN_CLIENT_SUBNETS); may be repeated"
    ),
    name: optional(
      text("name").pipe(
        Flag.filter(
          (value) => value.length <= limits.agentNameLengthMax,
          () => `at most ${limits.agentNameLengthMax} characters`
        )
      ),
      "Stable name of the agent, which determines its broker id (default: host name and port)"
    ),
    roles: optional(
      text("roles", "ROLE,..."),
      "Work that this agent does: any of serve, sequence, background, mirror (default: MERIDIAN_ROLES, or else all)"
    ),
    group: optional(
      text("group", "NAME"),
      "Agent group, whose agents serve only the clients that connect to them (default: MERIDIAN_GROUP, or else none)"
    ),
    readOnly: toggle(
      "read-only",
      "With --group, refuse all changes except those of consumer groups (default: MERIDIAN_READ_ONLY, or else false)"
    ),
    host: defaulted(
      text("host"),
      "0.0.0.0",
      "Address to listen on for Kafka clients; beyond loopback, they must authenticate unless the topology allows anonymous clients (default 0.0.0.0)"
    ),
    port: defaulted(port("port"), DEFAULT_KAFKA_PORT, "Port for Kafka clients (default 9092)"),
    advertisedHost: optional(
      text("advertised-host"),
      "Address to advertise to clients (default: from --subnet, or else --host, or the host name if --host is 0.0.0.0)"
    ),
    guestPorts,
    portOffset: Flag.Int("port-offset").pipe(
      Flag.filter(
        (value) => value >= 0,
        () => "a number that is 0 or greater"
      ),
      Flag.withDefault(0),
      Flag.withDescription(
        "Number to add to the ports of the topology's `listeners`, to run several agents on one machine (default 0)"
      )
    ),
    peerHost: optional(Flag.String("peer-host"), "Address to listen on for other agents (default: --host)"),
    peerPort: defaulted(port("peer-port"), 7092, "Port for other agents (default 7092)"),
    advertisedPeerHost: optional(
      text("advertised-peer-host"),
      "Address to advertise to other agents (default: the same as for clients)"
    ),
    httpHost: optional(Flag.String("http-host"), "Address for the status page, probes and /metrics (default: --host)"),
    httpPort: defaulted(
      port("http-port"),
      HEALTH_DEFAULTS.httpPort,
      "Port for the status page, probes and /metrics (default 8080)"
    ),
    settings: settingFlags,
    logFormat,
    supervised: Flag.Boolean("supervised").pipe(Flag.withoutNegation, Flag.withDefault(false), Flag.withHidden)
  },
  isEndless: () => true,
  run: async (flags) => (await import("../../agent/main.ts")).run({ ...flags, version })
}).pipe(listedIn("run", 2))
