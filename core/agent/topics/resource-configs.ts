/** Reads the configs that are stored in the log. core/log/change-configs.ts changes them. */
import { effectiveSettings } from "#core/config/client-limits.ts"
import { type Settings } from "#core/config/settings.ts"
import { type DynamicConfigs, effectiveBrokerConfigs } from "#core/config/broker-config.ts"
import { type AgentServices } from "../handler.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

/** The agent's settings, overridden by the dynamic configs of the same name. */
export const currentSettingsOf = ({ log, settings }: Pick<AgentServices, "log" | "settings">): Settings =>
  effectiveSettings(settings, log.state.configsOf(ALL_BROKERS))

/** The dynamic broker configs of this agent. */
export const dynamicConfigsOf = ({ log, cluster }: Pick<AgentServices, "log" | "cluster">): DynamicConfigs => ({
  broker: log.state.configsOf({ type: "broker", name: String(cluster.selfNodeId) }),
  cluster: log.state.configsOf(ALL_BROKERS)
})

/** The dynamic broker configs that apply to this agent. */
export const brokerConfigsOf = (services: Pick<AgentServices, "log" | "cluster">): ReadonlyMap<string, string> =>
  effectiveBrokerConfigs(dynamicConfigsOf(services))
