/**
 * What a process of an application may do with Node's own functions. This file imports them before any simulation, as libraries do.
 */
import { exec } from "node:child_process"
import { pbkdf2, pbkdf2Sync, randomBytes, randomFillSync, randomInt, randomUUID, randomUUIDv7 } from "node:crypto"
import { lookup } from "node:dns/promises"
import { EventEmitter } from "node:events"
import fs from "node:fs"
import http from "node:http"
import net from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import timers from "node:timers"
import { setTimeout as sleep } from "node:timers/promises"
import tls from "node:tls"
import { promisify } from "node:util"
import zlib from "node:zlib"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import * as Effect from "effect/Effect"
import { describe, expect, it, onTestFinished } from "vitest"
import type { Main } from "../src/Application.js"
import { checkNodeInternals } from "../src/application/sandbox/checkNodeInternals.js"
import type { VirtualWorld } from "../src/world/VirtualWorld.js"
import { simulateJob as simulate } from "./simulateJob.js"

const [gzip, gunzip] = [promisify(zlib.gzip), promisify(zlib.gunzip)]

describe("time", () => {
  it("is simulated for Node's own timers", async () => {
    const { lines } = await simulate(async () => {
      timers.setImmediate((text) => console.log(text), "immediate")
      timers.clearImmediate(timers.setImmediate(() => console.log("cleared")))
      clearTimeout(timers.setTimeout(() => console.log("cleared"), 10))
      const refreshed = [timers.setTimeout, setTimeout].map((set) => set(() => console.log("refreshed"), 3000))
      const interval = timers.setInterval(() => console.log("interval"), 900)
      AbortSignal.timeout(1500).addEventListener("abort", () => console.log("aborted"))
      await sleep(2000)
      timers.clearInterval(interval)
      for (const timer of refreshed) timer.refresh()
    })
    expect(lines).toEqual([
      "0.0000 job: immediate",
      "0.9000 job: interval",
      "1.5000 job: aborted",
      "1.8000 job: interval",
      "5.0000 job: refreshed",
      "5.0000 job: refreshed"
    ])
  })

  it("is simulated for the timeout of a socket that is set again", async () => {
    const { lines } = await simulate(async (world: VirtualWorld) => {
      const socket = new net.Socket().on("timeout", () => console.log("idle"))
      socket.setTimeout(2).setTimeout(0).setTimeout(5)
      // A real timer of 5 ms would fire meanwhile.
      await world.outside(() => sleep(10))
      await sleep(100)
    })
    expect(lines).toEqual(["0.0050 job: idle"])
  })

  it("is simulated for dates and high-resolution time, and is real again afterwards", async () => {
    const { Date: before } = globalThis
    const { lines } = await simulate(async () => {
      const start = process.hrtime()
      await promisify(setTimeout)(1500)
      console.log(new Date().toISOString(), new Date(0) instanceof before, process.hrtime(start), process.uptime())
    })
    expect(lines).toEqual(["1.5000 job: 2023-11-14T22:13:21.500Z true [ 1, 500000000 ] 1.5"])
    expect(Date).toBe(before)
    expect(new Date().getFullYear()).toBeGreaterThan(2023)
  })

  it("is simulated for Temporal.Now, and is real again afterwards", async () => {
    const { Now } = Temporal
    const { lines } = await simulate(async () => {
      await sleep(1500)
      const zone = "Asia/Tokyo"
      console.log(`${Now.instant()} ${Now.zonedDateTimeISO(zone)} ${Now.zonedDateTimeISO().timeZoneId === Now.timeZoneId()}`)
      console.log(`${Now.plainDateTimeISO(zone)} ${Now.plainDateISO(zone)} ${Now.plainTimeISO(zone)}`)
    })
    expect(lines).toEqual([
      "1.5000 job: 2023-11-14T22:13:21.5Z 2023-11-15T07:13:21.5+09:00[Asia/Tokyo] true",
      "1.5000 job: 2023-11-15T07:13:21.5 2023-11-15 07:13:21.5"
    ])
    expect(Now.plainDateISO().year).toBeGreaterThan(2023)
  })

  it("is simulated in a UUID of version 7, whose other bits follow the seed", async () => {
    const main = () => console.log(randomUUIDv7())
    const { lines } = await simulate(main)
    expect(lines).toEqual([expect.stringMatching(/ 018bcfe5-6800-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)])
    expect((await simulate(main)).lines).toEqual(lines)
  })

  it("stands still for compression, synchronous hashes and load", async () => {
    const { lines, violations } = await simulate(async (world: VirtualWorld) => {
      const text = "0123456789".repeat(100_000)
      console.log(String(await gunzip(await gzip(text))) === text, pbkdf2Sync("a", "b", 1, 4, "sha256").length)
      await gunzip("not gzip").catch(({ code }) => console.log(code))
      console.log((await world.outside(() => fs.promises.stat("."))).isDirectory())
    })
    expect([violations, lines]).toEqual([[], ["0.0000 job: true 4", "0.0000 job: Z_DATA_ERROR", "0.0000 job: true"]])
  })
})

