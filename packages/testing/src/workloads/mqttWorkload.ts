/**
 * MQTT clients that come to any node: persistent subscribers that are often away, and publishers of plain, delayed and retained messages.
 *
 * A session that was granted is there at every later CONNECT. It gets all that was acknowledged after its SUBACK, in order, and QoS 2 once.
 */
import { type Message, Receiver } from "../cluster/Ledger.js"
import { MqttConnection, packetTypes } from "../clients/MqttConnection.js"
import type { Client, Run, Workload } from "../cluster/Run.js"

/** Returns how to connect to it. */
const session = (run: Run, name: string) => {
  let attempts = 0
  let clientId: string | undefined
  return async (client: Client) => {
    // A clean start that was not answered may take effect at any time, so its client id is not used again.
    const id = clientId ?? `${name}-${++attempts}`
    const isClean = clientId === undefined && run.random.chance(0.5)
    const connection = await MqttConnection.open(client, id, { isClean, isKept: true })
    if (clientId !== undefined && !connection.hasSession)
      run.violation(`${id} was given an empty session on node ${connection.nodeId}`)
    run.world.note(`${id} is connected to node ${connection.nodeId}`)
    clientId = id
    return connection
  }
}

const subscriber = (run: Run, name: string, qos: number, beginsMs: number): Receiver => {
  const { ledger, random, world } = run
  const receiver = new Receiver(ledger, name, ["plain", "delayed"])
  const connect = session(run, name)
  const unreleased = new Set<number>()
  const attempt = async (client: Client) => {
    const connection = await connect(client)
    if (!receiver.isSubscribed) connection.subscribe(["plain/#", "delayed/#"], qos)
    for (const untilMs = world.nowMs + random.pick([50, 1000, 5000]); world.nowMs < untilMs;) {
      const packet = await connection.poll(untilMs - world.nowMs)
      if (packet?.type === packetTypes.suback && packet.code < 0x80) receiver.subscribed()
      if (packet?.type === packetTypes.pubrel) {
        unreleased.delete(packet.id)
        connection.acknowledge(packetTypes.pubcomp, packet.id)
      }
      if (packet?.type !== packetTypes.publish) continue
      if (packet.qos < 2 || !unreleased.has(packet.id)) receiver.arrive(packet.payload, { isOnce: qos === 2 })
      if (packet.qos === 2) unreleased.add(packet.id)
      connection.acknowledge(packet.qos === 2 ? packetTypes.pubrec : packetTypes.puback, packet.id)
      client.succeeded("mqtt deliveries")
    }
  }
  world.root.post(() => run.client(name, attempt), beginsMs)
  return receiver
}

/** QoS 1 without a session. What is not acknowledged is not sent again. */
const publisher = (run: Run, name: string): void => {
  const { ledger, random } = run
  let connections = 0
  run.client(name, async (client) => {
    if (!run.isWriting) return
    const sequence = `${name}-${++connections}`
    const connection = await MqttConnection.open(client, sequence, { isClean: true, isKept: false })
    const sent: Array<Message> = []
    const send = () => {
      const seconds = random.int(1, 6)
      const [topic, promised] = random.weighted([
        [4, [`plain/${name}`, { destination: "plain", sequence }]],
        [1, [`$delayed/${seconds}/delayed/${name}`, { destination: "delayed", delayMs: seconds * 1000 }]],
        [1, [`retained/${sequence}/${sent.length}`, { destination: "retained" }]]
      ] as const as ReadonlyArray<readonly [number, readonly [string, { readonly destination: string }]]>)
      const message = ledger.send(name, promised)
      connection.publish(sent.push(message), topic, message.label, { isRetained: message.destination === "retained" })
    }
    while (run.isWriting && random.chance(0.95)) {
      const count = random.int(1, 3)
      for (let left = count; left > 0; left--) send()
      for (let left = count; left > 0; left--) {
        const { code, id } = await connection.next()
        if (code >= 0x80) continue
        ;(sent[id - 1] as Message).isAcknowledged = true
        client.succeeded("mqtt acknowledgements")
      }
      await run.pause([5, 200, 700])
    }
  })
}

/** QoS 2 with a session: it finishes each message, on whichever node. */
const exactPublisher = (run: Run, name: string): void => {
  const { ledger, random } = run
  const connect = session(run, name)
  const open = new Map<number, Message>()
  let lastId = 0
  run.client(name, async (client) => {
    if (!run.isWriting && open.size === 0) return
    const connection = await connect(client)
    const send = (id: number, { destination, isAcknowledged, label }: Message, isAgain: boolean) =>
      isAcknowledged
        ? connection.acknowledge(packetTypes.pubrel, id)
        : connection.publish(id, `${destination === "delayed" ? "$delayed/2/" : ""}${destination}/${name}`, label, {
            qos: 2,
            isAgain
          })
    for (const [id, message] of open) send(id, message, true)
    do {
      for (let left = run.isWriting ? random.int(1, 3) : 0; left > 0 && open.size < 5; left--) {
        const way = random.chance(0.2) ? { destination: "delayed", delayMs: 2000 } : { destination: "plain", sequence: name }
        const message = ledger.send(name, { ...way, isOnce: true })
        open.set(++lastId, message)
        send(lastId, message, false)
      }
      while (open.size > 0) {
        const { code, id, type } = await connection.next()
        const message = open.get(id)
        if (message === undefined) return run.violation(`${name} got an answer to packet ${id}, which is not in flight`)
        if (type === packetTypes.pubrec && code < 0x80) {
          message.isAcknowledged = true
          send(id, message, false)
          client.succeeded("mqtt acknowledgements")
        } else open.delete(id)
      }
      await run.pause([5, 200, 700])
    } while (run.isWriting && random.chance(0.95))
  })
}

/** Subscribes anew on each connection, once nothing is written any more. */
const retainedReader = (run: Run): Receiver => {
  const receiver = new Receiver(run.ledger, "retained", ["retained"])
  receiver.subscribed()
  let isBegun = false
  const attempt = async (client: Client) => {
    const connection = await MqttConnection.open(client, "retained", { isClean: true, isKept: false })
    connection.subscribe(["retained/#"], 0)
    for (;;) {
      const { payload, type } = await connection.next()
      if (type === packetTypes.publish) receiver.arrive(payload)
    }
  }
  setInterval(() => {
    if (!run.isWriting && !isBegun) run.client("retained", attempt)
    isBegun = !run.isWriting
  }, 500)
  return receiver
}

export const mqttWorkload = (run: Run): Workload => {
  const { random } = run
  const receivers = [
    subscriber(run, "sub1", 1, 0),
    subscriber(run, "sub2", 2, 0),
    subscriber(run, "sub3", 2, random.int(0, 8000)),
    retainedReader(run)
  ]
  publisher(run, "pub1")
  publisher(run, "pub2")
  exactPublisher(run, "exact")
  return {
    missing: () => receivers.flatMap((receiver) => receiver.missing()),
    judge: () => {
      for (const receiver of receivers) receiver.judgeOrder()
    }
  }
}
