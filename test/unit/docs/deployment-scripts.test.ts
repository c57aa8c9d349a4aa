/**
 * Goal: the scripts beside the Terraform modules make the right calls in the right order, and stop when a call fails.
 * Method: each script runs with shell functions in place of the AWS CLI, Docker and `sleep`.
 */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { repository } from "../../support/repository.ts"

/** `responses` are the branches of a `case` over the arguments of `aws`. */
function runScript(path: string, args: ReadonlyArray<string>, responses: string, dockerStatus = 0) {
  const standIns = `
    exec 3>&1 >&2
    aws() { echo "aws $*" >&3; case "$*" in ${responses} esac; }
    docker() { echo "docker $*" >&3; return ${dockerStatus}; }
    sleep() { :; }
    . "$0"`
  const script = join(repository, "terraform", path)
  const { status, stdout, stderr } = spawnSync("sh", ["-c", standIns, script, ...args], { encoding: "utf8" })
  const findCalls = (pattern: RegExp): Array<string> => Array.from(stdout.matchAll(pattern), ([, part]) => part!)
  return { status, findCalls, output: stderr }
}

it("the starter needs at most five commands from a clone to the first record", () => {
  const [, commands] = /```sh\n(.*?)\n```/s.exec(
    readFileSync(join(repository, "terraform/examples/starter/README.md"), "utf8")
  )!
  assert.isAtMost(commands!.split(/\n|&&|;/).length, 5)
})

it("push-images.sh creates and pushes only what the account lacks", () => {
  const { status, findCalls } = runScript(
    "examples/starter/push-images.sh",
    [],
    `sts*) echo 1 ;; *list-roles*/ecs.*) echo role ;; *describe*us-east-2*) ;; *describe*) return 1 ;;`
  )
  assert.equal(status, 0)
  assert.deepEqual(findCalls(/--aws-service-name (\w+)/g), ["autoscaling", "elasticloadbalancing"])
  assert.deepEqual(findCalls(/create-repository --region (\S+)/g), ["us-east-1", "us-west-2"])
  assert.deepEqual(findCalls(/--tag 1\.dkr\.ecr\.(\S+)/g), [
    "us-east-1.amazonaws.com/meridian:1",
    "us-west-2.amazonaws.com/meridian:1",
    "us-east-1.amazonaws.com/meridian:1-kcat"
  ])
})

it("push-images.sh changes nothing if ECS gives tasks no IPv6 address in a region", () => {
  const responses = "*us-west-2*dualStackIPv6*) echo disabled ;; *dualStackIPv6*) echo enabled ;;"
  const { status, findCalls, output } = runScript("examples/starter/push-images.sh", [], responses)
  assert.equal(status, 1)
  assert.include(output, "put-account-setting-default --region us-west-2 --name dualStackIPv6 --value enabled")
  assert.deepEqual(findCalls(/(create-|put-|--push)/g), [])
})

it.each([
  [["--help"], 0, /^usage/],
  [["latest"], 0, /^usage/],
  [["feature/x"], 0, /^usage/],
  [["1", "2"], 0, /^usage/],
  [["0.4.0"], 1, /needs a running Docker engine/]
])("push-images.sh %j does not touch the account, with Docker's status %i", (args, dockerStatus, expectedOutput) => {
  const { status, findCalls, output } = runScript("examples/starter/push-images.sh", args, "", dockerStatus)
  assert.notEqual(status, 0)
  assert.match(output, expectedOutput)
  assert.deepEqual(findCalls(/^aws (.*)/gm), [])
})

it.each([
  ["arn:task/1", "0", 0, /the log\n$/],
  ["arn:task/1", "None", 1, /the log\nThe task failed: the reason/],
  ["no capacity", "None", 1, /^ECS did not start the task: no capacity/]
])("first-record.sh reports the task %s with the exit code %s", (task, exitCode, expectedStatus, expectedOutput) => {
  const { status, output } = runScript(
    "examples/starter/first-record.sh",
    [],
    `*run-task*) echo ${task} ;; *exitCode*) echo ${exitCode} ;; *stoppedReason*) echo the reason ;; logs*) echo the log ;;`
  )
  assert.equal(status, expectedStatus)
  assert.match(output, expectedOutput)
})

const replaceWith = (responses: string) =>
  runScript(
    "modules/postgres/replace-machines.sh",
    ["orders", "west", "east"],
    `${responses} *creationTime*) echo 5000 ;; *filter-log-events*) echo 1 ;;`
  )

it("replace-machines.sh terminates a machine only between two reports of three healthy nodes", () => {
  const steps = /^aws \S+ (create-log-stream|filter-log-events|terminate-instance|wait instance-terminated)/gm
  const report = ["create-log-stream", "filter-log-events"]
  const replacement = [...report, "terminate-instance", "wait instance-terminated", ...report]
  assert.deepEqual(replaceWith("").findCalls(steps), [...replacement, ...replacement])

  const { status, findCalls, output } = replaceWith("*filter-log-events*east*) echo 0 ;;")
  assert.deepEqual(findCalls(/terminate-instance\S* --region (\w+)/g), ["west"])
  assert.equal(status, 1)
  assert.match(output, /The node in east has not reported three healthy nodes/)
})

it("replace-machines.sh accepts only reports that are new by CloudWatch's clock", () => {
  const { findCalls } = replaceWith("*east*creationTime*) echo 7000 ;;")
  assert.deepEqual(findCalls(/ingestionTime > `(\d+)`/g), ["5000", "5000", "7000", "7000"])
})

it("replace-machines.sh terminates nothing if it cannot read CloudWatch's clock", () => {
  const { status, findCalls, output } = replaceWith("*creationTime*) echo null ;;")
  assert.deepEqual(findCalls(/(terminate-instance)/g), [])
  assert.equal(status, 1)
  assert.match(output, /does not list the new log stream/)
})
