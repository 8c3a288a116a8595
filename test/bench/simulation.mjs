/**
 * `npm run bench -- simulation`: how many simulated seconds a processor second gives. Each case runs in a new process, whose whole
 * processor time counts: the imports, the compiler's threads and the start of each cluster.
 */
import { execFileSync } from "node:child_process"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { number, table } from "./report.mjs"

const goal = 10
const scenarios = 20

/** Each publishes a message, waits for its acknowledgement, and pauses for 50 ms. */
const threeClients = async () => {
  const [{ default: amqp }, { Kafka, Partitioners }, { default: mqtt }] = await Promise.all(
    ["amqplib", "kafkajs", "mqtt"].map((name) => import(name))
  )
  return ({ amqpUrl, faultsHaveEnded, kafkaBrokers, mqttUrl }) => {
    let acknowledged = 0
    const publish = async (send) => {
      while (!faultsHaveEnded()) {
        await send(`${acknowledged}`)
        acknowledged++
        await new Promise((resolve) => setTimeout(resolve, 50))
      }
    }
    const workload = {
      kafkajs: async () => {
        const producer = new Kafka({ brokers: kafkaBrokers, logLevel: 0 }).producer({
          createPartitioner: Partitioners.DefaultPartitioner
        })
        await producer.connect()
        await publish((value) => producer.send({ topic: "t", messages: [{ value }] }))
      },
      mqtt: async () => {
        const client = await mqtt.connectAsync(mqttUrl)
        await publish((text) => client.publishAsync("t", text, { qos: 1 }))
      },
      amqplib: async () => {
        const channel = await (await amqp.connect(amqpUrl)).createConfirmChannel()
        await channel.assertQueue("q")
        await publish((text) => {
          channel.sendToQueue("q", Buffer.from(text), { persistent: true })
          return channel.waitForConfirms()
        })
      }
    }
    return { workload, goals: { "messages are acknowledged": () => acknowledged > 0 } }
  }
}

const cases = {
  application: {
    title: "three nodes; kafkajs, MQTT.js and amqplib publish 20 messages a second each",
    options: async () => ({ application: await threeClients() })
  },
  protocols: { title: "three nodes; the simulation's own clients of all protocols", options: async () => ({}) }
}

const measure = async (name) => {
  const Presets = await import("@effectmq/server/Presets")
  const { simulateCluster } = await import("@effectmq/testing/ClusterSimulation")
  const { applicationScenarioOf } = await import("@effectmq/testing/ProcessFault")
  const options = await cases[name].options()
  let simulatedSeconds = 0
  for (let seed = 1; seed <= scenarios; seed++) {
    const { simulatedMs, violations } = await simulateCluster(Presets.simulated(), applicationScenarioOf(seed), options)
    if (violations.length > 0) throw new Error(`seed ${seed}: ${violations.join("; ")}`)
    simulatedSeconds += simulatedMs / 1000
  }
  const { system, user } = process.cpuUsage()
  return { simulatedSeconds, cpuSeconds: (system + user) / 1e6 }
}

export const benchSimulation = async ({ chosen = Object.keys(cases), list, say }) => {
  if (list || chosen.some((name) => !Object.hasOwn(cases, name))) {
    say(`cases: ${Object.keys(cases).join(", ")}`)
    return list ? 0 : 2
  }
  const rows = chosen.map((name) => {
    const output = execFileSync(process.execPath, [fileURLToPath(import.meta.url), name], { encoding: "utf8" })
    const { cpuSeconds, simulatedSeconds } = JSON.parse(output)
    const speed = simulatedSeconds / cpuSeconds
    return {
      case: name,
      what: cases[name].title,
      [`simulated seconds of ${scenarios} scenarios`]: number(simulatedSeconds),
      "processor seconds": number(cpuSeconds),
      ratio: number(speed),
      goal: name === "application" ? `at least ${goal}` : "",
      met: name === "application" ? (speed >= goal ? "yes" : "no") : ""
    }
  })
  say(table(rows))
  return 0
}

if (process.argv[1] === fileURLToPath(import.meta.url)) process.stdout.write(JSON.stringify(await measure(process.argv[2])))
