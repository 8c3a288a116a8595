/**
 * MQTT with clean sessions: its transports, options and kinds of subscriptions.
 */
import { pooled, range } from "../../scale/tasks.mjs"
import { type Bench, type Setup, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize } from "../Case.ts"
import { serve } from "../clients/http.ts"
import {
  allTransports,
  gateway,
  mqttPair,
  mqttPublisher,
  mqttSubscriber,
  openMqtt,
  type Publishing,
  subscribe,
  unsubscribe
} from "../clients/mqtt.ts"
import { Arrivals, flow, repeated } from "../flows.ts"
import { jsonReadings } from "../readings.ts"

const pair = (what: string, control: string, options: Publishing): Case => ({
  what,
  control,
  size: payloadSize,
  ...(options.transport && { setup: allTransports }),
  prepare: (bench, bytes) => mqttPair(bench, { ...options, payloads: jsonReadings(bytes) })
})

const properties = {
  messageExpiryInterval: 3600,
  contentType: "application/json",
  responseTopic: "replies/17",
  userProperties: Object.fromEntries(range(4).map((index) => [`name-${index}`, `value-${index}`]))
}

const manyTopics = (what: string, options: Publishing): Case => ({
  what,
  control: "mqtt",
  size: [10_000, "topics"],
  prepare: (bench, topicCount) => mqttPair(bench, { ...options, topicCount })
})

const subscribers = async (bench: Bench, count: number, filter: string) => {
  const arrivals = new Arrivals()
  await pooled(count, 20, () => mqttSubscriber(bench, filter, {}, arrivals))
  return arrivals
}

const alarmCount = 10

/** Subscribes to `leaf` among `count` retained messages, of which the first are alarms. A step is one subscription. */
const retainedReader = async (bench: Bench, count: number, leaf: string, matchCount: number) => {
  const [site, arrivals] = [unique("site"), new Arrivals()]
  const topicOf = (index: number) => `${site}/device-${index}/${index < alarmCount ? "alarm" : "state"}`
  await repeated(count / 200, await mqttPublisher(bench, topicOf, { topicCount: count, retain: true }))()
  const client = await openMqtt(bench, {}, arrivals)
  return async () => {
    await subscribe(client, `${site}/${leaf}`, { qos: 0 })
    await arrivals.expect(matchCount)
    await unsubscribe(client, `${site}/${leaf}`)
    return 1
  }
}

const rewriting: Setup = {
  settings: () => ({
    "mqtt.rewrite": JSON.stringify([{ action: "publish", source: "old/#", regex: "^old/(.+)$", dest: "$1" }])
  })
}

const tracing: Setup = {
  settings: async (resources) => ({ "tracing.url": `http://127.0.0.1:${await serve(resources, () => {})}/v1/traces` })
}

export const mqttCases: Cases = {
  mqtt: {
    what: "a message at QoS 1 from one client to another, in bursts of 200",
    size: payloadSize,
    prepare: (bench, bytes) => mqttPair(bench, { payloads: jsonReadings(bytes) })
  },
  "mqtt-single": pair("a message, with one in flight", "mqtt", { burst: 1 }),
  "mqtt-qos0": pair("a message at QoS 0", "mqtt", { qos: 0 }),
  "mqtt-qos2": pair("a message at QoS 2", "mqtt", { qos: 2 }),
  "mqtt-large": {
    what: "a large message, in bursts of 20",
    control: "mqtt",
    size: [16_384, "bytes"],
    prepare: (bench, bytes) => mqttPair(bench, { burst: 20, payloads: jsonReadings(bytes) })
  },
  "mqtt-properties": pair("an MQTT 5 message with seven properties", "mqtt", { version: 5, properties }),
  "mqtt-topics": manyTopics("a message to one of many topics", {}),
  "mqtt-gateway": manyTopics("an MQTT 5 message with seven properties to one of many topics", { version: 5, properties }),
  "mqtt-websocket": pair("a message over WebSocket", "mqtt", { transport: "ws" }),
  "mqtt-tls": pair("a message over TLS", "mqtt", { transport: "tls" }),
  "mqtt-tls-single": pair("a message over TLS, with one in flight", "mqtt-single", { transport: "tls", burst: 1 }),
  "mqtt-quic": { ...pair("a message over QUIC", "mqtt-tls", { transport: "quic" }), goal: 2 },
  "mqtt-quic-single": {
    ...pair("a message over QUIC, with one in flight", "mqtt-tls-single", { transport: "quic", burst: 1 }),
    goal: 2
  },
  "mqtt-fan-out": {
    what: "a copy of a message for one of many subscribers",
    control: "mqtt",
    size: [10, "subscribers"],
    prepare: async (bench, count) => {
      const site = unique("site")
      return flow(await gateway(bench, site), await subscribers(bench, count, `${site}/#`), count)
    }
  },
  "mqtt-shared": {
    what: "a message to a shared subscription",
    control: "mqtt",
    size: [4, "members"],
    prepare: async (bench, count) => {
      const site = unique("site")
      return flow(await gateway(bench, site), await subscribers(bench, count, `$share/workers/${site}/#`))
    }
  },
  "mqtt-delayed": {
    what: "a message with a delay of one second",
    control: "mqtt",
    size: [1000, "waiting messages"],
    prepare: async (bench, count) => {
      const topic = unique("later")
      const publish = await mqttPublisher(bench, () => `$delayed/1/${topic}`)
      return flow(repeated(count / 200, publish), await mqttSubscriber(bench, topic, { qos: 0 }))
    }
  },
  "mqtt-rewrite": {
    what: "a message whose topic is rewritten",
    control: "mqtt-topics",
    size: [10_000, "topics"],
    setup: rewriting,
    prepare: async (bench, topicCount) => {
      const site = unique("site")
      return flow(await gateway(bench, `old/${site}`, { topicCount }), await mqttSubscriber(bench, `${site}/#`))
    }
  },
  "mqtt-tracing": { ...pair("a message, with tracing at its default ratio", "mqtt", {}), setup: tracing },
  "retained-write": manyTopics("a retained message with a subscriber", { retain: true }),
  "retained-read": {
    what: "a retained message that a wildcard subscription reads",
    control: "mqtt",
    size: [2000, "retained messages"],
    prepare: async (bench, count) => {
      const read = await retainedReader(bench, count, "#", count)
      return async () => count * (await read())
    }
  },
  "retained-one": {
    what: "a subscription that reads the retained message of one device",
    control: "mqtt-single",
    size: [2000, "retained messages"],
    prepare: (bench, count) => retainedReader(bench, count, "device-17/#", 1)
  },
  "retained-search": {
    what: "a subscription with + that matches ten retained messages",
    control: "retained-one",
    size: [2000, "retained messages"],
    prepare: (bench, count) => retainedReader(bench, count, "+/alarm", alarmCount)
  }
}
