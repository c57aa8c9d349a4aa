/**
 * A stub of the Terraform provider cockroachdb/cockroach, which no package registry offers. It declares the attributes
 * that the modules use, as documented for version 1.22.0, and creates no resources. That is enough for `validate`, for
 * `mock_provider`, and for a cluster that brings its own database. Terraform starts the stub, and uses version 6 of the
 * plugin protocol without TLS.
 */
import { Server, ServerCredentials, type ServiceDefinition } from "@grpc/grpc-js"
import { fromJSON } from "@grpc/proto-loader"

type Use = "required" | "optional" | "computed" | "either"
type Attribute = readonly [Use, unknown] | readonly [Use, keyof typeof nestings, Attributes]
type Attributes = { readonly [name: string]: Attribute }

const nestings = { single: 1, list: 2, map: 4 }
const [required, computed]: [Attribute, Attribute] = [
  ["required", "string"],
  ["computed", "string"]
]
const ofCluster = { id: computed, cluster_id: required }

const resources: Record<string, Attributes> = {
  cockroach_cluster: {
    id: computed,
    name: required,
    cloud_provider: required,
    plan: ["either", "string"],
    cockroach_version: ["either", "string"],
    delete_protection: ["either", "bool"],
    regions: ["required", "list", { name: required, node_count: ["either", "number"], internal_dns: computed }],
    dedicated: ["optional", "single", { num_virtual_cpus: ["either", "number"], storage_gib: ["either", "number"] }],
    backup_config: [
      "either",
      "single",
      { enabled: ["either", "bool"], frequency_minutes: ["either", "number"], retention_days: ["either", "number"] }
    ]
  },
  cockroach_database: { ...ofCluster, name: required },
  cockroach_sql_user: { ...ofCluster, name: required, password: ["optional", "string"] },
  cockroach_private_endpoint_connection: { ...ofCluster, endpoint_id: required },
  cockroach_private_endpoint_services: {
    ...ofCluster,
    services_map: ["computed", "map", { name: computed, availability_zone_ids: ["computed", ["list", "string"]] }]
  }
}

const attributesOf = (attributes: Attributes): object[] =>
  Object.entries(attributes).map(([name, [use, type, nested]]) => ({
    name,
    required: use === "required",
    optional: use === "optional" || use === "either",
    computed: use === "computed" || use === "either",
    ...(nested === undefined
      ? { type: Buffer.from(JSON.stringify(type)) }
      : { nested: { attributes: attributesOf(nested), nesting: nestings[type] } })
  }))

const schemaOf = (attributes: Attributes) => ({ block: { attributes: attributesOf(attributes) } })

const schemas = {
  provider: schemaOf({ apikey: ["optional", "string"] }),
  resources: Object.fromEntries(Object.entries(resources).map(([name, each]) => [name, schemaOf(each)])),
  dataSources: { cockroach_cluster_cert: schemaOf({ id: required, cert: computed }) }
}

/** The calls for which an empty response is enough. */
const trivial = [
  "ValidateProviderConfig",
  "ValidateResourceConfig",
  "ValidateDataResourceConfig",
  "ConfigureProvider",
  "StopProvider"
]
const field = (id: number, type: string, more: object = {}) => ({ id, type, ...more })
const call = (responseType: string) => ({ requestType: "Empty", responseType, comment: "" })
const [repeated, byName] = [{ rule: "repeated" }, { keyType: "string" }]

const protocol = fromJSON({
  nested: {
    Empty: { fields: {} },
    Attribute: {
      fields: {
        name: field(1, "string"),
        type: field(2, "bytes"),
        required: field(4, "bool"),
        optional: field(5, "bool"),
        computed: field(6, "bool"),
        nested: field(10, "Nested")
      }
    },
    Nested: { fields: { attributes: field(1, "Attribute", repeated), nesting: field(3, "int32") } },
    Block: { fields: { attributes: field(2, "Attribute", repeated) } },
    Schema: { fields: { block: field(2, "Block") } },
    Schemas: {
      fields: {
        provider: field(1, "Schema"),
        resources: field(2, "Schema", byName),
        dataSources: field(3, "Schema", byName)
      }
    },
    tfplugin6: {
      nested: {
        Provider: {
          methods: {
            GetProviderSchema: call("Schemas"),
            ...Object.fromEntries(trivial.map((name) => [name, call("Empty")]))
          }
        }
      }
    },
    plugin: { nested: { GRPCController: { methods: { Shutdown: call("Empty") } } } }
  }
})

const answering = (answer: object) => (_: unknown, respond: (error: null, answer: object) => void) => {
  respond(null, answer)
}

const server = new Server()
server.addService(protocol["tfplugin6.Provider"] as ServiceDefinition, {
  GetProviderSchema: answering(schemas),
  ...Object.fromEntries(trivial.map((name) => [name, answering({})]))
})
server.addService(protocol["plugin.GRPCController"] as ServiceDefinition, { Shutdown: () => process.exit(0) })
server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) => {
  if (error !== null) throw error
  console.log(`1|6|tcp|127.0.0.1:${port}|grpc`)
})
