/** Reads the configs of a share group [pure]. group-config.ts defines them, and the log stores only valid values. */
import { memoized } from "#core/model/collections/memoized.ts"
import { groupConfigByName } from "./group-config.ts"

export interface ShareGroupConfig {
  readonly sessionTimeoutMs: number
  readonly heartbeatIntervalMs: number
  readonly lockMs: number
  readonly deliveryLimit: number
  /** The most records of a partition that may be locked or waiting for another delivery. */
  readonly pendingMax: number
  readonly isCommittedOnly: boolean
  readonly allowsRenewal: boolean
  readonly offsetReset: "earliest" | "latest" | { readonly ageMs: number }
}

type Configs = ReadonlyMap<string, string>

export const shareGroupConfigOf = (
  state: { readonly configsOf: (resource: { readonly type: "group"; readonly name: string }) => Configs },
  name: string
): ShareGroupConfig => parseConfigs(state.configsOf({ type: "group", name }))

const parseConfigs = memoized((configs: Configs): ShareGroupConfig => {
  const valueOf = (name: string): string =>
    (configs.get(name) ?? groupConfigByName.get(name)!.defaultValue!).trim().toLowerCase()
  const reset = valueOf("share.auto.offset.reset")
  return {
    sessionTimeoutMs: Number(valueOf("share.session.timeout.ms")),
    heartbeatIntervalMs: Number(valueOf("share.heartbeat.interval.ms")),
    lockMs: Number(valueOf("share.record.lock.duration.ms")),
    deliveryLimit: Number(valueOf("share.delivery.count.limit")),
    pendingMax: Number(valueOf("share.partition.max.record.locks")),
    isCommittedOnly: valueOf("share.isolation.level") === "read_committed",
    allowsRenewal: valueOf("share.renew.acknowledge.enable") === "true",
    offsetReset: reset === "earliest" || reset === "latest" ? reset : { ageMs: durationMsOf(reset) }
  }
})

const UNIT_MS: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 }

/** Reads an ISO 8601 duration without years or months, as in `by_duration:p1dt12h`. */
const durationMsOf = (text: string): number =>
  text.matchAll(/(\d+(?:\.\d*)?)([dhms])/g).reduce((ms, [, count, unit]) => ms + Number(count) * UNIT_MS[unit!]!, 0)
