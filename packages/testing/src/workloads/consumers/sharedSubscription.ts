/**
 * A shared subscription of MQTT. Two members keep up, on two nodes, while others join, stall and leave on any node.
 *
 * Every acknowledged message is done by a member, and does not wait for a stalled one. At QoS 1, it reaches a second member only if the
 * first has left without acknowledging it. At QoS 2, it reaches one member.
 */
import { Disconnected } from "../../network/ClientSocket.js"
import type { Message } from "../../cluster/Ledger.js"
import { MqttConnection, packetTypes } from "../../clients/MqttConnection.js"
import type { Run, Workload } from "../../cluster/Run.js"
import { pinTo, type Stay, visit } from "../Stay.js"

const receiveMaximum = 2
const stallMs = 5_000
/** A message that is later than this has waited for a stalled member. Moves may take longer. */
const delayMsMax = 2_500

interface Job {
  readonly message: Message
  holder: Stay | undefined
  /** The latest member that has acknowledged it, or has received it at QoS 2. */
  doneBy: Stay | undefined
}

export const sharedSubscription = (run: Run, qos: 1 | 2): Workload => {
  const { random, world } = run
  const topic = `jobs-${qos}`
  const sharedFilter = `$share/workers/${topic}`
  const jobs = new Map<string, Job>()
  const acknowledged: Array<string> = []
  const steadyMembers = new Set<string>()

  const take = (stay: Stay, label: string): Job => {
    const job = jobs.get(label) as Job
    const { doneBy, holder, message } = job
    const waitMs = Math.round(world.nowMs - message.sentMs)
    if (holder === undefined && waitMs > delayMsMax && run.scenario.operations === undefined)
      run.violation(`${label} of ${topic} waited ${waitMs} ms, although members were idle`)
    // A node that stops may not have read the acknowledgement.
    const isKept = doneBy === holder ? holder?.isNodeUp() : holder?.isPresent()
    if (holder !== undefined && (qos === 2 || isKept))
      run.violation(`${label} of ${topic} went to ${holder.name}, and then to ${stay.name}`)
    if (holder !== undefined) run.count("shared messages that a member left to another")
    job.holder = stay
    if (qos === 2) job.doneBy = stay
    return job
  }

  const join = async (stay: Stay, expirySeconds: number, filter = sharedFilter) => {
    const connection = await MqttConnection.open(stay.client, stay.name, {
      isClean: true,
      isKept: false,
      expirySeconds,
      receiveMaximum
    })
    connection.subscribe([filter], qos)
    return connection
  }

  /** Handles at most one packet. A stalled member puts the acknowledgement of a message into `held`, instead of sending it. */
  const work = async (stay: Stay, connection: MqttConnection, held?: Array<() => void>): Promise<void> => {
    const packet = await connection.poll(250)
    if (packet === undefined) return
    if (packet.code >= 0x80) throw new Disconnected(`packet ${packet.type} has the reason code ${packet.code}`)
    if (packet.type === packetTypes.suback) {
      if (stay.name.includes("steady")) steadyMembers.add(stay.client.name)
      stay.client.succeeded("joins of shared subscriptions")
    }
    if (packet.type === packetTypes.pubrel) connection.acknowledge(packetTypes.pubcomp, packet.id)
    if (packet.type !== packetTypes.publish) return
    const job = take(stay, packet.payload)
    const finish = () => {
      connection.acknowledge(qos === 1 ? packetTypes.puback : packetTypes.pubrec, packet.id)
      job.doneBy = stay
      stay.client.succeeded("shared messages")
    }
    if (held === undefined) finish()
    else held.push(finish)
  }

  for (const index of [0, 1]) {
    pinTo(run, `${topic}-steady${index}`, world.seed + index, async (stay) => {
      const connection = await join(stay, 0)
      for (;;) await work(stay, connection)
    })
    visit(run, `${topic}-visitor${index}`, async (stay) => {
      const connection = await join(stay, random.pick([0, 2, 300]))
      for (const untilMs = world.nowMs + random.pick([100, 1500]); world.nowMs < untilMs;) await work(stay, connection)
      // It leaves only with a full window, because a message of QoS 2 that is on its way to it would be lost.
      for (const held: Array<() => void> = []; ;) {
        while (held.length < receiveMaximum) {
          await work(stay, connection, run.isWriting ? held : undefined)
          if (held.length > 0 && qos === 1 && !run.isWriting) return
        }
        const isLeaving = random.chance(0.3)
        if (isLeaving) connection.unsubscribe(sharedFilter)
        for (const untilMs = world.nowMs + random.pick([0, 400, stallMs]); world.nowMs < untilMs;)
          await work(stay, connection, held)
        if (held.length > receiveMaximum) run.violation(`${stay.name} holds ${held.length} messages`)
        if (random.chance(0.5)) return
        // Its session may have moved while it worked on these jobs.
        for (const finish of held.splice(0)) finish()
        run.count("long jobs of shared subscriptions")
        if (isLeaving) return
      }
    })
  }

  // A subscriber of its own acknowledges slowly. It gets each message once and in order, although its session moves.
  visit(run, `${topic}-reader`, async (stay) => {
    const connection = await join(stay, random.pick([0, 2]), topic)
    const received = new Set<string>()
    let last: number | undefined
    for (const untilMs = world.nowMs + 20_000; world.nowMs < untilMs;) {
      const packet = await connection.poll(1000)
      if (packet?.type === packetTypes.pubrel) connection.acknowledge(packetTypes.pubcomp, packet.id)
      if (packet?.type !== packetTypes.publish) continue
      if (received.has(packet.payload)) run.violation(`${stay.name} got ${packet.payload} twice`)
      received.add(packet.payload)
      const index = acknowledged.indexOf(packet.payload)
      if (index >= 0 && last !== undefined && !acknowledged.slice(last, index).every((label) => received.has(label)))
        run.violation(`${stay.name} missed a message before ${packet.payload}`)
      if (index >= 0) last = index
      if (random.chance(0.1)) await world.sleep(2000)
      connection.acknowledge(qos === 1 ? packetTypes.puback : packetTypes.pubrec, packet.id)
      stay.client.succeeded("messages for slow subscribers")
    }
  })

  visit(run, `${topic}-publisher`, async ({ client, name }) => {
    const connection = await MqttConnection.open(client, name, { isClean: true, isKept: false })
    for (let id = 1; ; await run.pause([1, 1, 1, 900])) {
      if (!run.isWriting || steadyMembers.size < 2) continue
      const message = run.ledger.send(name, { destination: topic })
      jobs.set(message.label, { message, holder: undefined, doneBy: undefined })
      await connection.publishAndWait(++id, topic, message.label, { qos })
      message.isAcknowledged = true
      acknowledged.push(message.label)
      client.succeeded("publishes to shared subscriptions")
    }
  })

  return {
    missing: () =>
      [...jobs.values()].flatMap(({ doneBy, message }) =>
        message.isAcknowledged && doneBy === undefined ? [`${message.label} is not done`] : []
      ),
    judge: () => {}
  }
}
