/**
 * Applications with unchanged client libraries in a simulated cluster: see docs/tutorials/simulation.md.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { opendir } from "node:fs/promises"
import http from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { setTimeout as sleep } from "node:timers/promises"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import * as Presets from "@effectmq/server/Presets"
import type { Application, ApplicationParts } from "@effectmq/testing/Application"
import { ApplicationCheckFailed, checkApplication } from "@effectmq/testing/ApplicationCheck"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { type ApplicationScenario, type ProcessFault, processFaultsOf } from "@effectmq/testing/ProcessFault"
import amqp from "amqplib"
import * as Effect from "effect/Effect"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import mqtt from "mqtt"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { realClients } from "./realClients.js"

const oneNode = (processFaults: ReadonlyArray<ProcessFault>, seed = 1): ApplicationScenario => ({
  seed,
  nodes: [["meta", "journal", "broker"]],
  faults: [],
  processFaults
})

const simulate = (application: Application, ...faults: ReadonlyArray<ProcessFault>) =>
  simulateCluster(Presets.simulated(), oneNode(faults), { application })

it("kafkajs, MQTT.js, amqplib and rhea lose nothing under faults, and a seed runs the same way twice", async () => {
  const scenario = {
    ...oneNode(processFaultsOf(2).slice(0, 4)),
    faults: [{ kind: "kill", afterMs: 1500, durationMs: 500, node: 0 }]
  } as const
  const run = () => simulateCluster(Presets.simulated(), scenario, { application: realClients() })
  const [first, second] = [await run(), await run()]
  expect(first.violations).toEqual([])
  expect(second.trace).toEqual(first.trace)
  expect(second.traceHash).toBe(first.traceHash)
  for (const line of [
    /Fetch response kafkajs \[\d\] offset \d+: kafkajs-\d/,
    /PUBLISH #\d+ mqttjs mqttjs-\d/,
    /basic.deliver #\d+ amqplib: amqplib-\d/,
    /transfer rhea-\d/
  ])
    expect(first.trace.join("\n")).toMatch(new RegExp(`-consumer <- node 1: ${line.source}`))
})

/** A worker that counts how often it has handled each message. */
const counting =
  (order: "ack first" | "save first"): Application =>
  ({ amqpUrl, faultsHaveEnded, table }) => {
    const handled = table<number>("handled")
    let confirmed = 0
    const open = async () => {
      const channel = await (await amqp.connect(amqpUrl)).createConfirmChannel()
      await channel.assertQueue("q")
      return channel
    }
    const worker = async () => {
      const channel = await open()
      await channel.consume("q", async (message) => {
        if (message === null) return
        if (order === "ack first") channel.ack(message)
        await handled.update(String(message.content), (times = 0) => times + 1)
        if (order === "save first") channel.ack(message)
      })
    }
    const sender = async () => {
      const channel = await open()
      for (; !faultsHaveEnded(); await sleep(200)) {
        channel.sendToQueue("q", Buffer.from(`<b>${confirmed}</b>`), { persistent: true })
        await channel.waitForConfirms()
        confirmed++
      }
    }
    return {
      processes: { worker },
      workload: { sender },
      invariants: { once: () => [...handled.rows.values()].every((times) => times === 1) },
      goals: {
        all: () => handled.rows.size >= confirmed,
        "an assertion that returns nothing": () => {
          expect(confirmed).toBeGreaterThan(0)
        }
      },
      goalTimeoutMs: 5_000
    }
  }

