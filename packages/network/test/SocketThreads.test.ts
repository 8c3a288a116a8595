/** What only socket threads do. `Connection.test.ts` and `throughThreads.test.ts` show that they behave like the main thread otherwise. */
import { once } from "node:events"
import process from "node:process"
import type { Worker } from "node:worker_threads"
import { describe, expect, it } from "@effect/vitest"
import { Meters } from "@effectmq/metrics/Meters"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import { Budget, type Measurement, MemoryBudget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import * as ConnectionLimits from "../src/ConnectionLimits.js"
import { StreamConnection } from "../src/connections/StreamConnection.js"
import type { ListenOptions } from "../src/listeners/ListenOptions.js"
import * as Network from "../src/Network.js"
import { optionsFor, SocketThreadOptions } from "../src/threads/SocketThreads.js"
import type { ThreadOptions } from "../src/threads/ThreadGroup.js"
import { fleetConnectionsMin } from "../src/threads/ThreadedListener.js"
import { threadCarrier } from "../src/threads/ThreadSocket.js"
import { type Client, tcpClient, tlsClient, webSocketClient } from "./support/Clients.js"
import { type Services, serverTls } from "./support/Harness.js"
import { Lines } from "./support/Nodes.js"
import { echo, makePeers, type Peer } from "./support/Peer.js"
import { hasThreads } from "./support/Threads.js"
import { until } from "./support/until.js"

const mebibyte = 1024 * 1024
const at = { host: "127.0.0.1", port: 0, drainTimeoutMs: 50 }
const forced: ThreadOptions = { countMax: 1, isForced: () => true }

const run = (
  options: ThreadOptions,
  test: () => Generator<Effect.Effect<unknown, unknown, Services | Scope>, void>,
  { budget = new Budget(), lines = new Lines() } = {}
) => {
  const given = Layer.mergeAll(Layer.succeed(SocketThreadOptions, options), Layer.succeed(MemoryBudget, budget), lines.layer)
  const services = Network.layer.pipe(Layer.provideMerge(ConnectionLimits.layer()), Layer.provideMerge(layerMemory))
  return Effect.provide(Effect.scoped(Effect.gen(test)), Layer.provide(services, given))
}

const start = (options: ListenOptions, prepare: (peer: Peer) => void = echo) =>
  Effect.gen(function* () {
    const [network, meters] = [yield* Network.Network, yield* Meters]
    const { acceptor, peers } = makePeers((peer) => {
      peer.connection.established()
      prepare(peer)
    })
    const listener = yield* network.listen(options, acceptor)
    const metric = (name: string) => meters.snapshot().get(`effectmq_${name}`) ?? 0
    const open = { tcp: tcpClient, tls: tlsClient, ws: (port: number) => webSocketClient(`ws://127.0.0.1:${port}/mqtt`) }
    const connect = Effect.gen(function* () {
      const count = peers.length
      const client: Client = yield* Effect.promise(() => open[options.kind === "wss" ? "ws" : options.kind](listener.port))
      yield* Effect.addFinalizer(() => Effect.sync(client.destroy))
      yield* until("accepted", () => peers.length > count)
      return { client, peer: peers[count] }
    })
    return { connect, listener, metric, peers }
  })

const isInThread = ({ connection }: Peer): boolean =>
  connection instanceof StreamConnection && connection.carrier === threadCarrier

const echoes = (client: Client) =>
  Effect.suspend(() => {
    const before = client.received().length
    client.write(Buffer.from("ping"))
    return until("echoed", () => client.received().length === before + 4)
  })

/** The numbers of a seed, each below its bound. */
const randomOf = (seed: number) => {
  let state = seed
  return (bound: number): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * bound)
  }
}

const source = Buffer.from(Uint32Array.from({ length: 3 * mebibyte }, (_, index) => index).buffer)

it("leaves one core to each process, and uses at most four threads", () => {
  const shapes = [
    [1, 1],
    [2, 1],
    [16, 1],
    [4, 4],
    [2, 4],
    [8, 4],
    [16, 4]
  ]
  expect(shapes.map(([cores, processes]) => optionsFor(cores, processes).countMax)).toEqual([0, 1, 4, 0, 0, 1, 3])
})

