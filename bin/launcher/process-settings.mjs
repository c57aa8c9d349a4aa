/** The settings of an agent's process that must be in place before Node starts. */
export const NODE_FLAGS = [
  "--disable-warning=ExperimentalWarning",
  /** By default, the young generation of each thread's heap grows to tens of MiB. */
  "--max-semi-space-size=8",
  /** Few young objects survive, so helper threads cost more CPU time than they save. */
  "--no-parallel-scavenge",
  /** Code that runs once for each segment or fetch would otherwise stay unoptimized for minutes. */
  "--invocation-count-for-maglev=100",
  /** By default, a small heap may grow very little between two full collections. */
  "--heap-growing-percent=150",
  /** Without this flag, V8 starts a full collection for every 64 MiB of new buffers, however large the heap may grow. */
  "--external-memory-accounted-in-global-limit"
]

export const ENVIRONMENT = {
  /** If a bucket's directory hangs, each file operation on it blocks one thread of the pool. Node's default is four. */
  UV_THREADPOOL_SIZE: "32",
  /** glibc returns a freed buffer of at least this size to the operating system at once, and reuses smaller ones. */
  MALLOC_MMAP_THRESHOLD_: String(8 * 1024 * 1024),
  /** glibc keeps this much free memory in each arena. With its default of 128 KiB, most TLS writes cause page faults. */
  MALLOC_TRIM_THRESHOLD_: String(16 * 1024 * 1024)
}