describe("a fault of a process", () => {
  const fault = (kind: ProcessFault["kind"], process: string, at: NonNullable<ProcessFault["at"]>) =>
    ({ kind, process, at, afterMs: 1000, durationMs: 500 }) as const
  const twice = 'the invariant "once" is broken: it returned false'
  const lost = 'after 5 simulated seconds, the goal "all" is not met: it returned false'

  it.each([
    ["loses a write that has not taken effect", "ack first", fault("kill", "worker", "writing"), [lost]],
    ["keeps a write that has taken effect", "save first", fault("powerLoss", "worker", "written"), [twice]],
    ["falls between a send and its acknowledgement", "save first", fault("disconnect", "sender", "sent"), [twice]],
    ["leaves an unacknowledged message to be delivered again", "save first", fault("kill", "worker", "received"), []]
  ] as const)("%s", async (_, order, given, violations) => {
    const outcome = await simulate(counting(order), given)
    expect(outcome.violations).toEqual(violations)
    expect(outcome.counts[`at ${given.at}`]).toBe(1)
  })

  it.each(["pause", "isolate"] as const)("%s delays all messages until it is over", async (kind) => {
    const { trace, violations } = await simulate(counting("save first"), {
      kind,
      process: "worker",
      afterMs: 500,
      durationMs: 2000
    })
    const [from, to] = ["for 2000 ms", "is over"].map((text) =>
      trace.findIndex((line) => line.endsWith(`${kind} of worker ${text}`))
    )
    const during = trace.slice(from, to)
    expect(violations).toEqual([])
    expect(during.filter((line) => line.includes("sender <- node 1: basic.ack")).length).toBeGreaterThan(5)
    expect(during.filter((line) => line.includes("worker <- "))).toEqual([])
  })
})

it("the trace has the topics, partitions, offsets and error codes of Kafka", async () => {
  const { trace, violations } = await simulate(({ kafkaBrokers }) => {
    const job = async () => {
      const kafka = new Kafka({ brokers: kafkaBrokers, logLevel: logLevel.NOTHING })
      const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
      await admin.createTopics({ topics: [{ topic: "bills", configEntries: [{ name: "max.message.bytes", value: "1024" }] }] })
      await producer.connect()
      for (const value of ["first", "second", "x".repeat(2000)])
        await producer.send({ topic: "bills", messages: [{ value }] }).catch(() => {})
    }
    return { workload: { job }, goals: { always: () => true } }
  })
  expect(violations).toEqual([])
  expect(trace.flatMap((line) => /job .. node 1: (Produce.{0,40})/.exec(line)?.[1] ?? [])).toEqual([
    "Produce bills [0] records: first",
    "Produce response bills [0] offset 0",
    "Produce bills [0] records: second",
    "Produce response bills [0] offset 1",
    expect.stringMatching(/^Produce bills \[0\] records: x+$/),
    "Produce response bills [0] MESSAGE_TOO_LARGE"
  ])
})

it("a finished run is released from memory", async () => {
  const parts: Array<WeakRef<object>> = []
  const { violations } = await simulate(({ mqttUrl }) => {
    const job = async () => {
      await mqtt.connectAsync(mqttUrl)
      const signal = AbortSignal.timeout(600_000)
      http.createServer((_, response) => response.end()).listen(3000)
      await fetch("http://localhost:3000", { signal })
      setInterval(() => signal.aborted, 1000)
    }
    const own = { workload: { job }, goals: { always: () => true } }
    parts.push(new WeakRef(own))
    return own
  })
  expect(violations).toEqual([])
  setFlagsFromString("--expose-gc")
  const isReleased = async () => {
    runInNewContext("gc")()
    return parts[0].deref() === undefined
  }
  await expect.poll(isReleased, { timeout: 10_000 }).toBe(true)
})