describe.runIf(hasThreads)("socket threads", () => {
  it.live.each([1, 2, 3])("keep every byte and every end while connections move back and forth, with seed %i", (seed) => {
    const random = randomOf(seed)
    let isForced = true
    return run({ countMax: 2, isForced: () => isForced, tickMs: 4 }, function* () {
      const { connect, metric } = yield* start({ kind: "tcp", ...at, closeTimeoutMs: 60_000 }, () => {})
      const pairs = yield* Effect.forEach(Array.from({ length: 12 }), () =>
        Effect.map(connect, (pair) => ({ ...pair, sentBytes: 0, answeredBytes: 0, wasInThread: true }))
      )
      const sizeAfter = (bytes: number) =>
        Math.min(source.length - bytes, random(400) === 0 ? random(5 * mebibyte) : 1 + random(300))
      let moveCount = 0
      const step = (pair: (typeof pairs)[number]): void => {
        const { client, peer } = pair
        const { connection } = peer
        if (pair.wasInThread !== isInThread(peer)) moveCount++
        pair.wasInThread = isInThread(peer)
        const action = random(16)
        if (action < 6) client.write(source.subarray(pair.sentBytes, (pair.sentBytes += sizeAfter(pair.sentBytes))))
        else if (action < 12)
          connection.write(source.subarray(pair.answeredBytes, (pair.answeredBytes += sizeAfter(pair.answeredBytes))))
        else if (action === 12) connection.pause(1)
        else if (action === 13) connection.resume(1)
        else if (action === 14) client.pause()
        else client.resume()
      }
      const closers = new Map<(typeof pairs)[number], number>()
      yield* until("all have ended", () => {
        if (random(4) === 0) isForced = !isForced
        for (const pair of pairs.filter((one) => !closers.has(one))) {
          for (let count = random(6); count > 0; count--) step(pair)
          if (moveCount < 150 || random(20) > 0) continue
          const closer = random(3)
          closers.set(pair, closer)
          pair.client.resume()
          pair.peer.connection.resume(1)
          if (closer === 0) pair.client.end()
          else if (closer === 1) pair.peer.connection.close("closed-by-broker")
          else pair.peer.connection.destroy("closed-by-broker")
        }
        return pairs.every(({ client, peer }) => peer.closes === 1 && client.closed())
      })
      for (const [{ answeredBytes, client, peer, sentBytes }, closer] of closers) {
        const [input, output] = [peer.received(), client.received()]
        expect(input.equals(source.subarray(0, closer === 0 ? sentBytes : input.length))).toBe(true)
        expect(output.equals(source.subarray(0, closer === 2 ? output.length : answeredBytes))).toBe(true)
        expect(peer.closeReason).toBe(closer === 0 ? "peer-closed" : "closed-by-broker")
      }
      expect([metric("connections"), metric("socket_thread_failures_total")]).toEqual([0, 0])
    })
  })

  it.live("take a fleet that has connected earlier, give it back, and end", () => {
    let isForced = false
    return run({ countMax: 1, isForced: () => isForced, tickMs: 20 }, function* () {
      const { connect, metric } = yield* start({ kind: "tcp", ...at })
      const { client, peer } = yield* connect
      expect(metric("socket_threads")).toBe(0)
      isForced = true
      while (!isInThread(peer)) yield* echoes(client)
      expect([metric("socket_threads"), metric("socket_thread_connections")]).toEqual([1, 1])
      isForced = false
      yield* until("the thread has ended", () => metric("socket_threads") === 0)
      yield* echoes(client)
      expect([isInThread(peer), peer.closes, metric("socket_thread_failures_total")]).toEqual([false, 0, 0])
    })
  })

  it.live.each(["tcp", "tls"] as const)("hand over the input of a %s client on request, also if it ends", (kind) =>
    run(forced, function* () {
      const { connect } = yield* start(kind === "tcp" ? { kind, ...at } : { kind, ...at, tls: serverTls })
      const { client, peer } = yield* connect
      yield* echoes(client)
      const { connection } = peer
      if (!(connection instanceof StreamConnection)) throw new Error("the connection has an unknown class")
      const fetched = Effect.callback<string>((resume) =>
        connection.fetchInput(() => resume(Effect.succeed(peer.received().toString())))
      )
      client.write(Buffer.from("last"))
      expect(yield* fetched).toBe("pinglast")
      peer.connection.destroy("closed-by-broker")
      expect([yield* fetched, yield* fetched]).toEqual(["pinglast", "pinglast"])
    })
  )

  const budgetOf = (limitBytes: number, more: Partial<Measurement> = {}) =>
    new Budget({ limitBytes, workingBytes: limitBytes / 2, spareBytes: limitBytes / 2, ...more })

  it.live.each([
    { name: "a large budget", budget: budgetOf(2048 * mebibyte), threads: 1 },
    { name: "a small budget", budget: budgetOf(512 * mebibyte), threads: 0 },
    { name: "little spare memory", budget: budgetOf(2048 * mebibyte, { spareBytes: 64 * mebibyte }), threads: 0 }
  ])("start by themselves for a fleet of WebSockets only if memory allows it: $name", ({ budget, threads }) =>
    run(
      { countMax: 1 },
      function* () {
        const { connect, metric, peers } = yield* start({ kind: "ws", ...at })
        let last = (yield* Effect.replicateEffect(connect, fleetConnectionsMin + 1))[fleetConnectionsMin]
        // Connections stay on the main thread while the thread starts.
        while (threads > 0 && !isInThread(last.peer)) last = yield* connect
        yield* echoes(last.client)
        expect([isInThread(peers[0]), isInThread(last.peer)]).toEqual([false, threads > 0])
        expect(metric("socket_threads")).toBe(threads)
        yield* until("the thread's memory counts", () => budget.clients.threadBytes > 0 === threads > 0)
      },
      { budget }
    )
  )

  it.live("end only their own connections when they fail", () => {
    const lines = new Lines()
    return run(
      { ...forced, countMax: 2 },
      function* () {
        const { connect, metric } = yield* start({ kind: "tls", ...at, tls: serverTls })
        const started: Promise<Array<Worker>> = once(process, "worker")
        const [lost, kept] = [yield* connect, yield* connect]
        yield* Effect.promise(async () => (await started)[0].terminate())
        yield* until("closed", () => lost.client.closed() && lost.peer.closes === 1)
        yield* echoes(kept.client)
        yield* echoes((yield* connect).client)
        expect(["connections", "socket_threads", "socket_thread_failures_total"].map(metric)).toEqual([2, 1, 1])
        expect(lines.with("a socket thread has failed")).toEqual([expect.stringContaining("connections=1")])
      },
      { lines }
    )
  })

  it.live("share the listener's limit on handshakes, and end those that are left at a stop", () =>
    run({ ...forced, countMax: 2 }, function* () {
      const { clients, metric } = yield* Effect.scoped(
        Effect.gen(function* () {
          const { listener, metric } = yield* start({ kind: "tls", ...at, tls: serverTls, handshakesMax: 2 })
          const clients = yield* Effect.replicateEffect(
            Effect.promise(() => tcpClient(listener.port)),
            3
          )
          yield* until("the oldest is refused", () => clients[0].closed())
          expect(clients.map((client) => client.closed())).toEqual([true, false, false])
          return { clients, metric }
        })
      )
      yield* until("all are closed", () => clients.every((client) => client.closed()) && metric("connections") === 0)
      const refused = (reason: string) => metric(`connections_refused_total{reason="${reason}"}`)
      expect(["handshakes-limit", "shutting-down"].map(refused)).toEqual([1, 2])
    })
  )

  it.live.each(["tcp", "tls"] as const)(
    "hold little for a %s client that neither reads nor is read from, and can shed it",
    (kind) => {
      const budget = new Budget({ stage: memoryStage.slowing })
      return run(
        forced,
        function* () {
          const { connect } = yield* start(kind === "tcp" ? { kind, ...at } : { kind, ...at, tls: serverTls }, ({ connection }) =>
            connection.pause(1)
          )
          const [{ client, peer }, other] = [yield* connect, yield* connect]
          const { connection } = peer
          if (!(connection instanceof StreamConnection)) throw new Error("the connection has an unknown class")
          client.pause()
          client.write(source)
          connection.writeShared(source)
          yield* until("the input waits", () => connection.budget.unreadBytes >= 32 * 1024)
          echo(other.peer)
          other.peer.connection.resume(1)
          yield* Effect.replicateEffect(echoes(other.client), 200)
          expect(connection.budget.unreadBytes).toBeLessThanOrEqual(128 * 1024)
          expect(threadCarrier.unsentBytes?.(connection)).toBeLessThanOrEqual(64 * 1024)
          expect([connection.saturated, peer.receivedBytes]).toEqual([true, 0])
          connection.destroy("output-overflow")
          client.resume()
          yield* until("closed", () => peer.closes === 1 && client.closed())
          yield* echoes(other.client)
        },
        { budget }
      )
    }
  )

  it.live("keep one WebSocket message for each packet, however the output is cut", () =>
    run(forced, function* () {
      const sizes = [5, 32_765, 10, 700_000, ...Array.from({ length: 9000 }, () => 7), 32_768]
      const packets = sizes.map((size) => Buffer.alloc(size, size))
      for (const packet of packets) packet.writeUInt32BE(packet.length)
      const packetSizeAt = (written: Buffer, from: number) => (from + 4 <= written.length ? written.readUInt32BE(from) : 0)
      const { listener, peers } = yield* start({ kind: "ws", ...at }, (peer) => Object.assign(peer, { packetSizeAt }))
      const { socket } = yield* Effect.promise(() => webSocketClient(`ws://127.0.0.1:${listener.port}/mqtt`))
      const messages: Array<Buffer> = []
      socket.on("message", (message: Buffer) => {
        messages.push(message)
        if (messages.length < 10) socket.ping()
      })
      yield* until("accepted", () => peers.length === 1)
      peers[0].connection.writeShared(Buffer.concat(packets))
      yield* until("received", () => messages.length >= packets.length)
      expect(messages.map(({ length }) => length)).toEqual(sizes)
      expect(Buffer.concat(messages).equals(Buffer.concat(packets))).toBe(true)
    })
  )
})
