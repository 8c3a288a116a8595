import { expect, it } from "vitest"
import { BrokerConnection } from "../src/client/BrokerConnection.js"
import type { BrokerAddress } from "../src/client/Connections.js"
import { KnownBrokers } from "../src/client/KnownBrokers.js"

const addressOf = (host: string): BrokerAddress => ({ host, port: 9092 })

/** Returns the host that is chosen while only `hosts` are up. */
const chosenAmong = async (brokers: KnownBrokers, ...hosts: ReadonlyArray<string>): Promise<string> => {
  const to = async (address: BrokerAddress) => {
    if (!hosts.includes(address.host)) throw new Error("refused")
    return new BrokerConnection(() => ({ write: () => {}, close: () => {} }), address, { clientId: "test", peer: address.host })
  }
  return (await brokers.connect({ to })).options.peer
}

it("uses the brokers that the cluster has named while the bootstrap broker is down, and the bootstrap broker when they are gone", async () => {
  const brokers = new KnownBrokers([addressOf("bootstrap")])
  expect(await chosenAmong(brokers, "bootstrap", "a", "b")).toBe("bootstrap")
  brokers.learn(["a", "b"].map(addressOf))
  brokers.learn([])
  expect(await chosenAmong(brokers, "b")).toBe("b")
  expect(await chosenAmong(brokers, "bootstrap", "a", "b")).toBe("b")
  brokers.rotate()
  expect(await chosenAmong(brokers, "bootstrap", "a", "b")).toBe("a")
  expect(await chosenAmong(brokers, "bootstrap")).toBe("bootstrap")
})
