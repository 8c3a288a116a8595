/**
 * What one MQTT operation costs a simulated cluster: the messages between its nodes, and the bytes that they write to links and disks.
 *
 * Time is simulated, so the counts are the same on any machine. The idle traffic of an equally long time is subtracted.
 * That traffic grows with the square of the nodes, and varies, so the counts of a cluster with far more than twelve nodes are mostly noise.
 */
import { MqttConnection, packetTypes } from "../../packages/testing/src/clients/MqttConnection.js"
import { ClientSocket } from "../../packages/testing/src/network/ClientSocket.js"
import { unsettledGroups } from "../../packages/testing/src/cluster/operator.js"
import { type Client, Run } from "../../packages/testing/src/cluster/Run.js"
import { SimulatedLink } from "../../packages/testing/src/network/SimulatedLink.js"
import { nodesOf } from "./ServerSimulation.js"
import { server } from "./server.example.js"

export interface Cost {
  readonly messages: number
  readonly bytes: number
}

export type OperationCosts = Readonly<
  Record<"connect" | "persistentConnect" | "subscribe" | "firstSessionMessage" | "sessionMessage" | "retainedPublish", Cost>
>

/**
 * Operations are so far apart that few of them share a frame or a write, which would hide their cost in a small cluster. The last of 360
 * must still end in time if it meets the slowest syncs of the simulated disks, which take about 450 ms.
 */
const gapMs = 5.5
/** Replicas apply an entry, and take their checkpoint, within this time. */
const settleMs = 2_500
/** Every count takes this long. The periodic traffic of an idle cluster repeats after it. */
const windowMs = 5_000
const payload = "x".repeat(64)

/** Counts the frames on all links, and the writes to all disks, until `stop` is called. */
const startCounting = ({ nodes }: Run): { readonly counted: () => Cost; readonly stop: () => void } => {
  let [messages, bytes] = [0, 0]
  const { send } = SimulatedLink.prototype
  SimulatedLink.prototype.send = function (frame) {
    messages++
    bytes += frame.length
    send.call(this, frame)
  }
  // A file of the write-ahead log is filled with zeros when it is created, which is not the cost of an operation.
  const written = (buffer: Uint8Array) => {
    if (buffer.some((byte) => byte !== 0)) bytes += buffer.length
  }
  for (const { disk } of nodes) {
    const [write, writev] = [disk.write.bind(disk), disk.writev.bind(disk)]
    disk.write = (file, buffer, position) => {
      written(buffer)
      return write(file, buffer, position)
    }
    disk.writev = (file, buffers, position) => {
      buffers.forEach(written)
      return writev(file, buffers, position)
    }
  }
  return { counted: () => ({ messages, bytes }), stop: () => void Object.assign(SimulatedLink.prototype, { send }) }
}

const expectAnswer = async (connection: MqttConnection, type: number): Promise<void> => {
  const answer = await connection.next()
  if (answer.type !== type || answer.code >= 0x80) throw new Error(`unexpected answer ${JSON.stringify(answer)}`)
}

const measureAll = async (run: Run, count: number, counted: () => Cost): Promise<OperationCosts> => {
  const { network, nodes, world } = run
  await run.until("the nodes start", () => nodes.flatMap((node) => node.problem ?? []))
  await run.until("the groups are replicated", () => unsettledGroups(run))

  const open = (clientId: string, nodeIndex: number, isKept = false): Promise<MqttConnection> => {
    const node = nodes[nodeIndex % nodes.length] as (typeof nodes)[number]
    const connect: Client["connect"] = (port, frameSize) => new ClientSocket(world.root, network, node, port, frameSize)
    return MqttConnection.open({ name: clientId, successes: 0, connect, succeeded: () => {} }, clientId, {
      isClean: !isKept,
      isKept
    })
  }
  const subscribe = (connection: MqttConnection, filter: string): Promise<void> => {
    connection.subscribe([filter], 1)
    return expectAnswer(connection, packetTypes.suback)
  }
  const publish = (connection: MqttConnection, topic: string, isRetained: boolean): Promise<void> => {
    connection.publish(1, topic, payload, { isRetained })
    return expectAnswer(connection, packetTypes.puback)
  }
  const paced = <A>(operation: (index: number) => Promise<A>): Promise<ReadonlyArray<A>> =>
    Promise.all(Array.from({ length: count }, (_, index) => world.sleep(index * gapMs).then(() => operation(index))))

  // These clients also open the links that are opened on demand. Each session is on another node than its publisher.
  const sessions = await paced(async (index) => {
    const session = await open(`session-${index}`, index + 1 + (Math.floor(index / nodes.length) % (nodes.length - 1)), true)
    await subscribe(session, `sessions/${index}`)
    return session
  })
  const publishers = await paced(async (index) => {
    const publisher = await open(`publisher-${index}`, index)
    await publish(publisher, `warm/${index}`, true)
    // Every process learns a group's first filters of a shape.
    await subscribe(publisher, `devices/publisher-${index}/commands`)
    return publisher
  })

  const inWindow = async (work: () => Promise<unknown>): Promise<Cost> => {
    const [before, endMs] = [counted(), world.nowMs + windowMs]
    await work()
    if (world.nowMs + settleMs > endMs) throw new Error("the operations do not fit into the window")
    await world.sleep(endMs - world.nowMs)
    return { messages: counted().messages - before.messages, bytes: counted().bytes - before.bytes }
  }
  await world.sleep(settleMs)
  const idle = await inWindow(async () => {})
  const measure = async (operation: (index: number) => Promise<unknown>): Promise<Cost> => {
    const { messages, bytes } = await inWindow(() => paced(operation))
    return { messages: (messages - idle.messages) / count, bytes: (bytes - idle.bytes) / count }
  }
  const devices: Array<MqttConnection> = []
  const sendToSession = async (index: number): Promise<void> => {
    const session = sessions[index] as MqttConnection
    await publish(publishers[index] as MqttConnection, `sessions/${index}`, false)
    session.acknowledge(packetTypes.puback, (await session.next()).id)
  }
  return {
    connect: await measure(async (index) => (devices[index] = await open(`device-${index}`, index))),
    persistentConnect: await measure((index) => open(`kept-${index}`, index, true)),
    subscribe: await measure((index) => subscribe(devices[index] as MqttConnection, `devices/${index}/commands`)),
    // The first message to a topic goes to all groups with a cover, because the topic's owner has not answered yet.
    firstSessionMessage: await measure(sendToSession),
    retainedPublish: await measure((index) => publish(publishers[index] as MqttConnection, `fleet/${index}/state`, true)),
    sessionMessage: await measure(sendToSession)
  }
}

/** Runs each operation `count` times in a cluster of at least two nodes, and returns the mean costs. */
export const operationCosts = (nodeCount: number, count: number): Promise<OperationCosts> => {
  const run = new Run(server, { seed: 1, nodes: nodesOf(nodeCount), faults: [] }, [])
  const { counted, stop } = startCounting(run)
  return run.world.run(() => measureAll(run, count, counted)).finally(stop)
}
