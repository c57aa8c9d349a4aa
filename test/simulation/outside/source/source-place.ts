/** The location of the simulated source's brokers, which is far from all regions. */
export const SOURCE_REGION = "old-datacenter"
export const SOURCE_PORT = 9092
