/**
 * A program that embeds a broker: `node host.mjs effectmq|aedes|bare`. It prints its port and the cost of its start, and then waits.
 */
const starts = {
  bare: async () => 0,
  effectmq: async () => {
    const { startBroker } = await import("../../../services/cli/dist/bundle/broker.js")
    return (await startBroker({ listen: { "mqtt.tcp": 0 } })).ports["mqtt.tcp"]
  },
  aedes: async () => {
    const [{ Aedes }, { createServer }] = [await import("aedes"), await import("node:net")]
    const server = createServer({ noDelay: true }, (await Aedes.createBroker()).handle)
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
    return server.address().port
  }
}

const report = (more) => {
  const { system, user } = process.cpuUsage()
  process.send({ processorMs: (system + user) / 1000, residentBytes: process.memoryUsage.rss(), ...more })
}

report({ port: await starts[process.argv[2]]() })
process.on("message", () => report())
