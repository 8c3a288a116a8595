// Three workers of node:cluster behind one MQTT port. Each is a node of a cluster, so they share messages and sessions without a database.
import cluster from "node:cluster"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Interceptor from "effectmq/messaging/Interceptor"
import * as Mqtt from "effectmq/mqtt/MqttProtocol"
import * as Presets from "effectmq/server/Presets"
import mqtt from "mqtt"

const mqttPort = 1883
const rpcPorts = [9645, 9655, 9665]
const adminPorts = [9644, 9654, 9664]
const webSocketPorts = [9646, 9656, 9666]

const keepRunning = (id: number) =>
  cluster.fork({ NODE_ID: id }).on("exit", () => {
    console.log(`worker ${id} has ended, and starts again`)
    setTimeout(() => keepRunning(id), 1000)
  })

/** A node publishes the events of its own clients only, so each worker subscribes through a port that it does not share. */
const logClients = (id: number) => {
  const client = mqtt.connect(`ws://127.0.0.1:${webSocketPorts[id - 1]}/mqtt`, { reconnectOnConnackError: true })
  client.on("error", (error) => console.log(`worker ${id} is not ready: ${error.message}`))
  client.once("connect", () => client.subscribe("$SYS/brokers/+/clients/#"))
  client.on("message", (topic, payload) => {
    const event = JSON.parse(payload.toString())
    console.log(`worker ${id}: ${event.clientid} has ${topic.split("/").at(-1)}`, event.topic ?? "")
  })
}

const serve = (id: number) => {
  const logMessages = Interceptor.layer({
    name: "log",
    intercept: ({ messages }) => {
      for (const { topic } of messages) console.log(`worker ${id} (process ${process.pid}) has a message for ${topic}`)
    }
  })
  const settings = {
    "node.id": id,
    "data.dir": `./worker-${id}`,
    "cluster.nodes": rpcPorts.map((port, index) => `${index + 1}@127.0.0.1:${port}`),
    "cluster.rpc.port": rpcPorts[id - 1],
    "admin.http.port": adminPorts[id - 1],
    "mqtt.tcp.port": mqttPort,
    "mqtt.ws.port": webSocketPorts[id - 1],
    "registry.http.enabled": false
  }
  NodeRuntime.runMain(Presets.server({ protocols: [Mqtt.registration], interceptors: [logMessages], settings }))
  logClients(id)
}

if (cluster.isPrimary) for (const id of [1, 2, 3]) keepRunning(id)
else serve(Number(process.env.NODE_ID))
