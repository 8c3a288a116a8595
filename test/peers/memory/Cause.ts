/**
 * A way in which clients make a broker hold memory, and what the causes of several protocols share.
 */
import type { Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { expect } from "vitest"
import { numberOf, type World } from "./World.js"

/** Puts the broker under pressure. The returned function removes the cause, and checks that the broker has kept what it promised to keep. */
export type Cause = (world: World) => Promise<() => Promise<unknown>>

export const range = (count: number) => Array.from({ length: count }, (_, at) => at)

export const int32 = (...values: ReadonlyArray<number>) => Buffer.from(Int32Array.from(values).buffer).swap32()

/** Collects the numbers of received messages, and waits until all acknowledged ones are among them. */
export const receipts = (world: World, acknowledged: ReadonlyArray<number>) => {
  const missing = new Set(acknowledged)
  const what = () => `all ${acknowledged.length} acknowledged messages arrive, but ${missing.size} are missing`
  return { add: (body: Buffer) => void missing.delete(numberOf(body)), all: () => world.until(() => missing.size === 0, what) }
}

export const written = (socket: Socket, bytes: Buffer) => new Promise((resolve) => socket.write(bytes, resolve))

export const destroying = (sockets: ReadonlyArray<{ destroy(): unknown }>) => async () => {
  for (const socket of sockets) socket.destroy()
}

export const leaving = (world: World, sockets: ReadonlyArray<Socket>) => async () => {
  await destroying(sockets)()
  await Promise.all([world.isServed(), world.hasDroppedInput()])
}

/** Opens connections that each send `opening`, and waits for the broker's answers. */
export const connectedFleet = async (world: World, connect: () => Socket, opening: Buffer, count: number) => {
  const sockets: Array<Socket> = []
  await world.repeat(50, count, async () => {
    const socket = connect().resume()
    sockets.push(socket)
    socket.write(opening)
    await new Promise((resolve, reject) => socket.once("data", resolve).once("close", reject))
    return 0
  })
  return sockets
}

/** A thousand sockets begin to send in each second, which fills their buffers of 128 KiB as a network of 1 Gbit/s would. */
export const writeAtLineRate = async (sockets: ReadonlyArray<Socket>, bytes: Buffer) => {
  for (const [at, socket] of sockets.entries()) {
    socket.write(bytes)
    if (at % 10 === 9) await sleep(10)
  }
}

/** The clients are already connected when they begin to send, so refusing new connections does not help. Each repeats `request` for 400 KB. */
export const simultaneousSenders = async (
  world: World,
  connect: () => Socket,
  opening: Buffer,
  request: Buffer,
  count = 2000
) => {
  const sockets = await connectedFleet(world, connect, opening, count)
  await writeAtLineRate(sockets, Buffer.concat(new Array(Math.ceil(400_000 / request.length)).fill(request)))
  await world.hasReadInput()
  return leaving(world, sockets)
}

/** Opens connections that each send `bytesOf` and then fall silent, until they have sent as much as the limit or number 4,000. */
export const silentConnections = async (world: World, port: number, bytesOf: (at: number) => Buffer) => {
  const sockets: Array<Socket> = []
  await world.repeat(50, 4000, async (at) => {
    const [socket, bytes] = [world.socket(port).resume(), bytesOf(at)]
    sockets.push(socket)
    await written(socket, bytes)
    return bytes.length
  })
  await world.hasReadInput()
  return async () => {
    await leaving(world, sockets)()
    // Under pressure, the broker may close all connections of one protocol. Without pressure, only invalid input is closed.
    const socket = world.socket(port).resume()
    await written(socket, bytesOf(0))
    await world.hasReadInput()
    expect(socket.destroyed, "the broker accepts what the connections send").toBe(false)
  }
}

/** Opens 60 connections to each port, which send the requests and read no response. */
export const unreadResponses = async (world: World, ports: ReadonlyArray<number>, requests: Buffer) => {
  const sockets = ports.flatMap((port) => range(60).map(() => world.socket(port)))
  await Promise.all(sockets.map((socket) => written(socket, requests)))
  await world.until(() => sockets.some((socket) => socket.readableLength > 1000), "a request is answered")
  await world.isServed()
  return destroying(sockets)
}

export const together =
  (...causes: ReadonlyArray<Cause>): Cause =>
  async (world) => {
    const ends = await Promise.all(causes.map((cause) => cause(world)))
    return () => Promise.all(ends.map((end) => end()))
  }
