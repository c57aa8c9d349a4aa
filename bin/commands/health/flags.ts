/** The flags and help of `meridian health`. */
import { Flag } from "effect/cli"
import { report } from "../shared/output.ts"
import { HEALTH_DEFAULTS, PROBES, queryHealth } from "./probe.ts"
import { command, listedIn } from "../shared/command.ts"
import { defaulted, port, text } from "../shared/common-flags.ts"

export const health = command("health", {
  summary: "Queries a health probe of the agent on this machine; exits with 1 if the agent is not healthy",
  changes: "nothing",
  examples: ["meridian health --probe ready"],
  flags: {
    probe: defaulted(
      Flag.Literals("probe", PROBES),
      HEALTH_DEFAULTS.probe,
      "live: the process is running; started (default): it has been ready once, ignoring a drain; ready: it can serve clients now"
    ),
    httpHost: defaulted(
      text("http-host"),
      HEALTH_DEFAULTS.httpHost,
      `Address of the agent's HTTP port (default ${HEALTH_DEFAULTS.httpHost})`
    ),
    httpPort: defaulted(
      port("http-port"),
      HEALTH_DEFAULTS.httpPort,
      `The agent's HTTP port (default ${HEALTH_DEFAULTS.httpPort})`
    )
  },
  run: async (flags) => {
    const result = await queryHealth(flags)
    return result.isHealthy ? report(result, () => `${result.text}\n`) : report(result, () => "", result.text)
  }
}).pipe(listedIn("operate", 3))