describe("a process", () => {
  const boom = () => {
    throw new Error("boom")
  }
  const thenWait = (act: () => unknown) => async () => {
    act()
    await sleep(5000)
  }

  it.each<readonly [string, Main, string]>([
    ["a rejection of its main function", async () => boom(), "of Error: boom"],
    ["a failure of its Effect", Effect.fail("boom"), "of boom"],
    ["an exception in a timer", thenWait(() => setTimeout(boom)), "of Error: boom"],
    ["an exception in nextTick", thenWait(() => process.nextTick(boom)), "of Error: boom"],
    ["an unhandled rejection", thenWait(() => void Promise.resolve().then(boom)), "of Error: boom"],
    ["an error event", thenWait(() => setImmediate(() => new EventEmitter().emit("error", new Error("boom")))), "of Error: boom"],
    ["process.exit", thenWait(() => process.exit(3)), "it called process.exit(3)"],
    ["waiting for nothing", () => new Promise(() => setInterval(() => {}, 10).unref()), "it had no connection and no timer left"]
  ])("is restarted after %s", async (_, main, reason) => {
    const listeners = () => [process.listeners("uncaughtException"), process.listeners("unhandledRejection")]
    const before = listeners()
    const { isDone, lines, violations } = await simulate(main)
    expect([isDone, violations]).toEqual([false, []])
    expect(lines.map((line) => line.replace(/^\S+ /, ""))).toEqual(Array(10).fill(`job: exits because ${reason}`))
    expect(listeners()).toEqual(before)
  })

  it("may crash any number of times without stopping the simulation", async () => {
    const crash = thenWait(() => process.nextTick(boom))
    expect((await simulate(crash, 300)).lines).toHaveLength(300)
  })

  it("does not adopt the work of the real event loop, in whichever turn it crashes", async () => {
    const { setImmediate: setRealImmediate } = timers
    let beats = 0
    let isStopped = false
    const beat = () => {
      beats++
      if (!isStopped) setRealImmediate(beat)
    }
    beat()
    // Each start takes a random number of turns, so that the crashes fall on all turns of the world's round.
    const crash = async () => {
      for (let turns = randomInt(4); turns > 0; turns--) await promisify(setImmediate)()
      process.nextTick(boom)
      await sleep(5000)
    }
    await simulate(crash, 500).finally(() => {
      isStopped = true
    })
    const beatsBefore = beats
    await promisify(setImmediate)()
    expect(beats).toBe(beatsBefore + 1)
  })

  it("fails the run by a failed assertion", async () => {
    const { violations } = await simulate(() => expect(1).toBe(2))
    expect(violations[0]).toMatch(/^an assertion failed in job: expected 1 to be 2/)
  })

  it("may be an Effect, whose log goes to the trace", async () => {
    const { isDone, lines } = await simulate(Effect.delay(Effect.logInfo("hello"), "2 seconds"))
    expect([isDone, lines]).toEqual([true, ["2.0000 job: INFO hello"]])
  })
})

