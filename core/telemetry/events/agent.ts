/** Log events about the agent process, its topology file and its place in the cluster. */
import { debug, error, info, warning } from "./event-spec.ts"

export const AGENT_EVENTS = {
  "agent.starting": info("agent is starting"),
  "agent.ready": info("agent is ready"),
  "agent.not_ready": warning("agent is not ready yet"),
  "agent.stopped": info("agent has stopped"),
  "agent.stop_timed_out": error("the agent did not stop in time and exits now"),
  "agent.file_limit_low": warning(
    "the limit on open files is too low: clients will be refused before max.connections is reached"
  ),
  "agent.memory_low": warning("the agent's budgets need more memory than it has: it may run out of memory under load"),
  "agent.worker_thread_lost": warning(
    "a worker thread crashed or hung: its connections are closed, its other work is retried, and it is replaced"
  ),
  "agent.program_changed": warning(
    "the program's files were replaced while the agent was running, so it starts no more worker threads: restart the agent"
  ),
  "agent.buffer_leaked": info("a pooled buffer was never released (only MERIDIAN_POISON_BUFFERS=1 reports this bug)"),
  "agent.heap_limit_low": warning("V8's heap limit is too low for the log state that this agent's memory allows"),
  "agent.advertised_address_unspecified": warning(
    "the advertised address is a wildcard address: clients and agents on other machines cannot connect to it"
  ),
  "agent.name_in_use": info(
    "another process is registered under this agent's name: waiting for its registration to expire"
  ),
  "agent.waiting_for_production": info(
    "this agent is in an agent group, and waits for the cluster's first production agent"
  ),
  "agent.smaller_than_production": warning(
    "this agent has less memory than the smallest production agent, so the log state may outgrow it"
  ),
  "agent.name_taken_over": error("another process has registered under this agent's name: this agent stops"),
  "agent.registration_failed": warning("could not register the agent in the metadata database; retrying"),
  "agent.deregistration_failed": warning(
    "could not deregister the agent from the metadata database: its registration will expire"
  ),
  "agent.list_unavailable": warning("the metadata database does not respond: the agent keeps its last list of agents"),
  "agent.list_available": info("the agent can read the list of agents from the metadata database again"),
  "agent.fenced": warning("this agent cannot serve requests: its clients are redirected to other agents in its region"),
  "agent.unfenced": info("this agent can serve requests again: its clients are no longer redirected"),
  "agent.unfenced_as_last_resort": info(
    "neither this agent nor any other can serve requests: this agent stops redirecting its clients"
  ),
  "agent.clients_left": info("the agent is stopping, and all of its clients have disconnected"),
  "agent.clients_disconnected": warning(
    "the agent is stopping, and disconnects the clients that did not leave in time"
  ),
  "region.fenced": warning("no agent in this region can serve requests: clients are redirected to other regions"),
  "region.abandoned": warning(
    "an operator gave up the records that only a lost region had: consumers skip their offsets"
  ),
  "region.drained": warning("this region is drained: clients are redirected to other regions"),
  "region.undrained": info("this region is back in service: its clients are no longer redirected"),
  "role.missing": warning("no agent has a role that this region or the cluster needs: other agents do that work"),
  "role.no_longer_missing": info("a role is no longer missing"),
  "region.distances_changed": info("the order of the other regions by measured latency has changed"),
  "topology.weakness": warning("the topology file describes a setup with a known risk"),
  "topology.changed": info("the topology file has changed: the agent restarts to apply it"),
  "topology.rejected": warning("the changed topology file was rejected: the agent keeps its current topology"),
  "topology.valid_again": info("the topology file is valid again"),
  "topology.retrying": info(
    "the agent failed to start with the changed topology file earlier, and now tries that file again"
  ),
  "topology.rolled_back": error(
    "the agent could not start with the changed topology and returns to the previous topology"
  ),
  "topology.durability_reduced": warning(
    "the changed topology makes old records less durable: tiering stores them in fewer regions"
  ),
  "topology.bucket_missing": warning("the topology omits a bucket that the cluster still needs"),
  "peer.connect_failed": warning("could not connect to another agent"),
  "peer.connection_lost": warning("lost the connection to another agent"),
  "peer.connection_refused": warning("refused a connection on the peer port, which is for other agents"),
  "peer.secret_changed": info("the database has a new secret for the connections between agents"),
  "peer.block_read_failed": debug("could not read a block from another agent: reading it from a bucket instead"),
  "peer.block_corrupt": warning("another agent returned a corrupt block: reading it from a bucket instead"),
  "task.internal_error": error("internal error in a background task: the task is retried"),
  "task.recovered": info("a background task that was failing works again"),
  "tracing.enabled": info("the agent exports traces to a collector"),
  "tracing.misconfigured": warning("the trace settings are invalid: the agent exports no traces"),
  "tracing.export_failed": warning("could not export traces to the collector"),
  "tracing.export_recovered": info("the collector accepts traces again"),
  "metrics.enabled": info("the agent exports metrics to a collector"),
  "metrics.misconfigured": warning(
    "the settings for OTLP metrics are invalid: the agent serves metrics only at /metrics"
  ),
  "metrics.export_failed": warning("could not export metrics to the collector"),
  "metrics.export_recovered": info("the collector accepts metrics again"),
  "telemetry.variables_ignored": warning("the agent does not support these OpenTelemetry variables, and ignores them"),
  "telemetry.value_ignored": warning("an OpenTelemetry variable has a value that the agent cannot use"),
  "telemetry.sdk_warning": warning("the OpenTelemetry SDK reports a problem, such as dropped spans"),
  "process.failed": error("meridian failed"),
  "process.exit_blocked": error("the process is exiting although some system calls are still blocked"),
  "process.log_lines_dropped": error("log lines were dropped because standard error was not read fast enough"),
  "playground.database_unprotected": warning("could not restrict the file permissions of the metadata database")
}
