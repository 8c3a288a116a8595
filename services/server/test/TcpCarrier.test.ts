import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { once } from "node:events"
import { connect, type Socket } from "node:net"
import { expect, it } from "@effect/vitest"
import * as TcpCarrier from "@effectmq/network/sockets/TcpCarrier"
import * as Effect from "effect/Effect"
import { api, wholeServer } from "./adminHarness.js"

it.live.each(["auto", "socket"])("the listeners of all protocols use the carrier that the log names: %s", (choice) =>
  Effect.gen(function* () {
    const listeners: ReadonlyArray<{ name: string; port: number }> = (yield* api("/status")).body.listeners
    const ports = listeners.flatMap(({ name, port }) => (name.endsWith(".tcp") ? port : []))
    const portsWithSocket = new Set<number | undefined>()
    const accepted = (message: unknown) => portsWithSocket.add((message as { socket: Socket }).socket.localPort)
    subscribe("net.server.socket", accepted)
    yield* Effect.addFinalizer(() => Effect.sync(() => unsubscribe("net.server.socket", accepted)))
    for (const port of ports) yield* Effect.promise(() => once(connect(port, "127.0.0.1").resume().end(), "close"))
    const usesSockets = (yield* TcpCarrier.inUse) === "socket"
    expect(ports.map((port) => portsWithSocket.has(port))).toEqual([usesSockets, usesSockets, usesSockets])
  }).pipe(Effect.provide(wholeServer(undefined, [`node.tcpCarrier=${choice}`])))
)
