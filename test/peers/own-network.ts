/**
 * Runs a program in isolated network and PID namespaces. The program has only the network that it creates, and sees
 * only the processes that it starts. When it exits or is killed, the kernel removes all of those processes and their
 * network namespaces. It needs root.
 *
 * Several runs can therefore use the same names and addresses, and none of them can reach another host.
 */
import { type Running, start, type StartOptions } from "./child-process.ts"

/** PID 1 of the namespace is a shell, which also reaps orphaned processes. */
const enter = 'ip link set lo up && mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && "$@"; exit $?'
const namespaces = ["--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount", "--mount-proc"]

export function startInOwnNetwork(command: string, args: readonly string[], options: StartOptions): Running {
  return start("unshare", [...namespaces, "sh", "-c", enter, "sh", command, ...args], options)
}
