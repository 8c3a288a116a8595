import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:https"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished, vi } from "vitest"
import { sendRequest } from "../src/adminClient/sendRequest.js"

const fixture = (name: string) => fileURLToPath(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url))

it("trusts a pinned certificate under any name, and no other", async () => {
  const keyPair = { cert: readFileSync(fixture("server.pem")), key: readFileSync(fixture("server.key.pem")) }
  const server = createServer(keyPair, (_, response) => response.setHeader("connection", "close").end("served"))
  onTestFinished(() => {
    server.close()
    vi.unstubAllEnvs()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const ask = async (pinned: string) => {
    vi.stubEnv("EFFECTMQ_ADMIN_PINNED_CERT_FILE", fixture(pinned))
    const headers = { host: "mq-1-0.mq-nodes" }
    return text(await sendRequest(url, { method: "GET", headers, body: undefined, signal: AbortSignal.timeout(30_000) }))
  }
  expect(await ask("server.pem")).toBe("served")
  for (const other of ["server2.pem", "authority.pem"]) await expect(ask(other)).rejects.toThrow(/certificate/)
})
