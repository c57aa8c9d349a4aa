/** Decides which regions get automatic guest listeners (listeners.ts), and explains why one cannot be opened [pure]. */
import { SETTINGS } from "#core/config/settings.ts"
import { PORT_MAX } from "#core/model/host.ts"
import { agentRegions } from "./agent-regions.ts"
import { settingAdvice } from "#core/model/text/setting-advice.ts"
import { type ClientListener } from "./listeners.ts"
import { type Topology } from "./topology.ts"

export const automaticGuestRegions = ({
  regions,
  settings
}: Pick<Topology, "regions" | "settings">): ReadonlyArray<string> =>
  settings.opensGuestListeners ? agentRegions(regions) : []

/** Tells the user how to replace an automatic guest listener. */
export const automaticGuestAdvice = ({ clientsOf, protocol }: ClientListener): string =>
  `declare a ${protocol} listener with \`guests: ${clientsOf}\` in the topology's listeners`

/** Returns the reason why one of an agent's automatic guest listeners cannot work. */
export const automaticGuestProblem = (listeners: ReadonlyArray<ClientListener>): string | undefined => {
  for (const guest of listeners) {
    const mirrored = listeners.find(({ name }) => name === guest.mirrors)
    if (mirrored === undefined) continue
    const other = listeners.find((each) => each !== guest && each.port === guest.port)
    const fault =
      mirrored.advertised.port !== mirrored.port
        ? `has no known port to advertise, because listener ${mirrored.name} advertises another port than it listens on`
        : guest.port > PORT_MAX
          ? `would use port ${guest.port}, which is above ${PORT_MAX}`
          : other &&
            `would use port ${guest.port}, which is also the ${other.protocol} port for clients of ${other.clientsOf}`
    if (fault === undefined) continue
    const optOut = settingAdvice(SETTINGS.opensGuestListeners.name, false)
    return `the automatic guest listener for ${guest.clientsOf} ${fault}: ${automaticGuestAdvice(guest)}, or ${optOut}`
  }
  return undefined
}
