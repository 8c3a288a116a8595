/**
 * Programs whose processor time counts in place of the broker's: `node program.ts NAME PORT`. Each prints a line when it is ready.
 * It then does one step for each empty line of its input, and prints the number of operations. The lines `start` and `stop PREFIX` are for its profiler.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import { createInterface } from "node:readline"
import type { Step } from "./Case.ts"
import { request } from "./clients/http.ts"
import { repeated } from "./flows.ts"
import { ownProfiler } from "./Profiler.ts"

const [name, port, bytes] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])]
const payload = "x".repeat(bytes)

/** Users import the bundle, which has no types of its own. */
const bundle = new URL("../../../services/cli/dist/bundle/broker.js", import.meta.url)
const embedded = (): Promise<typeof import("@effectmq/server/Broker")> => import(bundle.href)

const listening = async (options: Parameters<Awaited<ReturnType<typeof embedded>>["startBroker"]>[0] = {}) => {
  await (await embedded()).startBroker({ listen: { "mqtt.tcp": port }, ...options })
}

const programs = {
  "http-server": async () => {
    const server = createServer((incoming, answer) => {
      const chunks: Array<Buffer> = []
      incoming.on("data", (chunk) => chunks.push(chunk))
      incoming.on("end", () => answer.end(JSON.stringify(Object.keys(JSON.parse(String(Buffer.concat(chunks)))))))
    })
    await once(server.listen(port, "127.0.0.1"), "listening")
  },
  "http-client": async () => repeated(50, () => request(port, "POST", "/", payload).then(() => 1)),
  embedded: () => listening(),
  "embedded-intercept": () => listening({ intercept: () => {} }),
  "embedded-intercept-async": () => listening({ intercept: async () => {} }),
  "embedded-publish": async () => {
    const broker = await (await embedded()).startBroker({ listen: {} })
    const messages = (await broker.subscribe("plant/#"))[Symbol.asyncIterator]()
    return repeated(1000, async () => {
      await broker.publish("plant/oven", payload)
      await messages.next()
      return 1
    })
  }
} satisfies Record<string, () => Promise<Step | void>>

export type ProgramName = keyof typeof programs

const step = await new Map(Object.entries(programs)).get(name)?.()
console.log(0)
for await (const line of createInterface(process.stdin)) {
  if (line === "start") await ownProfiler.start()
  else if (line.startsWith("stop ")) await ownProfiler.stop(line.slice("stop ".length))
  console.log(step && line === "" ? await step() : 0)
}
