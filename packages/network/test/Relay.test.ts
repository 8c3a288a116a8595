/** Connections that one node gives to another: the bytes, the ends, and what slow readers cost. */
import { describe, expect, it } from "@effect/vitest"
import type { Connection, ConnectionAcceptor } from "../src/connections/Connection.js"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ConnectionLimits from "../src/ConnectionLimits.js"
import { listen } from "../src/listeners/Listener.js"
import { MemoryNodes } from "../src/nodes/MemoryNodeTransport.js"
import { NodeTransport, NodeUnreachable } from "../src/nodes/NodeTransport.js"
import * as Relay from "../src/nodes/relay/Relay.js"
import { tcpClient } from "./support/Clients.js"
import { until } from "./support/until.js"

interface Taken {
  readonly connection: Connection
  readonly word: unknown
  bytes: number
  reason: string | undefined
  shutdowns: number
}

const pairOf = (relay: typeof Relay.layer) =>
  Effect.gen(function* () {
    const hub = new MemoryNodes()
    let isRefusing = false
    const refusal = new NodeUnreachable({ target: { nodeId: 2, address: "node-2:1" }, message: "the disk hangs" })
    const refusing = Layer.effect(
      NodeTransport,
      Effect.map(NodeTransport, (transport) => ({
        ...transport,
        connect: (...given) => (isRefusing ? Effect.fail(refusal) : transport.connect(...given))
      }))
    )
    const nodeOf = (nodeId: number) =>
      Effect.map(
        Layer.build(Layer.provide(relay, [Layer.provide(refusing, hub.layer(nodeId)), PrometheusMeters.layer()])),
        (context) => Context.get(context, Relay.Relay)
      )
    const [here, there] = [yield* nodeOf(1), yield* nodeOf(2)]
    const taken: Array<Taken> = []
    let isEchoing = true
    yield* there.accept("echo", (connection, word) => {
      const one: Taken = { connection, word, bytes: 0, reason: undefined, shutdowns: 0 }
      taken.push(one)
      return {
        onData: (chunk) => {
          one.bytes += chunk.length
          if (isEchoing) connection.write(chunk)
        },
        onDrain: () => {},
        onClose: (reason) => {
          one.reason = reason
        },
        onShutdown: () => {
          one.shutdowns++
          connection.write(Buffer.from("goodbye"))
          connection.close("drain")
        }
      }
    })
    let answered = 0
    /** Gives the connection away at its first bytes. */
    const acceptor: ConnectionAcceptor = (connection) => ({
      onData: (chunk) => {
        const offer = { protocol: "echo", word: { name: "one" }, first: [chunk], answered: () => void answered++ }
        connection.established()
        connection.handTo(here.pass(connection, { nodeId: 2, address: "node-2:1" }, offer))
      },
      onDrain: () => {},
      onClose: () => {},
      onShutdown: () => {}
    })
    const limits = Layer.provideMerge(ConnectionLimits.layer(), PrometheusMeters.layer())
    const { port } = yield* Effect.provide(
      listen({ kind: "tcp", host: "127.0.0.1", port: 0 }, acceptor),
      yield* Layer.build(limits)
    )
    const connect = Effect.promise(() => tcpClient(port))
    return {
      hub,
      taken,
      connect,
      answered: () => answered,
      refuseLinks: () => {
        isRefusing = true
      },
      stopEcho: () => {
        isEchoing = false
      }
    }
  })

const pair = pairOf(Relay.layer)

