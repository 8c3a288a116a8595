/**
 * Devices that announce themselves with a retained message, have a retained will, and reconnect through any node.
 *
 * The will of a connection is published when it ends, and before any message of the device's next connection. So the retained message of a
 * connected device is always that of its current connection.
 */
import { ClientSocket, Disconnected } from "../../network/ClientSocket.js"
import { MqttConnection, packetTypes } from "../../clients/MqttConnection.js"
import type { Client, Run, Workload } from "../../cluster/Run.js"
import { pinTo, type Stay, visit } from "../Stay.js"

interface Presence {
  readonly device: string
  /** It rises with each connection of any device. */
  readonly number: number
  readonly stay: Stay
}

export const presence = (run: Run): Workload => {
  const { random, world } = run
  const presences: Array<Presence> = []
  const watchers: Array<{ readonly stay: Stay; readonly owedWills: Set<Presence> }> = []

  const announce = async (device: string, stay: Stay) => {
    const [topic, number] = [`status/${device}`, presences.length]
    const own = { device, number, stay }
    presences.push(own)
    const will = { topic, payload: `offline ${number}`, isRetained: true }
    const connection = await MqttConnection.open(stay.client, device, { isClean: true, isKept: random.chance(0.5), will })
    for (const { owedWills } of watchers) owedWills.add(own)
    await connection.publishAndWait(2, topic, `online ${number}`, { isRetained: true })
    stay.client.succeeded("announcements of devices")
    return { connection, number, topic }
  }

  for (const device of ["lamp", "lock"]) {
    let abandoned: MqttConnection | undefined
    visit(run, device, async (stay) => {
      // A socket that is not the client's stays open when it leaves, so that its next connection takes over.
      const connect: Client["connect"] = (port, frameSize) =>
        new ClientSocket(world.root, run.network, stay.node, port, frameSize)
      const client = random.chance(0.7) ? { ...stay.client, connect } : stay.client
      const { connection, number, topic } = await announce(device, { ...stay, client })
      abandoned?.close()
      abandoned = connection
      await world.sleep(random.pick([0, 600, 2000]))
      connection.subscribe([topic], 0)
      let packet = await connection.next()
      if (packet.type === packetTypes.suback) packet = await connection.next()
      if (packet.payload !== `online ${number}`) run.violation(`${topic} retains "${packet.payload}" during connection ${number}`)
      while (!run.isWriting) await connection.poll(1000)
    })
  }

  for (const index of [0, 1]) {
    pinTo(run, `watcher${index}`, world.seed + index, async (stay) => {
      const connection = await MqttConnection.open(stay.client, stay.name, { isClean: true, isKept: false })
      connection.subscribe(["status/+"], 1)
      const owedWills = new Set<Presence>()
      const onlineByDevice = new Map<string, number>()
      for (;;) {
        const packet = await connection.poll(5000)
        if (packet === undefined) continue
        if (packet.code >= 0x80) throw new Disconnected(`packet ${packet.type} has the reason code ${packet.code}`)
        if (packet.type === packetTypes.suback) watchers.push({ stay, owedWills })
        if (packet.type !== packetTypes.publish) continue
        if (packet.qos > 0) connection.acknowledge(packetTypes.puback, packet.id)
        const [state, number] = packet.payload.split(" ")
        const seen = presences[Number(number)] as Presence
        const online = onlineByDevice.get(seen.device) ?? -1
        if (state === "online") onlineByDevice.set(seen.device, Math.max(online, seen.number))
        else owedWills.delete(seen)
        // A retained message of the subscription may follow a live one.
        if (seen.number < online && !packet.isRetained)
          run.violation(`${stay.name} got "${packet.payload}" of ${seen.device} after "online ${online}"`)
        stay.client.succeeded("messages to watchers")
      }
    })
  }

  const isOwed = ({ stay }: Presence) => !stay.isPresent() && stay.isNodeUp()
  return {
    missing: () =>
      watchers.flatMap(({ owedWills, stay }) =>
        stay.isPresent() ? [...owedWills].filter(isOwed).map(({ number }) => `${stay.name} lacks the will ${number}`) : []
      ),
    judge: () => {}
  }
}
