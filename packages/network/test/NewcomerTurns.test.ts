/** A fleet that logs in at once leaves the others their turn. */
import { expect, it } from "@effect/vitest"
import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import { listen } from "@effectmq/network/listeners/Listener"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { tcpClient, webSocketClient } from "./support/Clients.js"
import { makePeers } from "./support/Peer.js"
import { until } from "./support/until.js"

const kinds = ["tcp", "ws"] as const

it.live.each(kinds)("%s: serves a connected client before most of a fleet, and loses no byte", (kind) =>
  Effect.gen(function* () {
    const heard: Array<string> = []
    const { acceptor, peers } = makePeers((peer) => {
      peer.onChunk = (chunk) => heard.push(String(chunk))
    })
    const { port } = yield* listen({ kind, host: "127.0.0.1", port: 0 }, acceptor)
    const connect = Effect.promise(() => (kind === "tcp" ? tcpClient(port) : webSocketClient(`ws://127.0.0.1:${port}/mqtt`)))
    const connected = yield* connect
    const names = Array.from({ length: 300 }, (_, index) => `device ${index}`)
    const fleet = yield* Effect.forEach(names, () => connect)
    yield* until("all are accepted", () => peers.length === names.length + 1)
    peers[0].connection.established()
    for (const [index, client] of fleet.entries()) {
      client.write(Buffer.from(names[index]))
      client.end()
    }
    connected.write(Buffer.from("connected"))
    connected.end()
    yield* until("all have ended", () => peers.every(({ closes }) => closes > 0))
    expect(heard.indexOf("connected")).toBeLessThan(names.length / 2)
    expect(heard.sort()).toEqual(["connected", ...names].sort())
  }).pipe(Effect.provide(Layer.provideMerge(ConnectionLimits.layer(), layerMemory)))
)
