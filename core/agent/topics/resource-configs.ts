/** Reads the configs that are stored in the log. core/log/change-configs.ts changes them. */
import { type DynamicConfigs } from "#core/config/broker-config.ts"
import { type AgentServices } from "../handler.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

/** The dynamic broker configs of this agent. */
export const dynamicConfigsOf = ({ log, cluster }: Pick<AgentServices, "log" | "cluster">): DynamicConfigs => ({
  broker: log.state.configsOf({ type: "broker", name: String(cluster.selfNodeId) }),
  cluster: log.state.configsOf(ALL_BROKERS)
})
