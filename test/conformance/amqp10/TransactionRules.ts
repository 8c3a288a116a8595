/**
 * Local transactions, which RabbitMQ does not have.
 */
import { expect } from "vitest"
import { fill, type Rule, texts } from "./Rules.js"
import { composite, encode, inTransaction, outcomes, request, type Wire } from "./Wire.js"

export const coordinator = async (wire: Wire) => {
  const handle = await wire.sender(undefined, { target: composite(0x30) })
  return {
    handle,
    declare: async (): Promise<Buffer> =>
      (await wire.disposition(wire.transfer(handle, request(composite(0x31))))).state.value[0].value,
    discharge: (id: Buffer, fail = false) => wire.publish(handle, request(composite(0x32, id, fail)))
  }
}

const ready = async (wire: Wire, address: string) => (await wire.manage("GET", address)).body.message_count

const timedOutRule =
  (when: "before" | "after"): Rule =>
  async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const [id, results] = [await declare(), await wire.queue(`${name}-results`)]
    await wire.publish(await wire.sender(results), "result", { state: inTransaction(id) })
    await fill(wire, address, "work")
    const slow = await wire.receiver(address, 1, { properties: { "rabbitmq:consumer-timeout": 200 } })
    const taken = await wire.take(slow)
    const accept = () => wire.settle(taken.id, inTransaction(id, outcomes.accepted()))
    if (when === "after") accept()
    expect(await wire.ending(slow)).toBe("detach amqp:precondition-failed")
    if (when === "before") accept()
    const next = await wire.receiver(address, 1)
    expect((await wire.take(next)).text).toBe("work")
    // The condition depends on which came first, and on a busy machine the timeout always can.
    expect(await discharge(id)).toMatch(/^rejected amqp:(precondition-failed|transaction:rollback)$/)
    await wire.detach(next)
    expect([await ready(wire, address), await ready(wire, results)]).toEqual([1, 0])
  }

