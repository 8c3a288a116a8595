/**
 * The limit of deliveries that one connection may leave unsettled.
 */
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { publishFrames, RawAmqpClient } from "../amqp/RawAmqpClient.js"
import { outcomes, Wire } from "./Wire.js"

const unsettledMax = 1_000_000

it("leaves further messages in their queue until some are settled", async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const publisher = await RawAmqpClient.open(broker.amqpPort)
  await publisher.call(1, "queue.declare", { queue: "many" })
  const wire = await Wire.open(broker.amqpPort, { window: 2 * unsettledMax })
  await wire.receiver("/queues/many", 2 * unsettledMax)
  wire.socket.removeAllListeners("data").resume()
  const frames = publishFrames(1, { routingKey: "many" }, "x")
  publisher.send(Buffer.alloc(frames.length * (unsettledMax + 10), frames))
  const shows = (ready: number, unacknowledged: number) => async () => {
    const queue = (await (await fetch(`${broker.adminUrl}/api/v1/amqp/queues/many`)).json()) as Record<string, unknown>
    return queue["ready"] === ready && queue["unacknowledged"] === unacknowledged
  }
  await until(shows(10, unsettledMax), "the limit is reached", 90_000)
  wire.settle(0, outcomes.accepted(), { last: 3 })
  await until(shows(6, unsettledMax), "four more are delivered")
  expect(wire.isClosed).toBe(false)
}, 150_000)
