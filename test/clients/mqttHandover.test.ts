/**
 * MQTT.js and Mosquitto's clients on node 1 of a cluster, while shard groups move as planned.
 */
import { spawn } from "node:child_process"
import amqp from "amqplib"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { Kafka, logLevel } from "kafkajs"
import { type Certificates, makeCertificates } from "../support/Certificates.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { SteadyClients } from "../support/SteadyClients.js"
import { needs } from "../support/Tool.js"
import { until } from "../support/Until.js"

describe.runIf(needs("MQTT.js") && needs("mosquitto clients", "mosquitto_pub", "mosquitto_sub", "openssl"))(
  "MQTT clients of a running node",
  () => {
    let cluster: ClusterProcesses
    let certificates: Certificates
    beforeAll(async () => {
      certificates = makeCertificates()
      // Beside other suites, the busy nodes would lose their leader, and disconnect publishers for that reason. No planned move waits for these timeouts.
      const settings = { "cluster.nodeTimeoutSeconds": 10, "cluster.electionTimeoutMs": 2000, "mqtt.maxPacketSizeBytes": 2 ** 23 }
      cluster = await ClusterProcesses.start({ nodes: 3, settings, hasAllProtocols: true, tls: certificates })
    }, 120_000)
    afterAll(async () => {
      await cluster?.remove()
      certificates?.remove()
    })

    const urlOf = (nodeId: number) => `mqtt://127.0.0.1:${cluster.node(nodeId).port}`
    const ownsGroups = (nodeId: number, count: number) =>
      until(
        async () => {
          const groups = (await cluster.call(1, "GET", "cluster/groups")).body as Array<{ owner: number }>
          return groups.filter(({ owner }) => owner === nodeId).length === count
        },
        `node ${nodeId} owns ${count} groups`,
        60_000
      )
    const restart = async (nodeId: number) => {
      await cluster.node(nodeId).stop()
      await cluster.node(nodeId).start()
      await ownsGroups(nodeId, 2)
    }
    const drain = async () => {
      expect(await cluster.call(1, "POST", "cluster/drain", { nodeId: 1 })).toMatchObject({ status: 200 })
      await ownsGroups(1, 0)
    }
    const undrain = async () => {
      expect(await cluster.call(1, "POST", "cluster/drain", { nodeId: 1, cancel: true })).toMatchObject({ status: 200 })
      expect(await cluster.call(1, "POST", "cluster/balance", {})).toMatchObject({ status: 200 })
      // The balancer weighs shard groups by their traffic, so node 1 does not always get two of them.
      const groups = (await cluster.call(1, "GET", "cluster/groups")).body as Array<{ target: Array<number> }>
      const plannedCount = groups.filter(({ target }) => target[0] === 1).length
      expect(plannedCount).toBeGreaterThan(0)
      await ownsGroups(1, plannedCount)
    }

    it("stay connected and miss nothing, and their messages of QoS 0 reach topics and queues", async () => {
      onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output.slice(-6000)).join("\n\n")))
      const { amqpPort, kafkaPort, port, tlsPort, wsPort } = cluster.node(1)
      const topic = { partitions: 6, mqttFilter: "steady/+/0" }
      expect((await cluster.call(1, "PUT", "topics/readings", topic)).status).toBe(201)
      const queues = ["a", "b", "c", "d"]
      const queued = async () => {
        const connection = await amqp.connect(`amqp://127.0.0.1:${amqpPort}`)
        const channel = await connection.createChannel()
        const counts: Array<number> = []
        for (const queue of queues) {
          counts.push((await channel.assertQueue(queue, { arguments: { "x-queue-type": "quorum" } })).messageCount)
          await channel.bindQueue(queue, "amq.topic", "steady.*.0")
        }
        await connection.close()
        return counts
      }
      await queued()
      const steady = new SteadyClients()
      onTestFinished(() => steady.end())
      await steady.add(urlOf(1), urlOf(2))
      await steady.add(`ws://127.0.0.1:${wsPort}/mqtt`, urlOf(3))
      await steady.add(`mqtts://127.0.0.1:${tlsPort}`, urlOf(2), { rejectUnauthorized: false })

      const replayer = await connectAsync(urlOf(1), {
        reconnectPeriod: 0,
        protocolVersion: 5,
        properties: { receiveMaximum: 50 }
      })
      onTestFinished(() => replayer.endAsync(true))
      const replayed: Array<string> = []
      replayer.on("message", (name, payload) => replayed.push(`${name} ${payload}`))
      await replayer.subscribeAsync("$replay/0/steady/+/0", { qos: 1 })

      const options = ["-h", "127.0.0.1", "-p", String(port), "-t", "lines", "--will-topic", "wills/mosquitto"]
      const [reader, writer] = [spawn("mosquitto_sub", options), spawn("mosquitto_pub", [...options, "-l", "-r"])]
      onTestFinished(() => void [reader.kill(), writer.kill()])
      let [read, written] = ["", "first\n"]
      reader.stdout.on("data", (chunk) => (read += chunk))
      writer.stdin.write(written)
      await until(() => read === written, "the first line")

      const timer = setInterval(() => {
        steady.publish()
        written += `${steady.sentCount}\n`
        writer.stdin.write(`${steady.sentCount}\n`)
      }, 100)
      onTestFinished(() => clearInterval(timer))
      let isMoving = true
      const sessionCounts = new Set<number>()
      const listing = until(
        async () => {
          const { body, stale } = await cluster.call(1, "GET", "sessions?contains=steady")
          if (!stale) sessionCounts.add((body as { sessions: Array<unknown> }).sessions.length)
          return !isMoving
        },
        "the end of the moves",
        200_000
      )
      await restart(2)
      await restart(3)
      await drain()
      await undrain()
      clearInterval(timer)
      isMoving = false
      await listing
      expect([...sessionCounts]).toEqual([steady.clients.length])

      await until(() => steady.isComplete || steady.problems.length > 0, "all messages")
      expect(steady.problems.slice(0, 10)).toEqual([])
      await expect.poll(() => read).toBe(written)
      const total = steady.sentCount * steady.clients.length
      await until(
        () => replayed.length >= total || !replayer.connected,
        () => `${total} replayed messages, not ${replayed.length}`
      )
      expect([replayed.length, new Set(replayed).size]).toEqual([total, total])
      const admin = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING }).admin()
      onTestFinished(() => admin.disconnect())
      await expect
        .poll(async () => (await admin.fetchTopicOffsets("readings")).reduce((sum, { high }) => sum + Number(high), 0))
        .toBe(total)
      await expect.poll(queued).toEqual(queues.map(() => total))
    }, 240_000)

    it("keep a partial packet, their aliases, their will and their unacknowledged messages", async () => {
      const watcher = await connectAsync(urlOf(2))
      onTestFinished(() => watcher.endAsync(true))
      const seen: Array<string> = []
      watcher.on("message", (topic, payload) => seen.push(`${topic} ${payload}`))
      await watcher.subscribeAsync(["a", "gone"], { qos: 1 })
      const connect = async (name: string) => {
        const will = { topic: "gone", payload: Buffer.from(name), qos: 1 } as const
        const client = await connectAsync(urlOf(1), { will, protocolVersion: 5, reconnectPeriod: 0 })
        onTestFinished(() => client.endAsync(true))
        return client
      }
      const [halfway, silent, worker] = [await connect("halfway"), await connect("silent"), await connect("worker")]
      let unhandledCount = 0
      silent.on("packetreceive", ({ cmd }) => (unhandledCount += cmd === "publish" ? 1 : 0))
      silent.handleMessage = () => {}
      await silent.subscribeAsync("large", { qos: 1 })
      await watcher.publishAsync("large", Buffer.alloc(5 * 2 ** 20), { qos: 1 })
      const jobs: Array<string> = []
      let finishJob = () => {}
      worker.handleMessage = ({ payload }, finish) => {
        jobs.push(String(payload))
        finishJob = finish
      }
      await worker.subscribeAsync("$share/workers/jobs", { qos: 1 })
      await watcher.publishAsync("jobs", "long", { qos: 1 })
      await until(() => jobs.length + unhandledCount === 2, "both messages are in flight")
      await watcher.subscribeAsync("$share/workers/jobs", { qos: 1 })
      await halfway.publishAsync("a", "first", { qos: 1, properties: { topicAlias: 1 } })
      // A PUBLISH with an empty topic and alias 1, without the last byte of its payload.
      halfway.stream.write(Buffer.from([0x30, 8, 0, 0, 3, 0x23, 0, 1, ...Buffer.from("o")]))

      await drain()
      await expect.poll(() => seen).toEqual(["a first"])
      await undrain()
      // If the acknowledgement did not count, the job would go to the watcher when the worker leaves.
      finishJob()
      await worker.endAsync()
      halfway.stream.end("k")
      await expect.poll(() => seen).toEqual(["a first", "a ok", "gone halfway"])
      expect([jobs, silent.connected]).toEqual([["long"], true])
    }, 120_000)

    it("stay connected and get every message, although they read nothing during the move", async () => {
      const writer = await connectAsync(urlOf(2))
      onTestFinished(() => writer.endAsync(true))
      const wills: Array<string> = []
      writer.on("message", (_, payload) => wills.push(String(payload)))
      await writer.subscribeAsync("slow/gone", { qos: 1 })
      const { promise: isReading, resolve: read } = Promise.withResolvers<void>()
      const subscribe = async (nodeId: number, receiveMaximum: number) => {
        const will = { topic: "slow/gone", payload: Buffer.from(`${nodeId} ${receiveMaximum}`), qos: 1 } as const
        const client = await connectAsync(urlOf(nodeId), {
          will,
          protocolVersion: 5,
          reconnectPeriod: 0,
          properties: { receiveMaximum }
        })
        onTestFinished(() => client.endAsync(true))
        const numbers: Array<number> = []
        client.handleMessage = ({ payload }, finish) => {
          numbers.push((payload as Buffer)[0])
          void isReading.then(() => finish())
        }
        await client.subscribeAsync("slow/pictures", { qos: 1 })
        return numbers
      }
      const received = [await subscribe(1, 1), await subscribe(1, 1000), await subscribe(2, 1), await subscribe(2, 1000)]
      const sent = Array.from({ length: 120 }, (_, number) => number)
      for (const number of sent) await writer.publishAsync("slow/pictures", Buffer.alloc(100_000, number), { qos: 1 })
      await drain()
      read()
      await until(() => wills.length > 0 || received.every(({ length }) => length >= sent.length), "all messages arrive")
      expect([wills, ...received]).toEqual([[], sent, sent, sent, sent])
      await undrain()
    }, 120_000)

    it.each([1, 2])(
      "lose nothing of the long queues of %i members of a shared subscription",
      async (slowCount) => {
        const done = new Set<number>()
        const join = async (nodeId: number, work: (finish: () => void) => void) => {
          const client = await connectAsync(urlOf(nodeId), {
            protocolVersion: 5,
            reconnectPeriod: 0,
            properties: { receiveMaximum: 1 }
          })
          onTestFinished(() => client.endAsync(true))
          client.handleMessage = ({ payload }, finish) => {
            done.add((payload as Buffer)[0])
            work(finish)
          }
          await client.subscribeAsync(`$share/large/uploads/${slowCount}`, { qos: 1 })
          return client
        }
        // These members acknowledge their jobs while their shard group waits for them, and then hold only their queues.
        let isSlow = true
        const joinSlowly = (workMs: number) => join(1, (finish) => setTimeout(finish, isSlow ? workMs : 0))
        const writer = await connectAsync(urlOf(1))
        onTestFinished(() => writer.endAsync(true))
        const jobs = Array.from({ length: 150 }, (_, number) => number)
        const publish = (number: number) => writer.publishAsync(`uploads/${slowCount}`, Buffer.alloc(100_000, number), { qos: 1 })
        await joinSlowly(700)
        await Promise.all(jobs.slice(0, 50).map(publish))
        if (slowCount === 2) await joinSlowly(100)
        await Promise.all(jobs.slice(50).map(publish))
        let release = () => {}
        const released = new Promise<void>((resolve) => (release = resolve))
        await join(2, (finish) => void released.then(finish))
        await drain()
        isSlow = false
        release()
        await until(
          () => done.size === jobs.length,
          () => `all jobs, not ${done.size}`
        )
        await undrain()
      },
      120_000
    )
  }
)
