/**
 * The configs of brokers, groups and quotas in the log state [pure]. Topic configs are in TopicLog.
 *
 * Invariant: it contains only resources that have at least one config.
 */
import { type ConfigResource, type Configs } from "../format/resource.ts"
import { configBytesOf } from "./state-size.ts"

/** The key is unique, because a type never contains a colon. */
export const keyOfResource = ({ type, name }: ConfigResource): string => `${type}:${name}`

export const RESERVATION_PREFIX = "reserved/"

/**
 * Such a resource stands in for a topic (reserved-names.ts), so it does not count towards `limits.configResourcesMax`.
 */
export const isReservationResource = ({ type, name }: ConfigResource): boolean =>
  type === "broker" && name.startsWith(RESERVATION_PREFIX)

/** Returns the configs sorted by key. */
export const sortedConfigs = (configs: ReadonlyMap<string, string>): Configs =>
  [...configs].sort(([a], [b]) => (a < b ? -1 : 1))

/** Builds the command that replaces the configs of a resource, if they still equal `before`. */
export const buildConfigure = (
  resource: ConfigResource,
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>
) => ({ kind: "configure", resource, before: sortedConfigs(before), after: sortedConfigs(after) }) as const

/** Both arguments must be sorted by key. */
export const areSameConfigs = (left: Configs, right: Configs): boolean =>
  left.length === right.length &&
  left.every(([key, value], index) => key === right[index]![0] && value === right[index]![1])

export interface ResourceConfig {
  readonly resource: ConfigResource
  readonly configs: ReadonlyMap<string, string>
}

export class ResourceConfigs {
  private readonly byKey = new Map<string, ResourceConfig>()
  /** The resources other than reservations, which can be ten times as many and would slow every listing down. */
  private readonly listed = new Map<string, ConfigResource>()
  /** The estimated memory of all resources, other than reservations. */
  bytes = 0

  get reservationCount(): number {
    return this.byKey.size - this.listed.size
  }

  /** The number of resources, other than reservations. */
  get count(): number {
    return this.listed.size
  }

  get(resource: ConfigResource): ReadonlyMap<string, string> | undefined {
    return this.byKey.get(keyOfResource(resource))?.configs
  }

  /** Omits the reservations. */
  ofType(type: ConfigResource["type"]): ReadonlyArray<ConfigResource> {
    return [...this.listed.values()].filter((resource) => resource.type === type)
  }

  /** Returns the resources in creation order. */
  values(): Iterable<ResourceConfig> {
    return this.byKey.values()
  }

  /** Replaces all configs from a checkpoint. */
  replaceWith(all: Iterable<ResourceConfig>): void {
    this.byKey.clear()
    this.listed.clear()
    this.bytes = 0
    for (const { resource, configs } of all) this.set(resource, configs)
  }

  set(resource: ConfigResource, configs: ReadonlyMap<string, string>): void {
    const key = keyOfResource(resource)
    if (!isReservationResource(resource)) {
      this.bytes += configBytesOf(configs, resource.name) - configBytesOf(this.get(resource) ?? [], resource.name)
      if (configs.size === 0) this.listed.delete(key)
      else this.listed.set(key, resource)
    }
    if (configs.size === 0) this.byKey.delete(key)
    else this.byKey.set(key, { resource, configs })
  }
}
