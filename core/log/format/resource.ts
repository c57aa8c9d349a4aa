/** The resources that have configs [pure]. */
import { type Field, list, oneOf, pair, record, text, type ValueOf } from "./field.ts"

/** The resource that holds the dynamic configs of the whole cluster. */
export const ALL_BROKERS: ConfigResource = { type: "broker", name: "" }

export const isResource = (resource: ConfigResource, { type, name }: ConfigResource): boolean =>
  resource.type === type && resource.name === name

/** Configs sorted by key, without duplicate keys. */
export type Configs = ReadonlyArray<readonly [key: string, value: string]>

/** For a topic, `name` is the topic id. For a broker, an empty `name` means all brokers. */
export const resourceField = record({
  type: oneOf("resource type", ["topic", "broker", "group", "quota"]),
  name: text("configured resource")
})
export type ConfigResource = ValueOf<typeof resourceField>

export const configsField: Field<Configs> = list("configs", 2, pair(text("config key"), text("config value")))
