/** The process metrics. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const PROCESS_METRICS = {
  logLinesDropped: counter(
    "meridian_log_lines_dropped",
    "{line}",
    "Log lines dropped because standard error was not read."
  ),
  processMemory: gauge(
    "meridian_process_memory_bytes",
    "By",
    "Memory of the process: resident, heap used, and buffers outside the heap.",
    "type"
  ),
  processCpuSeconds: counter("meridian_process_cpu_seconds", "s", "CPU time used by the process.", "mode"),
  workerThreads: gauge(
    "meridian_worker_threads",
    "{thread}",
    "Running worker threads, by priority: `foreground` (work for clients), `background` (merging and compaction).",
    "priority"
  ),
  workerThreadBusySeconds: counter(
    "meridian_worker_thread_busy_seconds",
    "s",
    "Time in which worker threads were working or waiting for a core.",
    "priority"
  ),
  workerThreadsLost: counter(
    "meridian_worker_threads_lost",
    "{thread}",
    "Worker threads that crashed, hung or could not start.",
    "priority"
  ),
  bufferPoolBytes: gauge(
    "meridian_buffer_pool_bytes",
    "By",
    "Memory of the pool of record buffers: `leased` (in use, including the block cache), `resident` (the most that the pool has used).",
    "type"
  ),
  bufferPoolOverflows: counter(
    "meridian_buffer_pool_overflows",
    "{buffer}",
    "Buffers that were allocated outside the pool because it was full. They cost more CPU time."
  ),
  bufferPoolLeaks: counter(
    "meridian_buffer_pool_leaks",
    "{buffer}",
    "Buffers that were never released, and that V8's garbage collector returned to the pool. A leak is a bug."
  ),
  eventLoopDelay: gauge(
    "meridian_event_loop_delay_ms",
    "ms",
    "The older name of meridian_event_loop_delay_seconds, in milliseconds.",
    "quantile"
  ),
  eventLoopDelaySeconds: gauge(
    "meridian_event_loop_delay_seconds",
    "s",
    "How late timers have fired since the last scrape: `median`, `p99`, `longest`.",
    "statistic"
  )
} as const satisfies Record<string, ObservedSpec>
