import type { RightsChange } from "@effectmq/security/core/RightsChange"
import { expect, it, onTestFinished, vi } from "vitest"
import { KafkaWorld, until } from "./support/KafkaWorld.js"

const topicNamed = (name: string) => ({
  topics: [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
  timeoutMs: 1000,
  validateOnly: false
})

const withClients = async () => {
  const listeners = new Set<(change: RightsChange) => void>()
  let isDeleted = false
  const onChange = (listener: (change: RightsChange) => void) => {
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }
  const world = await KafkaWorld.make({ logins: { holds: () => !isDeleted, onChange } })
  onTestFinished(() => world.close())
  const [others, last] = [Array.from({ length: 150 }, () => world.connect()), world.connect()]
  for (const client of [...others, last]) await client.call("Metadata", 1, { topics: [] })
  const closedCount = () => {
    world.network.settle()
    return others.filter(({ socket }) => socket.closed()).length
  }
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
  const revoke = () => {
    isDeleted = true
    for (const listener of listeners) listener({ tenant: "default" })
  }
  return { closedCount, last, others, revoke }
}

it("a request that was begun before the loss of the login gets no answer", async () => {
  const { closedCount, last, revoke } = await withClients()
  for (let count = 0; count < 2; count++) last.send("CreateTopics", 2, topicNamed(`t${count}`))
  closedCount()
  expect(last.socket.take().length).toBe(0)
  revoke()
  await until(() => closedCount() >= 0 && last.socket.closed())
  expect(last.socket.take().length).toBe(0)
})

it("clients that lose their login are disconnected in steps, and get no further answer", async () => {
  const { closedCount, last, others, revoke } = await withClients()
  revoke()
  last.send("ApiVersions", 0, {})
  const counts = [0, closedCount()]
  expect([last.socket.closed(), last.socket.take().length]).toEqual([true, 0])
  await until(() => counts.push(closedCount()) > 0 && counts.at(-1) === others.length)
  expect(Math.max(...counts.slice(1).map((count, at) => count - (counts[at] as number)))).toBeLessThan(50)
})
