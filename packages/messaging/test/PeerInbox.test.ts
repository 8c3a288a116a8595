/**
 * What a group does with messages of another group's log that come again, and what it acknowledges.
 */
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it, vi } from "vitest"
import type { MessageTaker } from "../src/routing/core/StreamBinding.js"
import { InboundLink } from "../src/cluster/links/InboundLink.js"
import { PeerCounters, PeerGroup } from "../src/cluster/PeerGroup.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import { decodeMessage, encodeMessage, type PeerMessage } from "../src/cluster/links/PeerMessages.js"
import { appendMessage } from "../src/messages/MessageRecord.js"
import { TestSubscriber, World } from "./support/World.js"

const full = new StorageError({ reason: "full", message: "the disk is full" })

const begin = () => {
  const world = World.make()
  const session = new TestSubscriber(world, "session", true).subscribe("s", { qos: 2 }).follow()
  const group = new PeerGroup(2, true, true, new PeerCounters(), () => {})
  /** The other group sends its log from the start. */
  const receive = (log: string, ...texts: ReadonlyArray<string>) => {
    const builder = new RecordBatchBuilder()
    for (const text of texts) appendMessage(builder, world.message("s", text, { qos: 2 }))
    group.inbox.receiveStored(world.space, log, 0, builder.finish(), undefined)
  }
  const failOnce = () => vi.spyOn(world.space.log, "append").mockImplementationOnce((_, publish) => publish.done(full))
  /** The other group calls. Returns a function that ends the tick and gives the positions that were acknowledged in it. */
  const call = (tenants: ReadonlyArray<{ readonly name: string; readonly log: string }>) => {
    const said: Array<PeerMessage> = []
    const link = { send: (frame: Uint8Array) => said.push(decodeMessage(frame)) }
    const peers = {
      start: "own",
      isRestored: true,
      namedTenants: [],
      uptimeMs: () => 0,
      isOpen: () => true,
      tenants: () => [],
      announcements: { number: 0, feedFor: () => new Set() }
    }
    const inbound = new InboundLink(link as unknown as NodeLink, group, peers as unknown as PeerGroups)
    inbound.onFrame(encodeMessage({ is: "hello", start: "other", router: "router", tenants }))
    const acknowledged = () => {
      inbound.flush()
      return said.splice(0).flatMap((word) => (word.is === "acks" ? (word.logs ?? []) : []))
    }
    return { acknowledged, inbound }
  }
  return { call, failOnce, inbox: group.inbox, receive, session, world }
}

it("gives a clean session a QoS 2 message once, although it comes again because it could not be stored", () => {
  const { failOnce, inbox, receive, session, world } = begin()
  const clean = new TestSubscriber(world, "clean", false).subscribe("s", { qos: 2 })
  failOnce()
  receive("log", "a")
  inbox.rewind()
  receive("log", "a", "b")
  world.commit()
  expect(session.received).toEqual(["a", "b"])
  expect(clean.received).toEqual(["a", "b"])
})

it("stores a QoS 2 message once, although it comes again behind a failed one while it is being stored", () => {
  const { inbox, receive, session, world } = begin()
  const append = vi.spyOn(world.space.log, "append").mockImplementationOnce(() => {})
  receive("log", "a", "b")
  append.mock.calls[0]?.[1].done(full)
  inbox.rewind()
  receive("log", "a", "b")
  expect([...inbox.positions()]).toEqual([[world.space.tenant, "log", [0]]])
  world.commit()
  expect(session.received.sort()).toEqual(["a", "b"])
  expect([...inbox.positions()]).toEqual([[world.space.tenant, "log", [2]]])
})

it("gives a queue a QoS 2 message once, although it comes again because the log refused it", () => {
  const { failOnce, inbox, receive, session, world } = begin()
  const queued: Array<string> = []
  const take: MessageTaker["take"] = ({ payload }, pending) => {
    queued.push(String(payload))
    pending?.done(undefined)
  }
  world.space.routes.bindStream({ topic: "queue", filter: "s", taker: { take } })
  failOnce()
  receive("log", "a")
  inbox.rewind()
  receive("log", "a")
  world.commit()
  expect([session.received, queued]).toEqual([["a"], ["a"]])
})

it("lets no message that arrives after a failure overtake the failed one", () => {
  const { failOnce, inbox, receive, session, world } = begin()
  failOnce()
  receive("log", "a")
  receive("log", "a", "b")
  world.commit()
  inbox.rewind()
  receive("log", "a", "b")
  world.commit()
  expect(session.received).toEqual(["a", "b"])
})

it("does not acknowledge messages of a new log with its position in the former one", () => {
  const { call, receive, world } = begin()
  const name = world.space.tenant
  receive("former", "a", "b")
  world.commit()
  const { acknowledged } = call([{ name, log: "new" }])
  expect(acknowledged()).toEqual([])
  receive("new", "c")
  world.commit()
  expect(acknowledged()).toEqual([[name, 0, 1]])
})

it("acknowledges duplicates of a tenant that the other group opens after its call", () => {
  const { call, receive, world } = begin()
  const name = world.space.tenant
  receive("log", "a", "b")
  world.commit()
  const { acknowledged, inbound } = call([])
  // The other group ignores what it hears of the tenant until it has opened it.
  acknowledged()
  inbound.onFrame(encodeMessage({ is: "tenant", tenant: { name, log: "log" } }))
  receive("log", "a", "b")
  expect(acknowledged()).toEqual([[name, 0, 2]])
})
