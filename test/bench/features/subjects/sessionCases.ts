/**
 * Persistent MQTT sessions, connected and offline.
 */
import { pooled } from "../../scale/tasks.mjs"
import { type Bench, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize } from "../Case.ts"
import { connectMqtt, gateway, mqttPair, mqttPublisher, mqttSubscriber, type Publishing, subscribe } from "../clients/mqtt.ts"
import { Arrivals, flow, repeated } from "../flows.ts"
import { jsonReadings } from "../readings.ts"

const persistentPair = (what: string, control: string, options: Publishing = {}): Case => ({
  what,
  control,
  size: payloadSize,
  prepare: (bench, bytes) => mqttPair(bench, { ...options, payloads: jsonReadings(bytes) }, { ...options, isPersistent: true })
})

/** Devices with persistent sessions, which are offline between their visits. */
const sleepingDevices = async (bench: Bench, count: number) => {
  const site = unique("site")
  const [clientIdOf, topicOf] = [(index: number) => `${site}-${index}`, (index: number) => `${site}/commands/${index}`]
  const connect = (index: number, arrivals?: Arrivals) =>
    connectMqtt(bench, { clientId: clientIdOf(index), isPersistent: true }, arrivals)
  await pooled(count, 50, async (index) => {
    const client = await connect(index)
    await subscribe(client, topicOf(index))
    await client.close()
  })
  return {
    clientIdOf,
    /** Sends one command to each device. */
    command: await mqttPublisher(bench, topicOf, { topicCount: count, burst: count }),
    /** All devices return, `width` at a time, and each waits for so many commands. */
    visit: async (width: number, commandCount: number) => {
      await pooled(count, width, async (index) => {
        const arrivals = new Arrivals()
        const client = await connect(index, arrivals)
        await arrivals.expect(commandCount)
        await client.close()
      })
      return count
    }
  }
}

/** Publishes so many messages to a persistent back end. */
const otherTraffic = async (bench: Bench, count: number) =>
  repeated(count / 200, await mqttPair(bench, { topicCount: 2000 }, { isPersistent: true }))

/** Lists the messages that wait for a client, page by page, and checks their number. */
const listWaiting = async (bench: Bench, clientId: string, expectedCount: number): Promise<void> => {
  let [count, query] = [0, ""]
  for (;;) {
    const path = `/sessions/${clientId}/messages${query}`
    const { messages, next } = await bench.get<{ messages: ReadonlyArray<unknown>; next?: string }>(path)
    count += messages.length
    if (next === undefined) break
    query = `?after=${encodeURIComponent(next)}`
  }
  if (count !== expectedCount) throw new Error(`${count} messages are listed, not ${expectedCount}`)
}

export const sessionCases: Cases = {
  session: persistentPair("a message into a persistent session", "mqtt"),
  "session-single": persistentPair("such a message, with one in flight", "mqtt-single", { burst: 1 }),
  "session-qos2": persistentPair("a message at QoS 2 between persistent sessions", "session", { qos: 2, isPersistent: true }),
  "session-shared": {
    what: "a message to a shared subscription of persistent sessions",
    control: "session",
    size: [4, "members"],
    prepare: async (bench, count) => {
      const [site, arrivals] = [unique("site"), new Arrivals()]
      await pooled(count, 20, () => mqttSubscriber(bench, `$share/workers/${site}/#`, { isPersistent: true }, arrivals))
      return flow(await gateway(bench, site), arrivals)
    }
  },
  "session-fleet-returns": {
    what: "a device returns with its fleet, and gets 20 commands",
    control: "connect",
    size: [100, "devices"],
    prepare: async (bench, count) => {
      const { command, visit } = await sleepingDevices(bench, count)
      return { beforeStep: repeated(20, command), step: () => visit(50, 20) }
    }
  },
  "session-device-returns": {
    what: "a device returns alone, and gets two commands",
    control: "connect",
    size: [5000, "other messages between the commands"],
    prepare: async (bench, count) => {
      const [{ command, visit }, others] = [await sleepingDevices(bench, 20), await otherTraffic(bench, count)]
      return { beforeStep: () => command().then(others).then(command), step: () => visit(1, 2) }
    }
  },
  "session-list": {
    what: "a waiting message is listed over HTTP",
    control: "session",
    size: [500, "waiting messages"],
    prepare: async (bench, count) => {
      const [topic, clientId] = [unique("commands"), unique("device")]
      const client = await connectMqtt(bench, { clientId, isPersistent: true })
      await subscribe(client, topic)
      await client.close()
      await repeated(count / 100, await mqttPublisher(bench, () => topic, { burst: 100 }))()
      return () => listWaiting(bench, clientId, count).then(() => count)
    }
  },
  "session-list-sparse": {
    what: "the two waiting commands of a device are listed over HTTP",
    control: "http-status",
    size: [10_000, "other messages between the commands"],
    prepare: async (bench, count) => {
      const { clientIdOf, command } = await sleepingDevices(bench, 1)
      await command()
        .then(await otherTraffic(bench, count))
        .then(command)
      return () => listWaiting(bench, clientIdOf(0), 2).then(() => 1)
    }
  }
}
