/**
 * Producers of several libraries that write at a given rate until they are stopped:
 *
 *     BOOTSTRAP TOPIC PACE RECORD_BYTES [SETTING=VALUE…]
 *
 * PACE is the number of records per second, which are sent in bursts of up to 100 ms. With the pace `wait`,
 * confluent-kafka sends one record at a time, as fast as the responses arrive. All other settings are the defaults.
 */
import { join } from "node:path"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { type Command, installAiokafka, javaCommand, javaVersionNewest } from "../numbered-clients/numbered-clients.ts"

const python = async (library: string, install: () => Promise<string>): Promise<Command> => ({
  program: "python3",
  args: [join(import.meta.dirname, "paced_producer.py"), library],
  env: { PYTHONPATH: await install() }
})

/** Each function installs its library if necessary, and returns its command. */
export const PACED_PRODUCERS = {
  java: () => javaCommand(javaVersionNewest, join(import.meta.dirname, "PacedProducer.java")),
  librdkafka: () => python("confluent-kafka", installNewestConfluent),
  aiokafka: () => python("aiokafka", installAiokafka)
}
