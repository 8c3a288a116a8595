/**
 * `pub` and `sub` in scripts: nothing is cut, changed or acknowledged unseen, and `sub` never stays behind deaf.
 */
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { PassThrough } from "node:stream"
import { type RunningTestBroker, startTestBroker } from "@effectmq/server/TestBroker"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { receive } from "../src/mqttClient/Receive.js"
import { launch, outcomeOf, run } from "./cliProcess.js"

let broker: RunningTestBroker
beforeAll(async () => {
  broker = await startTestBroker()
})
afterAll(() => broker.stop())

describe("pub", () => {
  it("passes the bytes of each line on unchanged", async () => {
    const child = launch(["pub", "-b", broker.url, "-t", "lines", "-q", "1", "-l"])
    const long = "x".repeat(200_000)
    child.stdin?.end(Buffer.from(`21 °C\r\n\n${long}\nlast`, "latin1"))
    expect((await outcomeOf(child)).code).toBe(0)
    expect(broker.published("lines").map(({ payload }) => payload.toString("latin1"))).toEqual(["21 °C", "", long, "last"])
  })
})

describe("sub", () => {
  it.each([1, 2] as const)("leaves what is beyond its count in the session, at QoS %i", async (qos) => {
    const name = `jobs${qos}`
    const client = await connectAsync(broker.url, { clientId: name, clean: false })
    await client.subscribeAsync(name, { qos })
    await client.endAsync()
    const publisher = await connectAsync(broker.url)
    for (const job of ["a", "b", "c"]) await publisher.publishAsync(name, job, { qos })
    await publisher.endAsync()
    const words = ["sub", "-b", broker.url, "-t", name, "-q", `${qos}`, "-i", name, "--session-expiry", "600", "-W", "5", "-C"]
    expect(await run([...words, "1"])).toMatchObject({ code: 0, stdout: "a\n" })
    expect(await run([...words, "2"])).toMatchObject({ code: 0, stdout: "b\nc\n" })
  })

  it("prints everything before it exits, although the pipe is full", async () => {
    const publisher = await connectAsync(broker.url)
    await publisher.publishAsync("large", "x".repeat(900_000), { qos: 1, retain: true })
    await publisher.endAsync()
    const output = launch(["sub", "-b", broker.url, "-t", "large", "-C", "1"]).stdout
    let bytes = 0
    // A slow reader.
    for await (const chunk of output ?? []) {
      bytes += chunk.length
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    expect(bytes).toBe(900_001)
  })

  it.each([0, 1, 2] as const)("takes no message while its output is full, at QoS %i", async (qos) => {
    const output = new PassThrough({ highWaterMark: 1 })
    const client = await connectAsync(broker.url)
    const taken: Array<string> = []
    const stop = receive(client, output, ({ payload }) => {
      taken.push(String(payload))
      output.write(payload)
      return true
    })
    let arrived = 0
    client.on("packetreceive", ({ cmd }) => cmd === "publish" && arrived++)
    await client.subscribeAsync("stalled", { qos })
    const publisher = await connectAsync(broker.url)
    for (const text of ["a", "b", "c", "d"]) await publisher.publishAsync("stalled", text, { qos })
    await publisher.endAsync()
    await expect.poll(() => arrived).toBeGreaterThan(1)
    expect(taken).toEqual(["a"])
    output.read()
    await expect.poll(() => taken).toEqual(["a", "b"])
    stop()
    await client.endAsync()
    expect(taken).toEqual(["a", "b"])
  })

  it("tries again while the broker is unavailable, and fails if its subscription is then refused", async () => {
    const answers = [
      { connack: 0, suback: 0 },
      { connack: 3, suback: 0 },
      { connack: 0, suback: 0x80 }
    ]
    const server = createServer((socket) => {
      const { connack = 5, suback = 0 } = answers.shift() ?? {}
      socket.on("error", () => {})
      socket.on("data", (packet: Buffer) => {
        if (packet[0] === 0x10) socket.write(Buffer.of(0x20, 2, 0, connack))
        if (packet[0] === 0x82) socket.end(Buffer.of(0x90, 3, ...packet.subarray(2, 4), suback))
      })
    }).listen(0, "127.0.0.1")
    onTestFinished(() => void server.close())
    await once(server, "listening")
    const outcome = await run(["sub", "-p", String((server.address() as AddressInfo).port), "-V", "311", "-t", "a"])
    expect(outcome).toMatchObject({ code: 1, stderr: expect.stringMatching(/reconnected\n.*refused a subscription/) })
  })
})
