// One node of a three-node cluster on this machine: run it with 1, 2 and 3. Data has three replicas, so any one node may fail.
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Presets from "effectmq/server/Presets"

const id = Number(process.argv[2])
const port = (usual: number, nodeId = id) => usual + 10 * (nodeId - 1)

const node = Presets.server({
  settings: {
    "node.id": id,
    "data.dir": `./node-${id}`,
    "cluster.nodes": [1, 2, 3].map((nodeId) => `${nodeId}@127.0.0.1:${port(9645, nodeId)}`),
    "cluster.rpc.port": port(9645),
    "admin.http.port": port(9644),
    "mqtt.tcp.port": port(1883),
    "mqtt.ws.port": port(8083),
    "kafka.tcp.port": port(9092),
    "amqp.tcp.port": port(5672),
    "amqp.http.port": port(15672),
    "registry.http.port": port(8081)
  }
})

NodeRuntime.runMain(node)