describe("Relay", () => {
  it.live("of a simulated node schedules its own flush, because another node may stop before its flush has run", () =>
    Effect.gen(function* () {
      const pairs = [yield* pairOf(Relay.layerSimulated), yield* pairOf(Relay.layerSimulated)]
      const clients = yield* Effect.forEach(pairs, ({ connect }) => connect)
      for (const client of clients) client.write(Buffer.from("a"))
      yield* until("both are relayed", () => clients.every((client) => client.received().length === 1))
      const { setImmediate } = globalThis
      yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
      const scheduled: Array<() => void> = []
      Object.assign(globalThis, { setImmediate: (task: () => void) => scheduled.push(task) })
      for (const { taken } of pairs) taken[0]?.connection.write(Buffer.from("b"))
      Object.assign(globalThis, { setImmediate })
      for (const task of scheduled) setImmediate(task)
      expect(scheduled.length).toBe(2)
      yield* until("both have written", () => clients.every((client) => client.received().length === 2))
    })
  )

  it.live("carries bytes both ways, with what is known of the client", () =>
    Effect.gen(function* () {
      const { answered, connect, taken } = yield* pair
      const client = yield* connect
      const sent = Buffer.alloc(3_000_000, "0123456789abcdef")
      for (let at = 0; at < sent.length; at += 100_000) client.write(sent.subarray(at, at + 100_000))
      yield* until("all is back", () => client.received().length === sent.length)
      expect(client.received().equals(sent)).toBe(true)
      const [one] = taken as [Taken]
      expect(one.word).toEqual({ name: "one" })
      expect(one.connection).toMatchObject({ remoteAddress: "127.0.0.1", transport: "tcp" })
      expect(answered()).toBe(1)
      client.end()
      yield* until("the end is heard", () => one.reason === "peer-closed")
    })
  )

  it.live("a client that does not read holds up nobody else, and memory stays bounded", () =>
    Effect.gen(function* () {
      const { connect, taken } = yield* pair
      const [slow, quick] = [yield* connect, yield* connect]
      slow.pause()
      slow.write(Buffer.from("s"))
      quick.write(Buffer.from("q"))
      yield* until("both are there", () => taken.length === 2)
      const [first] = taken as [Taken]
      const chunk = Buffer.alloc(65_536)
      let written = 0
      yield* until("the slow one is found out", () => {
        for (let i = 0; i < 16 && !first.connection.saturated; i++) {
          first.connection.write(chunk)
          written += chunk.length
        }
        return first.connection.saturated
      })
      quick.write(Buffer.from("more"))
      yield* until("the other one is served", () => quick.received().toString() === "qmore")
      slow.resume()
      yield* until("the slow one gets all", () => slow.received().length === written + 1)
    })
  )

  it.live("a protocol that does not read stops its client", () =>
    Effect.gen(function* () {
      const { connect, stopEcho, taken } = yield* pair
      stopEcho()
      const client = yield* connect
      client.write(Buffer.from("1"))
      yield* until("it is there", () => taken[0]?.bytes === 1)
      const [one] = taken as [Taken]
      one.connection.pause(1)
      const size = 30_000_000
      client.write(Buffer.alloc(size))
      yield* until("the window is used up", () => one.bytes === 1)
      one.connection.resume(1)
      yield* until("all has come", () => one.bytes === size + 1)
    })
  )

  it.live("ends the client where the protocol ends, and where the other node is lost or never there", () =>
    Effect.gen(function* () {
      const { connect, hub, taken } = yield* pair
      const [first, second] = [yield* connect, yield* connect]
      first.write(Buffer.from("1"))
      yield* until("the first is there", () => taken.length === 1)
      taken[0]?.connection.write(Buffer.from("bye"))
      taken[0]?.connection.close("closed-by-broker")
      yield* until("the first is ended", () => first.closed())
      expect(first.received().toString()).toBe("1bye")
      second.write(Buffer.from("2"))
      yield* until("the second is there", () => taken.length === 2)
      hub.cut(1, 2)
      yield* until("both ends are closed", () => second.closed() && taken[1]?.reason === "peer-reset")
      const third = yield* connect
      third.write(Buffer.from("3"))
      yield* until("nobody is reached", () => third.closed())
    })
  )

  it.live("ends the client when the transport refuses the link without any delay", () =>
    Effect.gen(function* () {
      const { answered, connect, refuseLinks } = yield* pair
      refuseLinks()
      const client = yield* connect
      client.write(Buffer.from("1"))
      yield* until("the client is ended", () => client.closed())
      expect(answered()).toBe(1)
    })
  )
})
