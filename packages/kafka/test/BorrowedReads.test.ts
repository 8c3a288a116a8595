/** A fetch gives the memory of its batches back to storage, but not before the connection has sent them. */
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { type Fields, KafkaWorld, until } from "./support/KafkaWorld.js"

const value = "v".repeat(300_000)
const topics = [{ topic: "t", partitions: [{ partitionMaxBytes: 1_000_000 }] }]

/** The shard overwrites the batches that are given back, as an engine may. */
const start = async () => {
  const world = await KafkaWorld.make()
  onTestFinished(() => world.close())
  await world.createTopic("t")
  await world.connect().produce("t", [value])
  const shard = await world.shard("t")
  const read = shard.read.bind(shard)
  const counts = { lent: 0, givenBack: 0 }
  vi.spyOn(shard, "read").mockImplementation((offset, options) =>
    Effect.map(read(offset, options), ({ batches, nextOffset }) => {
      if (options.borrowsFrom !== shard.read) return { batches, nextOffset }
      const copies = batches.map((batch) => Buffer.from(batch))
      counts.lent++
      const giveBack = () => {
        counts.givenBack++
        for (const copy of copies) copy.fill(0)
      }
      return { batches: copies, nextOffset, giveBack }
    })
  )
  return { client: world.connect(), counts, world }
}

it.each([0, 1])("keeps the batches until a slow client has read them, with isolation level %i", async (isolationLevel) => {
  const { client, counts, world } = await start()
  client.socket.pause()
  const correlationId = client.send("Fetch", 12, { isolationLevel, topics })
  await until(() => counts.lent === 1)
  await world.connect().call("ApiVersions", 3)
  expect(counts.givenBack).toBe(0)
  client.socket.resume()
  const { responses } = await client.answer("Fetch", 12, correlationId)
  expect(Buffer.concat([responses[0].partitions[0].records].flat()).includes(value)).toBe(true)
  await until(() => counts.givenBack === 1)
})

it("holds no batches while it waits for more bytes", async () => {
  const { client, counts } = await start()
  client.send("Fetch", 12, { maxWaitMs: 60_000, minBytes: 900_000, topics })
  await until(() => counts.lent > 0 && counts.givenBack === counts.lent)
  expect(client.socket.take().length).toBe(0)
})

it("does not reuse the copy of many small batches before a slow client has read it", async () => {
  const world = await KafkaWorld.make()
  onTestFinished(() => world.close())
  const [slow, other] = [world.connect(), world.connect()]
  for (const topic of ["a", "b"]) {
    await world.createTopic(topic)
    for (let count = 0; count < 200; count++) await other.produce(topic, [topic.repeat(1000)])
  }
  const fetchOf = (topic: string) => ({ topics: [{ ...topics[0], topic }] })
  const recordsOf = ({ responses }: Fields): Buffer => Buffer.from(responses[0].partitions[0].records)
  const expected = recordsOf(await other.call("Fetch", 12, fetchOf("a")))
  slow.socket.pause()
  const correlationId = slow.send("Fetch", 12, fetchOf("a"))
  for (let count = 0; count < 3; count++) await other.call("Fetch", 12, fetchOf("b"))
  slow.socket.resume()
  expect(expected.length).toBeGreaterThan(200_000)
  expect(recordsOf(await slow.answer("Fetch", 12, correlationId)).equals(expected)).toBe(true)
})
