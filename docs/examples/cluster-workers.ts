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

const keepRunning = (id: number) =>
  cluster.fork({ NODE_ID: id }).on("exit", () => {
    console.log(`worker ${id} has ended, and starts again`)
    setTimeout(() => keepRunning(id), 1000)
  })

/** A subscription receives the events of all nodes. */
const logClients = () => {
  const client = mqtt.connect(`mqtt://127.0.0.1:${mqttPort}`, { reconnectOnConnackError: true })
  client.on("error", (error) => console.log(`waiting for a worker: ${error.message}`))
  client.once("connect", () => client.subscribe("$SYS/brokers/+/clients/#", () => console.log("following the clients")))
  client.on("message", (topic, payload) => {
    const event = JSON.parse(payload.toString())
    console.log(`${event.clientid} has ${topic.split("/").at(-1)}`, event.topic ?? "")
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
    "mqtt.ws.enabled": false
  }
  NodeRuntime.runMain(Presets.server({ protocols: [Mqtt.registration], interceptors: [logMessages], settings }))
}

if (cluster.isPrimary) {
  for (const id of [1, 2, 3]) keepRunning(id)
  logClients()
} else serve(Number(process.env.NODE_ID))
