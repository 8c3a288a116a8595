/**
 * What arguments and policies make queues and streams do, as a client sees it.
 */
import type { Channel, ConsumeMessage, Message } from "amqplib"
import { describe, expect, it } from "vitest"
import { until } from "../../support/Until.js"
import { isGuest, isStandIn } from "../broker.js"
import { adminWorld } from "./AdminWorld.js"
import { send, texts } from "./Rules.js"
import { transacted } from "./Transacted.js"

describe.skipIf(isStandIn || isGuest)("arguments and policies", () => {
  const { api, connection, open } = adminWorld()
  const declare = async (name: string, fields: object = {}) => {
    const channel = await open()
    await channel.assertQueue(name, { arguments: fields })
    await channel.prefetch(10)
    return channel
  }
  /** Answers how to wait for so many messages. */
  const listen = async (channel: Channel, queue: string, fields: object = {}) => {
    const seen: Array<ConsumeMessage> = []
    await channel.consume(queue, (message) => message !== null && void seen.push(message), { arguments: fields })
    return (count: number) => until(() => seen.length >= count, `${count} messages`).then(() => texts(seen))
  }
  const isGone = async (queue: string) => (await api("GET", `amqp/queues/${queue}`)).status === 404
  const setPolicy = (queue: string, definition: object, kind = "policies") =>
    api("PUT", `amqp/${kind}/${queue}`, { pattern: `^${queue}$`, definition })

  describe("of a queue", () => {
    const quorum = { "x-queue-type": "quorum" }

    it("end it when it is unused, or with its last consumer", async () => {
      const channel = await declare("unused", { "x-expires": 20 })
      await channel.assertQueue("passing", { autoDelete: true })
      await channel.cancel((await channel.consume("passing", () => {})).consumerTag)
      await until(async () => (await isGone("unused")) && isGone("passing"), "both are gone")
    })

    it("keep what a transaction acknowledged if they refuse its publish", async () => {
      const channel = await declare("input")
      await channel.assertQueue("output", { maxLength: 0, arguments: { "x-overflow": "reject-publish" } })
      await send(channel, "input", "work")
      const tx = await transacted(await connection())
      tx.channel.ack((await tx.channel.get("input")) as Message)
      tx.channel.sendToQueue("output", Buffer.from("result"))
      await expect(tx.commit()).rejects.toThrow("partial tx completion")
      expect((await channel.checkQueue("input")).messageCount).toBe(1)
    })

    it("limit its bytes, also when the policy comes later", async () => {
      const channel = await declare("bytes")
      await send(channel, "bytes", "aa", "bb", "cc")
      await setPolicy("bytes", { "max-length-bytes": 4 })
      expect(await (await listen(channel, "bytes"))(2)).toEqual(["bb", "cc"])
    })

    it("cancel a consumer that keeps a message for too long", async () => {
      const channel = await declare("slow", { ...quorum, "x-consumer-timeout": 20 })
      await send(channel, "slow", "a")
      await new Promise((resolve) => channel.consume("slow", (message) => message === null && resolve(message)))
      expect(await channel.get("slow")).toMatchObject({ fields: { redelivered: true } })
    })

    it.each(["before", "after"])("fail a transaction that acknowledged a message %s its consumer timed out", async (when) => {
      const [name, output] = [`timed-${when}`, `output-${when}`]
      const other = await declare(name, { ...quorum, "x-consumer-timeout": 200 })
      await other.assertQueue(output)
      await send(other, name, "a")
      const { channel, commit } = await transacted(await connection())
      const seen: Array<ConsumeMessage | null> = []
      await channel.consume(name, (message) => {
        seen.push(message)
        if ((message === null) === (when === "after")) channel.ack(seen[0] as ConsumeMessage)
      })
      await until(() => seen.includes(null), "the consumer is cancelled")
      const again = await other.get(name)
      channel.sendToQueue(output, Buffer.from("result"))
      await expect(commit()).rejects.toThrow("partial tx completion")
      expect(await other.get(output)).toBe(false)
      other.nack(again as Message)
      await until(async () => (await other.checkQueue(name)).messageCount === 1, "the other channel still held the message")
    })

    it("keep a dead letter until there is a queue for it, at least once", async () => {
      const target = { "dead-letter-exchange": "", "dead-letter-routing-key": "late" }
      await setPolicy("safe", { ...target, "dead-letter-strategy": "at-least-once", overflow: "reject-publish" })
      const channel = await declare("safe", { ...quorum, "x-message-ttl": 0 })
      await send(channel, "safe", "a")
      expect(await (await listen(await declare("late"), "late"))(1)).toEqual(["a"])
    })

    it("are taken where they have no meaning here", async () => {
      const channel = await declare("old", { "x-queue-mode": "lazy", "x-queue-version": 2, "x-consumer-timeout": 3_600_000 })
      expect((await channel.checkQueue("old")).queue).toBe("old")
    })

    it("do not escape an operator's delivery limit by -1", async () => {
      await setPolicy("capped", { "delivery-limit": -1 })
      await setPolicy("capped", { "delivery-limit": 0 }, "operator-policies")
      const channel = await declare("capped", { ...quorum, "x-delivery-limit": -1 })
      await send(channel, "capped", "a")
      channel.reject((await channel.get("capped")) as never, true)
      expect(await channel.get("capped")).toBe(false)
    })

    it("choose between policies of one priority by name, not by which was set last", async () => {
      await api("PUT", "amqp/policies/tie-b", { pattern: "^tie$", definition: { "max-length": 1 } })
      await api("PUT", "amqp/policies/tie-a", { pattern: "^tie$", definition: { "max-length": 2 } })
      const channel = await declare("tie")
      await send(channel, "tie", "a", "b", "c")
      expect((await channel.checkQueue("tie")).messageCount).toBe(2)
    })
  })

  describe("of a stream", () => {
    const stream = { "x-queue-type": "stream" }

    it.each([
      ["last", "bc"],
      ["next", "c"],
      ["1h", "abc"],
      [1000, "c"],
      [-5, "abc"]
    ])("begin a consumer at %s", async (offset, expected) => {
      const name = `from${offset}`
      const channel = await declare(name, stream)
      await send(channel, name, "a", "b")
      const heard = await listen(channel, name, { "x-stream-offset": offset })
      await send(channel, name, "c")
      expect((await heard(expected.length)).join("")).toBe(expected)
    })

    it("change only the retention that a policy changes", async () => {
      await api("PUT", "topics/kept", { retentionMs: 5_000_000 })
      await declare("kept", stream)
      await setPolicy("kept", { "max-length-bytes": 9000 })
      await until(async () => (await api("GET", "topics/kept")).body.retentionBytes === 9000, "the topic follows")
      expect((await api("GET", "topics/kept")).body.retentionMs).toBe(5_000_000)
    })

    it("refuse an age of 0, and take a name that no topic can have", async () => {
      await expect(declare("ageless", { ...stream, "x-max-age": "0s" })).rejects.toThrow("406")
      await send(await declare("..", stream), "..", "a")
    })

    it("refuse a name with a control character, and leave no queue behind", async () => {
      await expect(declare("a\u0000b", stream)).rejects.toThrow("control characters")
      await declare("a\u0000b", {})
    })

    it("leave it empty when it is deleted and made again, by its queue or its topic", async () => {
      for (const path of ["amqp/queues/again", "topics/again"]) {
        await send(await declare("again", stream), "again", "old")
        await api("DELETE", path)
        await until(() => isGone("again"), "the queue is gone")
        expect((await (await declare("again", stream)).checkQueue("again")).messageCount).toBe(0)
      }
    })

    it("keep it going while its topic moves to another engine", async () => {
      const channel = await declare("moved", { ...stream, "x-effectmq-engine": "memory" })
      const heard = await listen(channel, "moved")
      await send(channel, "moved", "a")
      expect((await api("PATCH", "topics/moved", { engine: "file" })).status).toBe(200)
      for (const text of "bcdefg") await send(channel, "moved", text)
      expect((await heard(7)).join("")).toBe("abcdefg")
    })

    it("refuse partitions that its consumers would not read", async () => {
      await api("POST", "topics", { name: "adopted", partitions: 1 })
      for (const name of ["grown", "adopted"]) {
        await declare(name, stream)
        const answer = await api("PATCH", `topics/${name}`, { partitions: 2 })
        expect([answer.status, JSON.stringify(answer.body)]).toEqual([400, expect.stringContaining("AMQP stream")])
      }
    })
  })
})