describe("a run does not pass", () => {
  const connect = () => mqtt.connectAsync("mqtt://localhost")
  const publish = async () => (await connect()).publishAsync("t", "x", { qos: 1 })
  const goals = { always: () => true }
  let shared: ReturnType<typeof connect> | undefined
  const publishOnShared = async () => {
    await (await (shared ??= connect())).publishAsync("t", "x", { qos: 1 })
    throw new Error("a crash")
  }
  const connectAndFail = () => connect().then(() => expect(1).toBe(2))

  it.each<readonly [string, ApplicationParts, string]>([
    ["without processes", { goals }, "it has no processes and no workload"],
    ["if mayCrash names no process", { workload: { connect }, mayCrash: ["other"], goals }, 'the unknown process "other"'],
    ["without goals", { workload: { connect }, goals: {} }, "it has no goals"],
    ["if its goals need no work", { processes: { connect }, goals }, "its goals are met before anything has run"],
    ["if no process reaches the cluster", { workload: { idle: async () => {} }, goals }, "no process has reached the cluster"],
    ["with an asynchronous goal", { workload: { connect }, goals: { late: async () => {} } as never }, '"late" is asynchronous'],
    [
      "with a goal that returns a thenable",
      { workload: { connect }, goals: { late: () => ({ then: () => {} }) } as never },
      '"late" is asynchronous'
    ],
    [
      "after a failed assertion in Effect.tryPromise",
      { processes: { worker: Effect.tryPromise(connectAndFail) }, workload: { connect }, goals },
      "an assertion failed in worker: expected 1 to be 2"
    ],
    [
      "after a failed assertion in Effect.runPromise",
      { processes: { worker: () => Effect.runPromise(Effect.promise(connectAndFail)) }, workload: { connect }, goals },
      "an assertion failed in worker: expected 1 to be 2"
    ],
    [
      "while the workload keeps crashing",
      { workload: { broken: () => connect().then(() => JSON.parse("{")) }, mayCrash: ["broken"], goals, goalTimeoutMs: 1000 },
      'the workload "broken" has not finished\n  Note: broken has exited'
    ],
    [
      "with a client that outlives its process",
      { workload: { job: publishOnShared }, mayCrash: ["job"], goals, goalTimeoutMs: 1000 },
      "Note: job used a connection that an earlier start had opened"
    ],
    ["if its jobs send nothing", { workload: { connect }, goals, goalTimeoutMs: 1000 }, "no job has sent or received a message"],
    [
      "with a goal that returns undefined",
      { workload: { publish }, goals: { paid: () => new Map<string, boolean>().get("a") }, goalTimeoutMs: 1000 },
      'the goal "paid" is not met: it returned undefined'
    ],
    [
      "if a job fails after it has returned",
      { workload: { late: () => publish().then(() => void sleep(100).then(() => JSON.parse("{"))) }, goals },
      'the job "late" had returned, and then it exited because of SyntaxError'
    ],
    [
      "after real I/O",
      { workload: { reader: () => opendir(".") }, goals },
      "real I/O in a simulation: reader used the file system"
    ],
    [
      "after a call to a port on which no process ever listens",
      { workload: { web: () => fetch("http://localhost:1234/").catch(publish) }, goals },
      "real I/O in a simulation: web connected to localhost:1234, on which no process has listened"
    ]
  ])("%s", async (_, parts, reason) => {
    expect((await simulate(() => parts)).violations.join()).toContain(reason)
  })
})

it("a failure shrinks to one fault, can be replayed, and has a timeline", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-timeline-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const harmless = { kind: "pause", afterMs: 100, durationMs: 20 } as const
  const scenario = (seed: number) =>
    oneNode([harmless, { kind: "kill", at: "writing", afterMs: 100, durationMs: 20 }, harmless], seed)
  const onProgress = vi.fn()
  const failure = async (replay = "") => {
    const error = await checkApplication(Presets.simulated(), counting("ack first"), {
      directory,
      onProgress,
      replay,
      scenario
    }).catch((one) => one)
    expect(error).toBeInstanceOf(ApplicationCheckFailed)
    return error as ApplicationCheckFailed
  }
  const first = await failure()
  expect(onProgress).toHaveBeenLastCalledWith({ passed: 0, runs: 20, shrinking: 1 })
  expect(first.message).not.toContain("Warning")
  expect(first.scenario.processFaults).toMatchObject([{ kind: "kill" }])
  expect(first.message).toContain(
    "EFFECTMQ_REPLAY=1:n:p1:single npx vitest run test/sim/Application.test.ts -t 'a failure shrinks to one fault, can be replayed, and has a timeline$'"
  )
  expect((await failure(first.replay)).outcome.traceHash).toBe(first.outcome.traceHash)
  const page = readFileSync(first.timelinePath, "utf8")
  for (const text of [
    "kill of worker for 20 ms",
    "basic.deliver #1 q: &#60;b&#62;0",
    "handled.update(&#34;&#60;b&#62;0&#60;/b&#62;&#34;) = 1",
    "node 1 serves"
  ])
    expect(page).toContain(text)
  expect(page).not.toMatch(/<b>\d|<script|src=|https?:/)
  await expect(checkApplication(Presets.simulated(), counting("ack first"), { replay: "7" })).rejects.toThrow("is not a replay")
  await expect(checkApplication(Presets.simulated(), counting("ack first"), { runs: 0 })).rejects.toThrow("runs must be")
})

