import { workUnitsPerTurn } from "@effectmq/network/budgets/ConnectionBudget"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it } from "vitest"
import { RemotingConnection } from "../src/remoting/RemotingConnection.js"

const frameOf = (header: object): Buffer => {
  const json = Buffer.from(JSON.stringify(header))
  return Buffer.concat([Buffer.from(Int32Array.of(4 + json.length, json.length).buffer).swap32(), json])
}

const extFields = { consumerGroup: "g", topic: "t", queueId: "0", maxMsgNums: "1" }

it.each([
  ["pulls that must read", 11],
  ["requests for a route", 105]
])("begins only some of a thousand %s in one turn", (_, code) => {
  let [units, begun, turns] = [0, 0, 0]
  let resume: (() => void) | undefined
  const budget = {
    memory: { take: () => true },
    charge: (more: number) => (units += more) >= workUnitsPerTurn,
    yield: (task: () => void) => (resume = task)
  }
  const broker = {
    capacities: { max: () => 10_000, check: () => {} },
    topics: { readable: () => ({ partitions: 1 }) },
    consumers: { epochOf: String },
    budget: noBudget,
    runs: { take: () => undefined },
    run: () => void begun++
  }
  const remoting = new RemotingConnection(broker as never, { budget, localAddress: "127.0.0.1", localPort: 1 } as never)
  const client = { clientId: "", group: String, permissions: {}, current: () => client }
  Object.assign(remoting, { clients: { find: () => client } })
  const requestOf = (at: number) => frameOf({ code, opaque: at, flag: 0, extFields: { ...extFields, queueOffset: String(at) } })
  remoting.onData(Buffer.concat(Array.from({ length: 1000 }, (_, at) => requestOf(at))))
  expect(begun).toBeLessThan(200)
  for (; begun < 1000 && turns < 20; turns++) {
    units = 0
    resume?.()
  }
  expect(begun).toBe(1000)
})
