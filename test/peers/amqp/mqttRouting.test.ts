/**
 * RabbitMQ and EffectMQ route the same messages between MQTT and `amq.topic`.
 */
import { afterAll, beforeAll, describe, it } from "vitest"
import { type Ends, mqttRouting } from "../../conformance/amqp/MqttRouting.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { startRabbit } from "./RabbitPeer.js"

const endsAt = (amqpPort: number, mqttPort: number): Ends => ({
  amqpUrl: `amqp://guest:guest@127.0.0.1:${amqpPort}`,
  mqttUrl: `mqtt://127.0.0.1:${mqttPort}`
})

const starters = {
  RabbitMQ: async () => {
    const mqttPort = await freePort()
    const { port, stop } = await startRabbit({
      morePlugins: ["mqtt"],
      moreSettings: [`mqtt.listeners.tcp.1 = 127.0.0.1:${mqttPort}`]
    })
    return { ends: endsAt(port, mqttPort), stop }
  },
  EffectMQ: async () => {
    const broker = await BrokerProcess.start({ hasAllProtocols: true })
    return { ends: endsAt(broker.amqpPort, broker.port), stop: () => broker.remove() }
  }
}

describe.each(Object.entries(starters))("%s", (_, start) => {
  let running: Awaited<ReturnType<typeof start>>
  beforeAll(async () => {
    running = await start()
  })
  afterAll(() => running?.stop())

  it.each(Object.entries(mqttRouting))("%s", (_name, check) => check(running.ends))
})
