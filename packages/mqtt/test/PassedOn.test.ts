/** A node that passes a client on at once also passes on the packets that came in the same chunk as its CONNECT. */
import { generate } from "mqtt-packet"
import { expect, it } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const connect = generate({ cmd: "connect", clientId: "device" })
const publish = generate({ cmd: "publish", topic: "readings", payload: "21.5", qos: 0, dup: false, retain: false })
const sent = Buffer.concat([connect, publish])

it.each([0, 5])("no byte is lost if the client's bytes are cut after %i", async (cut) => {
  const principal = { tenant: "default", user: undefined, superuser: false }
  const admission = { principal, permissions: { publish: () => true, subscribe: () => true }, tenant: undefined }
  const world = await MqttWorld.make({ login: { login: (_, done) => done({ kind: "admitted", admission, data: undefined }) } })
  const passed: Array<Buffer> = []
  const home = { nodeId: 2, address: "node-2:9645" }
  world.context.clientIds = { place: (_, done) => done({ is: "there", home, groupId: 0 }, () => {}) }
  world.context.relay = {
    wayBack: () => undefined,
    pass: () => ({ onData: (chunk) => void passed.push(chunk), onDrain: () => {}, onClose: () => {}, onShutdown: () => {} })
  }
  const client = world.client(4)
  for (const chunk of [sent.subarray(0, cut), sent.subarray(cut)]) client.raw(chunk)
  expect(Buffer.concat(passed)).toEqual(sent)
})