export const transactionRules: Record<string, Rule> = {
  "messages count at the commit, each with its own transaction": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const [kept, dropped, sender] = [await declare(), await declare(), await wire.sender(address)]
    expect(await wire.publish(sender, "kept", { state: inTransaction(kept) })).toBe("accepted")
    expect(await wire.publish(sender, "dropped", { state: inTransaction(dropped) })).toBe("accepted")
    expect(await ready(wire, address)).toBe(0)
    expect([await discharge(dropped, true), await discharge(kept)]).toEqual(["accepted", "accepted"])
    expect(texts(await wire.drain(await wire.receiver(address, 0)))).toEqual(["kept"])
    expect(await discharge(kept)).toBe("rejected amqp:transaction:unknown-id")
    expect(await wire.publish(sender, "late", { state: inTransaction(kept) })).toBe("rejected amqp:transaction:unknown-id")
  },

  "a rollback redelivers what was settled in it, and leaves the rest with the client": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    await fill(wire, address, "settled", "unsettled")
    const handle = await wire.receiver(address)
    const [settled, unsettled, first] = [await wire.take(handle), await wire.take(handle), await declare()]
    wire.settle(settled.id, inTransaction(first, outcomes.accepted()))
    wire.settle(unsettled.id, inTransaction(first, outcomes.accepted()), { settled: false })
    await discharge(first, true)
    const again = await wire.take(handle)
    expect([again.text, again.message.delivery_count]).toEqual(["settled", 1])
    const second = await declare()
    wire.settle(unsettled.id, inTransaction(second, outcomes.accepted()), { last: again.id, settled: false })
    expect(await discharge(second)).toBe("accepted")
    for (const { id } of [unsettled, again])
      await wire.next("disposition", (told) => !told.role && told.first === id && told.settled)
    await wire.detach(handle)
    expect(await ready(wire, address)).toBe(0)
  },

  "a transaction ends with its coordinator or its connection": async ({ name, open, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "1")
    for (const ending of ["link", "socket"]) {
      const other = await open()
      const { declare, handle } = await coordinator(other)
      const id = await declare()
      other.settle((await other.take(await other.receiver(address, 1))).id, inTransaction(id, outcomes.accepted()))
      await other.publish(await other.sender(address), "never", { state: inTransaction(id) })
      if (ending === "link") await other.detach(handle)
      else other.socket.destroy()
    }
    const handle = await wire.receiver(address, 1)
    expect([(await wire.take(handle)).text, await ready(wire, address)]).toEqual(["1", 0])
  },

  "a transaction that lost a message can only be rolled back": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const [id, sender] = [await declare(), await wire.sender(address)]
    const large = () => wire.publish(sender, "x".repeat(120_000), { state: inTransaction(id) })
    expect([await large(), await large()]).toEqual(["accepted", "rejected amqp:resource-limit-exceeded"])
    expect([await discharge(id), await ready(wire, address)]).toEqual(["rejected amqp:transaction:rollback", 0])
  },

  "a transaction cannot be committed without a message that ended with its link": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const [cut, behind, sender] = [await declare(), await declare(), await wire.sender(address)]
    await wire.publish(sender, "first", { state: inTransaction(cut) })
    wire.transfer(sender, Buffer.alloc(0), { more: true, state: inTransaction(cut) })
    for (let count = 0; count < 5; count++) wire.send("transfer", { handle: sender, more: true }, Buffer.alloc(100_000))
    wire.transfer(sender, { body: "unheard" }, { state: inTransaction(behind) })
    expect(await wire.ending(sender)).toBe("detach amqp:link:message-size-exceeded")
    for (const id of [cut, behind]) expect(await discharge(id)).toBe("rejected amqp:transaction:rollback")
    expect(await ready(wire, address)).toBe(0)
  },

  "a transaction cannot be committed without a message on a session that the broker ended": async ({ wire }) => {
    const { declare, discharge } = await coordinator(wire)
    const ids = [await declare(), await declare()]
    wire.send("begin", { next_outgoing_id: 0, incoming_window: 1, outgoing_window: 2 }, undefined, 1)
    // The first ends the session, since it has no link.
    for (const id of ids) wire.send("transfer", { handle: 0, state: inTransaction(id) }, encode({ body: "unheard" }), 1)
    await wire.next("end")
    for (const id of ids) expect(await discharge(id)).toBe("rejected amqp:transaction:rollback")
  },

  "of a state, only the transaction and the outcome are kept": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const [first, sender, bytes] = [await declare(), await wire.sender(address), encode({ body: "in parts" })]
    const sent = wire.transfer(sender, bytes.subarray(0, 4), { more: true, state: inTransaction(first) })
    wire.send("transfer", { handle: sender }, bytes.subarray(4))
    expect([await wire.outcome(sent), await ready(wire, address), await discharge(first)]).toEqual(["accepted", 0, "accepted"])
    const [{ id }, second] = [await wire.take(await wire.receiver(address, 1)), await declare()]
    wire.settle(id, inTransaction(second, composite(0x27, true, false, { "x-note": "ballast" })), { settled: false })
    await discharge(second)
    const { state } = (await wire.next("disposition", (told) => !told.role && told.first === id)).fields
    expect([state.descriptor.value, JSON.stringify(state).includes("ballast")]).toEqual([0x27, false])
  },

  "a commit fails if its consumer timed out after the outcome": timedOutRule("after"),
  "a commit fails if its consumer timed out before the outcome": timedOutRule("before"),

  "a commit that a full queue refuses fails, and settles nothing": async ({ name, wire }) => {
    const [{ declare, discharge }, address] = [await coordinator(wire), await wire.queue(name)]
    const full = await fill(wire, await wire.queue(`${name}-full`, { "x-max-length": 1, "x-overflow": "reject-publish" }), "1")
    await fill(wire, address, "work")
    const id = await declare()
    wire.settle((await wire.take(await wire.receiver(address, 1))).id, inTransaction(id, outcomes.accepted()))
    await wire.publish(full, "result", { state: inTransaction(id) })
    expect([await discharge(id), await ready(wire, address)]).toEqual(["rejected amqp:precondition-failed", 1])
  }
}
