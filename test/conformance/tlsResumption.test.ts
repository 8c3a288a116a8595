/**
 * The processes of a node agree on their TLS ticket keys over the links that also connect nodes.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect } from "node:tls"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

const fixture = (name: string) => fileURLToPath(new URL(`../../packages/network/test/fixtures/${name}`, import.meta.url))

/** undefined while nothing listens there. A resumed session gets no new ticket. */
const visit = async (port: number, offered?: Buffer) => {
  const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ...(offered && { session: offered }) })
  try {
    const [session] = (await once(socket.resume(), offered === undefined ? "session" : "secureConnect")) as [Buffer | undefined]
    return { session, isResumed: socket.isSessionReused() }
  } catch {
    return undefined
  } finally {
    socket.destroy()
  }
}

it("a TLS session of one process resumes on another", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "effectmq-tickets-"))
  // Only Kafka gives each process a port of its own.
  const [low, middle, high] = [await freePort(), await freePort(), await freePort()].sort((left, right) => left - right)
  // The nearer two, because the step between them is limited.
  const [first, second] = middle - low < high - middle ? [low, middle] : [middle, high]
  const settings = {
    "cluster.rpc.port": await freePort(),
    "kafka.tcp.enabled": false,
    "kafka.tls.port": first,
    "kafka.processPortStep": second - first,
    "kafka.tls.certFile": fixture("server.pem"),
    "kafka.tls.keyFile": fixture("server.key.pem")
  }
  const broker = await BrokerProcess.prepare({ dataDir, settings, startArguments: ["--processes", "2"] })
  onTestFinished(async () => {
    await broker.remove()
    rmSync(dataDir, { recursive: true, force: true })
  })
  await broker.start()
  const resumes = async (from: number, to: number) => (await visit(to, (await visit(from))?.session))?.isResumed === true
  await until(() => resumes(first, second), "the second process resumes a session", 30_000)
  expect(await resumes(second, first)).toBe(true)
})
