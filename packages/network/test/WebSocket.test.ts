import { describe, expect, it } from "@effect/vitest"
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { listen } from "@effectmq/network/listeners/Listener"
import type { WebSocketOptions } from "@effectmq/network/listeners/websocket/WebSocketOptions"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { request } from "node:http"
import { tcpClient, webSocketClient } from "./support/Clients.js"
import { echo, makePeers } from "./support/Peer.js"
import { threadsIfAsked } from "./support/Threads.js"
import { until } from "./support/until.js"

const services = Layer.provideMerge(threadsIfAsked, Layer.provideMerge(ConnectionLimits.layer(), layerMemory))

const live = (name: string, body: Effect.Effect<void, unknown, Scope | ConnectionLimits.ConnectionLimits | Meters>) =>
  it.live(name, () => Effect.provide(body, services))

const start = (ws: Partial<WebSocketOptions> = {}, options: { readonly handshakeTimeoutMs?: number } = {}) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers(echo)
    const listener = yield* listen({ kind: "ws", host: "127.0.0.1", port: 0, drainTimeoutMs: 50, ...options, ws }, acceptor)
    const meters = yield* Meters
    const countOf = (reason: string) => meters.snapshot().get(`effectmq_connections_refused_total{reason="${reason}"}`) ?? 0
    /** A client may see its refusal before a socket thread has reported it. */
    const refused = (reason: string, countMin = 0) =>
      Effect.map(
        until("refused", () => countOf(reason) >= countMin),
        () => countOf(reason)
      )
    return { peers, port: listener.port, url: `ws://127.0.0.1:${listener.port}`, refused }
  })

const open = (...args: Parameters<typeof webSocketClient>) => Effect.tryPromise(() => webSocketClient(...args))

describe("frames", () => {
  live(
    "are one stream: packets may be cut anywhere [MQTT-6.0.0-2]",
    Effect.gen(function* () {
      const { peers, url } = yield* start()
      const client = yield* open(`${url}/mqtt`)
      for (const part of ["a", "bc", "", "def"]) client.write(Buffer.from(part))
      client.socket.send(Buffer.from("gh"), { fin: false })
      client.socket.send(Buffer.from("ij"), { fin: true })
      client.socket.ping()
      yield* until("echo", () => client.received().toString() === "abcdefghij")
      expect(peers[0]?.received().toString()).toBe("abcdefghij")
    })
  )

  live(
    "are handed over as they come, control frames between them answered",
    Effect.gen(function* () {
      const { peers, url } = yield* start()
      const client = yield* open(`${url}/mqtt`)
      let pongs = ""
      client.socket.on("pong", (payload) => {
        pongs += payload.toString()
      })
      client.socket.send(Buffer.alloc(70_000, "a"), { fin: false })
      client.socket.ping("one")
      yield* until("the beginning", () => peers[0]?.received().length === 70_000 && pongs === "one")
      client.socket.send(Buffer.alloc(200, "b"), { fin: false })
      client.socket.ping("two")
      client.socket.send(Buffer.alloc(1, "c"), { fin: true })
      yield* until("all", () => peers[0]?.received().length === 70_201 && pongs === "onetwo")
      expect(peers[0]?.received().toString()).toBe(`${"a".repeat(70_000)}${"b".repeat(200)}c`)
    })
  )

  live(
    "towards clients hold one packet each, where the protocol says where packets end",
    Effect.gen(function* () {
      const { peers, url } = yield* start()
      const client = yield* open(`${url}/mqtt`)
      const messages: Array<string> = []
      client.socket.on("message", (data: Buffer) => void messages.push(`${data[0]}:${data.length}`))
      yield* until("accepted", () => peers.length === 1)
      const peer = peers[0] as (typeof peers)[number]
      // A packet begins with its size.
      Object.assign(peer, { packetSizeAt: (written: Buffer, at: number) => written.readUInt32LE(at) })
      const sizes = [5, 125, 126, 130, 66_000, 7, 100_000, 9, 300]
      for (const size of sizes) {
        const packet = Buffer.alloc(size)
        packet.writeUInt32LE(size)
        peer.connection.reserve(4)
        if (size === 100_000) {
          // Its payload is written apart from its beginning.
          peer.connection.write(packet.subarray(0, 4))
          peer.connection.writeShared(packet.subarray(4))
        } else peer.connection.write(packet)
      }
      yield* until("all", () => messages.length === sizes.length)
      expect(messages).toEqual(sizes.map((size) => `${size & 255}:${size}`))
    })
  )

  live(
    "with text end the connection [MQTT-6.0.0-1]",
    Effect.gen(function* () {
      const { peers, url } = yield* start()
      const client = yield* open(`${url}/mqtt`)
      client.socket.send("text")
      yield* until("closed", () => client.closed() && peers[0]?.closes === 1)
      expect(client.closeCode()).toBe(1003)
      expect(peers[0]?.closeReason).toBe("protocol-error")
      expect(peers[0]?.chunks.length).toBe(0)
    })
  )

  live(
    "that are too large end the connection",
    Effect.gen(function* () {
      const { peers, url } = yield* start({ messageBytesMax: 1000 })
      const client = yield* open(`${url}/mqtt`)
      client.write(Buffer.alloc(1000))
      yield* until("received", () => peers[0]?.received().length === 1000)
      client.write(Buffer.alloc(1001))
      yield* until("closed", () => client.closed() && peers[0]?.closes === 1)
      expect(client.closeCode()).toBe(1009)
      expect(peers[0]?.closeReason).toBe("frame-too-large")
    })
  )

  live(
    "that break the rules end the connection",
    Effect.gen(function* () {
      const { peers, port } = yield* start()
      const client = yield* Effect.promise(() => tcpClient(port))
      const key = "dGhlIHNhbXBsZSBub25jZQ=="
      client.write(
        Buffer.from(
          `GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: ${key}\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n`
        )
      )
      yield* until("upgraded", () => client.received().includes("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="))
      // Not masked.
      client.write(Buffer.from([0x82, 0x01, 0x00]))
      yield* until("closed", () => client.closed() && peers[0]?.closes === 1)
      expect(peers[0]?.closeReason).toBe("protocol-error")
    })
  )
})

