/**
 * Small programs that print what they observe. `node nodePrograms.mjs NAME` runs one in Node, and LikeNode.test.ts runs it in the simulator.
 */
import { AsyncLocalStorage } from "node:async_hooks"
import crypto from "node:crypto"
import { once } from "node:events"
import fs from "node:fs"
import http from "node:http"
import net from "node:net"
import process, { env } from "node:process"
import { text } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { gzipSync } from "node:zlib"

const log = (...values) => console.log(...values)
const listen = (server) => once(server.listen(0, "127.0.0.1"), "listening").then(() => server.address().port)
const fail = (message) => {
  throw new Error(message)
}

export const programs = {
  "standard output": async () => {
    process.stdout.write("a line in ")
    await new Promise((resolve) => process.stdout.write(Buffer.from("two parts\n"), resolve))
    log(fs.writeSync(1, "größe\n"), fs.writeSync(1, Buffer.from("--range\n--"), 2, 6))
    log(await new Promise((resolve) => fs.write(1, "later\n", "utf8", (error, bytes) => resolve([error, bytes]))))
    fs.writevSync(1, [Buffer.from("vec"), Buffer.from("tor\n")])
    console.group("%s has %d", "group", 1)
    console.table([{ a: 1 }])
    console.groupEnd()
    process.stdout.write("no line break")
  },

  "the order of callbacks": async () => {
    await sleep(1)
    setTimeout(() => log("timeout"), 20)
    setImmediate(() => {
      void Promise.resolve().then(() => log("promise"))
      queueMicrotask(() => log("microtask"))
      process.nextTick(() => log("tick"))
    })
    setImmediate((value) => log(value), "second immediate")
    clearTimeout(setTimeout(() => log("cleared"), 1))
    setTimeout(() => log("unreferenced"), 5_000).unref()
  },

  AsyncLocalStorage: async () => {
    const storage = new AsyncLocalStorage()
    const seen = (schedule) => new Promise((resolve) => schedule(() => resolve(storage.getStore())))
    const interval = (task) => {
      const timer = setInterval(() => task(clearInterval(timer)), 2)
    }
    const server = net.createServer((socket) => socket.end("x"))
    const port = await listen(server)
    const data = (task) => net.connect(port, "127.0.0.1").on("data", task)
    const ways = [setTimeout, setImmediate, interval, process.nextTick, queueMicrotask, (task) => sleep(1).then(task), data]
    log(await Promise.all(["a", "b"].map((id) => storage.run(id, async () => (await Promise.all(ways.map(seen))).join("")))))
    log(await seen(setTimeout))
    server.close()
  },

  "handlers of errors": async () => {
    process.once("uncaughtException", (error, origin) => log("caught", error.message, origin))
    process.once("unhandledRejection", (error) => log("rejected", error.message))
    process.on("exit", (code) => log("exit", code))
    setTimeout(() => fail("first"), 1)
    await sleep(20)
    void Promise.reject(new Error("second"))
    await sleep(20)
    process.once("uncaughtException", (error, origin) => log("caught", error.message, origin))
    void Promise.reject(new Error("third"))
    await sleep(20)
    setTimeout(() => fail("fatal"), 1)
    await sleep(5_000)
    log("not reached")
  },

  "the end of the event loop": () => {
    let rounds = 0
    process.exitCode = 3
    process.on("beforeExit", (code) => {
      log("beforeExit", code)
      if (++rounds < 3) setTimeout(() => log("revived"), 1)
    })
    process.on("exit", (code) => {
      log("exit", code)
      setTimeout(() => log("not reached"), 0)
    })
    net.createServer().listen(0, "127.0.0.1").unref()
  },

  "process.exit": async () => {
    process.on("beforeExit", () => log("not reached"))
    process.on("exit", (code) => log("exit", code))
    try {
      process.exit(4)
    } finally {
      log("not reached")
    }
  },

  signals: async () => {
    const timer = setInterval(() => {}, 1_000)
    process.on("exit", () => log("not reached"))
    const received = once(process, "SIGTERM")
    log(process.listenerCount("SIGTERM"), process.kill(process.pid, "SIGTERM"), process.kill(process.pid, 0))
    log(await received, process.listenerCount("SIGTERM"))
    process.kill(process.pid, "SIGTERM")
    await sleep(5_000)
    clearInterval(timer)
  },

  "the environment": async () => {
    process.env.SIMULATED_NUMBER = 7
    await sleep(1)
    log(env.SIMULATED_NUMBER, { ...env }.SIMULATED_NUMBER)
    log([process.env.SIMULATED_NUMBER, "PATH" in process.env, delete process.env.SIMULATED_NUMBER, process.env.SIMULATED_NUMBER])
  },

  "the arguments of random functions": async () => {
    const words = crypto.randomFillSync(new Uint32Array(4), 1, 2)
    log(Array.from(words, Boolean), crypto.randomFillSync(new ArrayBuffer(2)).byteLength)
    log(await new Promise((resolve) => crypto.randomInt(5, 6, (...results) => resolve(results))), crypto.randomInt(1))
  },

  "TCP with a half-closed connection": async () => {
    const server = net.createServer({ allowHalfOpen: true }, (socket) => {
      const chunks = []
      socket.on("data", (chunk) => chunks.push(chunk)).on("end", () => setTimeout(() => socket.end(`got ${chunks.join("")}`), 5))
    })
    const port = await listen(server)
    log((await once(net.createServer().listen(port, "127.0.0.1"), "error"))[0].code)
    log(await text(net.connect(port, "127.0.0.1").end("all")))
    await once(server.close(), "close")
    log(server.listening, (await once(net.connect(port, "127.0.0.1"), "error"))[0].code)
  },

  "HTTP and fetch": async () => {
    const server = http.createServer(async (request, response) => {
      const body = await text(request)
      if (request.url === "/moved") response.writeHead(307, { location: "/echo" }).end()
      else if (request.url === "/zipped") response.setHeader("content-encoding", "gzip").end(gzipSync("z".repeat(300_000)))
      else if (request.url === "/broken") request.socket.destroy()
      else if (request.url === "/cut") response.write("part", () => setTimeout(() => request.socket.destroy(), 20))
      else if (request.url === "/echo") response.writeHead(201).end(`${request.method} ${request.headers["x-id"]} ${body}`)
    })
    const url = `http://127.0.0.1:${await listen(server)}`
    const echoed = await fetch(`${url}/moved`, { method: "POST", headers: { "x-id": "7" }, body: "größe" })
    log(echoed.status, echoed.statusText, echoed.redirected, await echoed.text())
    log(Math.abs(Date.parse(echoed.headers.get("date")) - Date.now()) < 60_000)
    log((await (await fetch(`${url}/zipped`)).text()).length)
    log(await fetch(`${url}/broken`).catch(String))
    log(await (await fetch(`${url}/cut`)).text().catch(String))
    log(await fetch(`${url}/silent`, { signal: AbortSignal.timeout(50) }).catch(({ name }) => name))
    for (const body of ["one", "two"]) {
      const request = http.request(`${url}/echo`, { method: "PUT" }).end(body)
      log(await text((await once(request, "response"))[0]), request.reusedSocket && body === "two")
    }
    server.closeAllConnections()
    await once(server.close(), "close")
    await sleep(20)
    log(await fetch(url).catch(({ cause }) => cause.code))
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) programs[process.argv[2]]()
