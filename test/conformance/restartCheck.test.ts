/**
 * A short check of the real process, which `.ci/run` also runs on the newer releases of Node.
 */
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { byEveryProtocol } from "../support/EveryProtocol.js"

it("a broker serves all protocols, keeps its messages over a kill, and stops in order", { timeout: 180_000 }, async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const ports = { mqtt: broker.port, kafka: broker.kafkaPort, amqp: broker.amqpPort }
  const login = { username: "guest", password: "guest" }
  expect(await byEveryProtocol(ports, login)).toEqual(["hello", 0, 1])
  await broker.kill9()
  await broker.start()
  expect(await byEveryProtocol(ports, login)).toEqual(["hello", 1, 2])
  expect(await broker.stop()).toBe(0)
})
