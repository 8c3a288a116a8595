/**
 * Devices that keep subscribing to new exact filters, which have owners, and a back end that sends a command right after each SUBACK.
 *
 * The back end has published to the topic before, so its shard group has heard from the owner that nobody subscribes. Every command that is
 * acknowledged must arrive all the same. A device without a persistent session is owed its commands only while it is connected.
 */
import { MqttConnection, type Packet, packetTypes } from "../clients/MqttConnection.js"
import type { Client, Run, Workload } from "../cluster/Run.js"
import { Disconnected } from "../network/ClientSocket.js"

/** More than a group announces to all others, so the filters after these are known only to their owners. */
const standingFilterCount = 12
const noMatchingSubscribers = 0x10

export const fleetWorkload = (run: Run): Workload => {
  const { random, world } = run
  const owedByDevice = new Map<string, Set<string>>()
  let lastNumber = 0

  const serve = async (client: Client, isKept: boolean, owed: Set<string>): Promise<void> => {
    const device = await MqttConnection.open(client, client.name, { isClean: !isKept, isKept })
    const backEnd = await MqttConnection.open(client, `${client.name}-back-end`, { isClean: true, isKept: false })

    const take = (packet: Packet | undefined): void => {
      if (packet?.type !== packetTypes.publish) return
      owed.delete(packet.payload)
      device.acknowledge(packetTypes.puback, packet.id)
    }
    const subscribe = async (filters: ReadonlyArray<string>): Promise<void> => {
      device.subscribe(filters, 1)
      let packet = await device.next()
      for (; packet.type !== packetTypes.suback; packet = await device.next()) take(packet)
      if (packet.code >= 0x80) throw new Disconnected(`SUBACK ${packet.code}`)
    }
    /** Returns the reason code. */
    const publish = async (topic: string, payload: string): Promise<number> => {
      backEnd.publish(1, topic, payload, {})
      const { code } = await backEnd.next()
      if (code >= 0x80) throw new Disconnected(`${payload} is refused with ${code}`)
      return code
    }
    const receiveOwed = async (): Promise<void> => {
      while (owed.size > 0) take(await device.poll(1000))
    }

    await receiveOwed()
    await subscribe(Array.from({ length: standingFilterCount }, (_, at) => `fleet/${client.name}-${at}/commands`))
    for (let left = random.int(3, 20); left > 0 || !run.isWriting; left--) {
      await run.pause([1, 200, 900])
      if (!run.isWriting) continue
      const topic = `fleet/${++lastNumber}/commands`
      const firstCode = await publish(topic, "early")
      await world.sleep(random.pick([0, 50, 50]))
      if (firstCode === 0 && (await publish(topic, "early")) === noMatchingSubscribers) run.count("routes that an owner narrowed")
      await subscribe([topic])
      await publish(topic, topic)
      owed.add(topic)
      await receiveOwed()
      device.unsubscribe(topic)
      client.succeeded("commands to devices")
    }
  }

  for (const index of [0, 1, 2]) {
    // After a fault, a device may be connected to a node that the others have given up. That node ends its clean sessions later.
    const isKept = index > 0 || run.scenario.faults.length > 0
    const owed = new Set<string>()
    owedByDevice.set(`device${index}`, owed)
    run.client(`device${index}`, (client) => serve(client, isKept, owed).finally(() => isKept || owed.clear()))
  }

  return {
    missing: () =>
      [...owedByDevice].flatMap(([device, owed]) => Array.from(owed, (topic) => `${device} lacks its command on ${topic}`)),
    judge: () => {}
  }
}