it("a crash that needs no fault fails the check, although a fault came before it", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-timeline-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const application: Application = ({ mqttUrl }) => ({
    processes: { service: () => sleep(2000).then(() => JSON.parse("{")) },
    mayCrash: [],
    workload: { job: async () => (await mqtt.connectAsync(mqttUrl)).publishAsync("t", "x", { qos: 1 }) },
    goals: { always: () => true }
  })
  const scenario = () => oneNode([{ kind: "pause", process: "service", afterMs: 1, durationMs: 1 }])
  await expect(
    checkApplication(Presets.simulated(), application, { directory, runs: 1, scenario, shrinkRuns: 0 })
  ).rejects.toThrow(/"service" crashed without a fault: it exited because of SyntaxError.*fails without any fault/s)
})

it("a failure with many faults shows the first and the last, and counts the others", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-timeline-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const idle = () => sleep(600_000)
  // The faults begin only when a process has reached the cluster.
  const application: Application = ({ mqttUrl }) => ({
    processes: { early: idle, middle: idle, late: idle },
    workload: { job: async () => (await mqtt.connectAsync(mqttUrl)).publishAsync("t", "x", { qos: 1 }) },
    goals: { never: () => false }
  })
  const names = ["early", ...Array.from({ length: 30 }, () => "middle"), "late"]
  const scenario = () => oneNode(names.map((name) => ({ kind: "pause", process: name, afterMs: 10, durationMs: 1 })))
  await expect(
    checkApplication(Presets.simulated(), application, { directory, runs: 1, scenario, shrinkRuns: 0 })
  ).rejects.toThrow(/with these faults:\n[^\n]*early.*\.\.\. \d+ more faults, which the timeline shows.*late/s)
})

it("without mayCrash, a service that exits until its dependency has started causes one warning", async () => {
  const written = vi.spyOn(process.stderr, "write").mockReturnValue(true)
  onTestFinished(() => written.mockRestore())
  const application: Application = ({ mqttUrl }) => {
    let isReady = false
    return {
      processes: {
        prices: () => sleep(500).then(() => (isReady = true)),
        orders: async () => (isReady ? mqtt.connectAsync(mqttUrl) : process.exit(1))
      },
      workload: { job: async () => (await mqtt.connectAsync(mqttUrl)).publishAsync("t", "x", { qos: 1 }) },
      goals: { always: () => true }
    }
  }
  await checkApplication(Presets.simulated(), application, { runs: 2, scenario: () => oneNode([]), onProgress: () => {} })
  expect(written.mock.calls.flat()).toEqual([expect.stringContaining('the process "orders" crashed without a fault')])
})

it("a failure warns if it does not repeat", async () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-timeline-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  let starts = 0
  const application = () => ({ workload: { job: () => expect(++starts).toBe(0) }, goals: { always: () => true } })
  const options = { directory, shrinkRuns: 1, scenario: () => oneNode([]) }
  await expect(checkApplication(Presets.simulated(), application, options)).rejects.toThrow("took another course")
})
