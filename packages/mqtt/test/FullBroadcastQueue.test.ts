/** Clients cannot add to a full queue of broadcasts, not even by connecting again. */
import type { Message } from "@effectmq/messaging/messages/Message"
import { expect, it } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const broadcast = { pauseBytes: 1024, qos0BytesMax: 1024, bytesMax: 4096, snapshotBytesMax: 1024 * 1024 }
const publish = { cmd: "publish", topic: "all", qos: 1, retain: false, dup: false, messageId: 1, payload: "new" } as const

const open = async () => {
  const world = await MqttWorld.make({ broadcast })
  const received: Array<number> = []
  for (let crowdKey = 0; crowdKey < 1100; crowdKey++) {
    const deliver = ({ payload }: Message) => crowdKey === 0 && received.push(payload.length)
    const device = { clientId: `d${crowdKey}`, crowdKey, durable: false, online: true, deliver }
    world.tenant.space.subscribe(device as never, { filter: "all", qos: 2 } as never)
  }
  const filler = world.connect("filler")
  /** The queue stays full until the world settles. */
  const fill = () => filler.send({ ...publish, payload: Buffer.alloc(5000) })
  return { fill, received, world }
}

it.each([1, 2] as const)("a publisher of QoS %i is refused before its message is retained or delivered", async (qos) => {
  const { fill, received, world } = await open()
  const client = world.connect("client", { clean: false, properties: { sessionExpiryInterval: 100 } })
  fill()
  expect(client.ask({ ...publish, qos, retain: true })).toMatchObject([
    { reasonCode: 0x97, properties: { reasonString: expect.stringContaining("mqtt.broadcast.bytesMax") } }
  ])
  expect([received, world.tenant.space.retained.count]).toEqual([[5000], 0])
  expect(client.ask({ ...publish, qos })).toMatchObject([{ reasonCode: 0 }])
  expect(received).toEqual([5000, 3])
})

it.each([1, 2] as const)("a client of MQTT 3 gets no acknowledgement at QoS %i, and its retry is delivered once", async (qos) => {
  const { fill, received, world } = await open()
  const connect = () => world.connect("client", { version: 4, clean: false })
  const client = connect()
  fill()
  expect([client.ask({ ...publish, qos }), client.closed]).toEqual([[], true])
  expect(connect().ask({ ...publish, qos, dup: true })).toMatchObject([{ cmd: qos === 1 ? "puback" : "pubrec" }])
  expect(received).toEqual([5000, 3])
})

it("a new will for the crowd is refused, and the will of a connected client is delivered", async () => {
  const { fill, received, world } = await open()
  const willTo = (topic: string) => ({ will: { topic, payload: Buffer.from("gone"), qos: 1, retain: false } }) as const
  const connected = world.connect("connected", willTo("all"))
  const connectWhileFull = (topic: string) => {
    fill()
    return world.connect("new", willTo(topic)).connack
  }
  expect([connectWhileFull("all"), connectWhileFull("other")]).toMatchObject([{ reasonCode: 0x97 }, { reasonCode: 0 }])
  fill()
  connected.cut()
  world.settle()
  expect(received).toEqual([5000, 5000, 5000, 4])
})
