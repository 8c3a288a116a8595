/**
 * `effectmq start --processes 3`: three processes that are one broker to everybody.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { createConnection } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connect, connectAsync, type MqttClient } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

/** The command line of a process is empty once it has exited, even before its parent has reaped it. */
const isRunning = (pid: string | undefined) => {
  try {
    return readFileSync(`/proc/${pid}/cmdline`).length > 0
  } catch {
    return false
  }
}

describe("several processes", () => {
  const dataDir = mkdtempSync(join(tmpdir(), "effectmq-processes-"))
  let broker: BrokerProcess
  const clients: Array<MqttClient> = []
  const come = async (clientId: string, clean = true) => {
    const url = `mqtt://127.0.0.1:${broker.port}`
    const client = await connectAsync(url, { clientId, clean, reconnectPeriod: 0, protocolVersion: 4 })
    clients.push(client)
    return client
  }
  const ask = async (path: string, request: RequestInit = {}) => {
    const response = await fetch(`${broker.adminUrl}${path}`, { ...request, headers: broker.adminHeaders })
    return response.text()
  }

  beforeAll(async () => {
    const settings = {
      "cluster.rpc.port": await freePort(),
      "kafka.tcp.port": 0,
      "amqp.tcp.port": 0,
      "log.level": "debug",
      "node.warmUp": true
    }
    broker = await BrokerProcess.prepare({ dataDir, settings, startArguments: ["--processes", "3"] })
    await broker.start()
    // The first process may listen a moment before the others, and get all clients. A backup needs them all.
    await until(async () => (await ask("/api/v1/backup")).includes("backup.json"), "all processes serve", 60_000)
  })
  afterAll(async () => {
    for (const client of clients) await client.endAsync(true)
    await broker?.remove()
    rmSync(dataDir, { recursive: true, force: true })
  })

  it("are one broker to clients, in the admin API and in the metrics", async () => {
    const heard: Array<string> = []
    const subscribers = await Promise.all(Array.from({ length: 6 }, (_, at) => come(`subscriber-${at}`)))
    for (const [at, subscriber] of subscribers.entries()) {
      subscriber.on("message", (topic) => heard.push(`${at} ${topic}`))
      await subscriber.subscribeAsync("all/#", { qos: 1 })
    }
    for (const [at, publisher] of subscribers.entries()) await publisher.publishAsync(`all/${at}`, "x", { qos: 1 })
    await until(() => heard.length === 36, "everybody hears everything")
    const { sessions } = JSON.parse(await ask("/api/v1/sessions?prefix=subscriber-")) as {
      readonly sessions: ReadonlyArray<unknown>
    }
    expect(sessions).toHaveLength(6)
    expect(/^effectmq_mqtt_sessions(\{[^}]*\})? (\d+)$/m.exec(await ask("/metrics"))?.[2]).toBe("6")
  })

  it("each warm up with a temporary broker of their own", async () => {
    await until(() => broker.output.match(/warmed up|too busy to warm up/g)?.length === 3, "three warm-ups", 50_000)
    expect(broker.output).not.toContain("could not be warmed up")
  }, 60_000)

  it("are each a Kafka broker that leads partitions", async () => {
    const { listeners } = JSON.parse(await ask("/api/v1/status")) as {
      readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }>
    }
    const brokers = [`127.0.0.1:${listeners.find(({ name }) => name === "kafka.tcp")?.port}`]
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, connectionTimeout: 20_000, retry: { retries: 10 } })
    const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
    onTestFinished(async () => void (await Promise.all([admin.disconnect(), producer.disconnect()])))
    await until(async () => (await admin.describeCluster()).brokers.length === 3, "three brokers", 60_000)
    const groupsAreOnline = async () =>
      (JSON.parse(await ask("/api/v1/cluster/groups")) as ReadonlyArray<{ readonly state: string }>).every(
        ({ state }) => state === "online"
      )
    await until(groupsAreOnline, "the groups of all processes", 60_000)
    const topic = "spread"
    await admin.createTopics({ topics: [{ topic, numPartitions: 3 }], timeout: 30_000 })
    const [{ partitions }] = (await admin.fetchTopicMetadata({ topics: [topic] })).topics
    expect(new Set(partitions.map(({ leader }) => leader))).toEqual(new Set([1, 100_001, 200_001]))
    await producer.connect()
    const written = await producer.send({ topic, messages: [0, 1, 2].map((partition) => ({ partition, value: "x" })) })
    expect(written.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0])
  })

  it("all say whom a rule would shut out", async () => {
    const body = JSON.stringify({ effect: "deny", action: "subscribe", filter: "all/#", who: {} })
    expect(JSON.parse(await ask("/api/v1/acl/try/rule", { method: "POST", body })).clients).toHaveLength(6)
  })

  const delayed = async (query = ""): Promise<ReadonlyArray<{ readonly id: string; readonly topic: string }>> =>
    JSON.parse(await ask(`/api/v1/delayed${query}`)).messages

  it("list the delayed messages that are due first, whichever has them", async () => {
    for (const [at, client] of clients.entries()) await client.publishAsync(`$delayed/${at + 1}000/${at}`, "x", { qos: 1 })
    expect((await delayed("?limit=4")).map(({ topic }) => topic)).toEqual(["0", "1", "2", "3"])
  })

  it("cancel the delayed message that is named, and no other", async () => {
    const left = [...(await delayed())]
    expect(left).toHaveLength(6)
    for (let last = left.pop(); last !== undefined; last = left.pop()) {
      await ask(`/api/v1/delayed/${encodeURIComponent(last.id)}`, { method: "DELETE" })
      expect(await delayed()).toEqual(left)
    }
  })

  it("answer an unknown path as one process does", async () => {
    expect(JSON.parse(await ask("/api/v1/sessions/a/nothing")).error).toBe("NotFound")
  })

  it("are free for the next backup after one that was never read", async () => {
    await ask("/api/v1/backup", { method: "HEAD" })
    await until(async () => (await ask("/api/v1/backup")).includes("backup.json"), "a backup")
  })

  it("find a session whichever of them a client comes to, and all of it after a restart", async () => {
    const first = await come("lasting", false)
    await first.subscribeAsync("kept", { qos: 1 })
    await first.endAsync()
    const publisher = await come("publisher")
    const hear = async (text: string) => {
      const heard: Array<string> = []
      const url = `mqtt://127.0.0.1:${broker.port}`
      const client = await connectAsync(url, { clientId: "lasting", clean: false, reconnectPeriod: 0 }, true)
      clients.push(client)
      client.on("message", (_, payload) => heard.push(payload.toString()))
      await client.publishAsync("kept", text, { qos: 1 })
      await until(() => heard.includes(text), text)
      await client.endAsync()
    }
    for (const text of ["one", "two", "three", "four"]) await hear(text)
    await publisher.endAsync()
    await broker.stop()
    await broker.start()
    for (const text of ["five", "six", "seven"]) await hear(text)
  })

  const pidOf = (index: number) =>
    readFileSync(`/proc/${broker.pid}/task/${broker.pid}/children`, "utf8")
      .match(/\d+/g)
      ?.find((pid) => readFileSync(`/proc/${pid}/environ`, "utf8").includes(`"index":${index}`))

  it.each([3, 1])("keep the sessions of process %i for clients that come while it is started again", async (index) => {
    const names = Array.from({ length: 6 }, (_, at) => `away-${index}-${at}`)
    for (const name of names) {
      const client = await come(name, false)
      await client.subscribeAsync(`backlog/${index}`, { qos: 1 })
      await client.endAsync()
    }
    const publisher = await come("publisher")
    await publisher.publishAsync(`backlog/${index}`, "x", { qos: 1 })
    await publisher.endAsync()
    process.kill(Number(pidOf(index)), "SIGKILL")
    await until(() => broker.output.includes(`process ${index} of 3 was killed`), "it is missed")
    const served = new Set<string>()
    for (const clientId of names) {
      // If the process takes long to start, the broker refuses the client and tells it to try again.
      const options = { clientId, clean: false, reconnectPeriod: 100, reconnectOnConnackError: true }
      const client = connect(`mqtt://127.0.0.1:${broker.port}`, options)
      clients.push(client)
      client.on("message", () => served.add(clientId)).on("error", () => {})
    }
    await until(
      () => served.size === names.length,
      () => `all get their backlog, not only ${[...served]}`,
      40_000
    )
    for (const client of clients.splice(0)) await client.endAsync(true)
  })

  // On macOS and Windows the parent accepts all connections. On Linux it does so for a port that the system chooses.
  it("close a connection that was on its way to one that is killed", async () => {
    const port = Number([...broker.output.matchAll(/amqp:\/\/[^\s]*:(\d+)/g)].at(-1)?.[1])
    const pid = Number(pidOf(2))
    process.kill(pid, "SIGSTOP")
    let settled = 0
    // Six, so that each process has its turn. The stopped one is offered a single connection.
    for (let count = 0; count < 6; count++) {
      createConnection(port, "127.0.0.1")
        .on("error", () => {})
        .on("close", () => settled++)
        .resume()
        .end()
    }
    try {
      await until(() => settled === 5, "the others have closed theirs")
    } finally {
      process.kill(pid, "SIGKILL")
    }
    await until(() => settled === 6, "the last is closed")
  })

  it("let no client in before the slowest has restored its sessions", async () => {
    await broker.stop()
    const started = broker.start()
    await until(() => pidOf(3) !== undefined, "the third process")
    const slowest = Number(pidOf(3))
    process.kill(slowest, "SIGSTOP")
    try {
      await until(
        async () => /other processes|serving/.test(await ask("/health/ready").catch(() => "")),
        "the first process",
        60_000
      )
      await expect(come("lasting", false)).rejects.toThrow("ECONNREFUSED")
    } finally {
      process.kill(slowest, "SIGCONT")
    }
    await started
    await come("lasting", false)
  })

  it("end when the command is killed", async () => {
    const pids = [1, 2, 3].map(pidOf)
    await broker.kill9()
    expect(pids.filter(isRunning)).toEqual([])
  })
})
