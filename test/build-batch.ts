/** Tests and benchmarks build their batches with the same code as Meridian's own client. */
export { buildBatch, type NewBatch, type NewRecord } from "#core/records/build-batch.ts"