it("the broker's HTTP client uses the simulated network and clock", async () => {
  const { lines, violations } = await simulate(async () => {
    const server = http.createServer(({ url }, response) => url === "/quick" && response.end("answered")).listen(3000)
    const send = (path: string) =>
      OutgoingHttp.shared.send({ url: `http://localhost:3000${path}`, answerBytesMax: 100, timeoutMs: 5000, isRepeatable: false })
    console.log(String((await send("/quick")).body))
    await send("/silent").catch(({ message }) => console.log(message))
    server.close()
  })
  expect(violations).toEqual([])
  expect(lines).toContainEqual(expect.stringMatching(/^0\.\d+ job: answered$/))
  expect(lines).toContainEqual(expect.stringMatching(/^5\.\d+ job: no answer within 5 s$/))
})

describe("real I/O is an error", () => {
  const path = join(tmpdir(), `effectmq-sandbox-${process.pid}`)

  it.each<readonly [string, Main, string]>([
    ["a read that would create its file", () => fs.promises.readFile(path, { flag: "w+" }), `readFile(${path})`],
    ["opening a file for writing", () => fs.open(path, "w", () => {}), `open(${path})`],
    ["a stream to a file", () => fs.createWriteStream(path), `createWriteStream(${path})`],
    ["writing a file", () => fs.writeFileSync(path, ""), `used the file system with writeFileSync(${path})`],
    ["a connection to a Unix socket", () => net.connect(path), `connected to localhost:${path}`],
    ["TLS", () => tls.connect(8883, "localhost"), "TLS and WebSocket are not simulated"],
    ["fetch with TLS", () => fetch("https://localhost:8883/"), "TLS and WebSocket are not simulated"],
    ["a server on a Unix socket", () => net.createServer().listen(path), "which is not a TCP port"],
    ["DNS", () => lookup("localhost"), "looked a name up"],
    ["a child process", () => exec("true"), "started a process"],
    ["Web Crypto", () => crypto.subtle.digest("SHA-256", Buffer.alloc(1)), "Use its synchronous form"],
    ["the thread pool", () => pbkdf2("a", "b", 1, 4, "sha256", () => {}), "Use its synchronous form"]
  ])("%s", async (_, main, text) => {
    const { violations } = await simulate(main)
    expect(violations[0]).toContain("real I/O in a simulation: job ")
    expect(violations[0]).toContain(text)
    expect(fs.existsSync(path)).toBe(false)
  })

  it("a connection by code that has left its process", async () => {
    const { violations } = await simulate((world: VirtualWorld) => {
      world.root.post(() => expect(() => net.connect(5672, "localhost")).toThrow("real I/O"))
    })
    expect(violations).toEqual([expect.stringContaining("code outside the processes connected to localhost:5672")])
  })
})

it("a Node whose internals have changed is refused by name", async () => {
  const original: unknown = Reflect.get(net.Socket.prototype, "_unrefTimer")
  const restore = () => void Reflect.set(net.Socket.prototype, "_unrefTimer", original)
  onTestFinished(restore)
  Reflect.set(net.Socket.prototype, "_unrefTimer", undefined)
  const problem = checkNodeInternals()
  restore()
  expect(problem).toContain(`Node ${process.versions.node}, because the internals of its sockets have changed`)
})

it("the refill of a library's pool does not shift the values of the other random functions", async () => {
  const draw = async (poolBytes: number) => {
    let values: ReadonlyArray<unknown> = []
    await simulate(async () => {
      randomFillSync(Buffer.alloc(poolBytes))
      crypto.getRandomValues(Buffer.alloc(poolBytes))
      values = [Math.random(), randomUUID(), crypto.randomUUID(), randomInt(1e9), randomBytes(8).toString("hex")]
    })
    return values
  }
  const first = await draw(0)
  expect(new Set(first).size).toBe(5)
  expect(await draw(256)).toEqual(first)
})