describe("requests", () => {
  live(
    "name a sub-protocol, and the answer names one of them [MQTT-6.0.0-3] [MQTT-6.0.0-4]",
    Effect.gen(function* () {
      const { url, refused } = yield* start()
      expect((yield* open(`${url}/mqtt`, ["mqtt"])).socket.protocol).toBe("mqtt")
      expect((yield* open(`${url}/mqtt`, ["mqttv3.1"])).socket.protocol).toBe("mqttv3.1")
      expect((yield* open(`${url}/mqtt?token=1`, ["other", "mqttv3.1", "mqtt"])).socket.protocol).toBe("mqtt")
      for (const path of ["", "/", "/mqtt/"]) expect((yield* open(`${url}${path}`)).socket.protocol).toBe("mqtt")
      expect((yield* Effect.result(open(`${url}/mqtt`, ["other"])))._tag).toBe("Failure")
      expect((yield* Effect.result(open(`${url}/mqtt`, [])))._tag).toBe("Failure")
      expect(yield* refused("websocket-request", 2)).toBe(2)
    })
  )

  live(
    "may do without a sub-protocol where that is allowed",
    Effect.gen(function* () {
      const { url } = yield* start({ protocolRequired: false, path: "/elsewhere" })
      expect((yield* open(`${url}/elsewhere`, [])).socket.protocol).toBe("")
      for (const path of ["/mqtt", "/"]) expect((yield* Effect.result(open(`${url}${path}`, ["mqtt"])))._tag).toBe("Failure")
    })
  )

  live(
    "of other kinds are answered",
    Effect.gen(function* () {
      const { port, url, refused } = yield* start()
      const status = yield* Effect.callback<number | undefined, Error>((resume) => {
        request({ host: "127.0.0.1", port, path: "/mqtt" }, (response) => {
          response.resume()
          resume(Effect.succeed(response.statusCode))
        })
          .on("error", (error) => resume(Effect.fail(error)))
          .end()
      })
      expect(status).toBe(426)
      expect((yield* Effect.result(open(`${url}/wrong`)))._tag).toBe("Failure")
      for (const text of ["\x10\x12\x00\x04MQTT", "GET /mqtt HTTP/1.1\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n"]) {
        const client = yield* Effect.promise(() => tcpClient(port))
        client.write(Buffer.from(text, "latin1"))
        yield* until("closed", () => client.closed())
      }
      expect(yield* refused("websocket-request", 4)).toBe(4)
    })
  )

  live(
    "that take too long are ended",
    Effect.gen(function* () {
      const { port, refused } = yield* start({}, { handshakeTimeoutMs: 10 })
      const client = yield* Effect.promise(() => tcpClient(port))
      client.write(Buffer.from("GET /mqtt HTTP/1.1\r\n"))
      yield* until("closed", () => client.closed())
      expect(yield* refused("handshake-timeout", 1)).toBe(1)
    })
  )
})
