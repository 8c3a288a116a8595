/**
 * `npm run bench -- logins [--cases a,b] [--runs n]`: 10,000 MQTT clients log in to a broker that has just started, each with a secret
 * of its own, beside as many anonymous ones.
 */
import { writeFileSync } from "node:fs"
import { createConnection } from "node:net"
import { join } from "node:path"
import { exportJWK, generateKeyPair, SignJWT } from "jose"
import { generate } from "mqtt-packet"
import { remove, startEffectmq, temporaryFolder } from "./peers.mjs"
import { cpuMicroseconds } from "./processes.mjs"
import { median } from "./report.mjs"

const clients = 10_000
const atOnce = 200
const ratioMax = 3
const names = Array.from({ length: clients }, (_, at) => `device-${at}`)
const usual = { "kafka.tcp.enabled": false, "amqp.tcp.enabled": false, "limits.connectionsPerSecond": 0 }

const byJwt = (alg) => async (folder) => {
  const { privateKey, publicKey } = await generateKeyPair(alg)
  const file = join(folder, "keys.json")
  writeFileSync(file, JSON.stringify({ keys: [await exportJWK(publicKey)] }))
  const sign = (sub) =>
    new SignJWT({ sub, iss: "bench", aud: "effectmq", groups: ["fleet"] })
      .setProtectedHeader({ alg })
      .setExpirationTime("1h")
      .sign(privateKey)
  return {
    settings: { "auth.token.issuer": "bench", "auth.token.audience": "effectmq", "auth.token.jwksFile": file },
    secrets: await Promise.all(names.map(sign))
  }
}

const cases = {
  anonymous: { title: "anonymous", prepare: async () => ({}) },
  device: {
    title: "device secret",
    prepare: async (folder) => {
      const broker = await startEffectmq({ dataDir: join(folder, "data"), settings: usual })
      const answer = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/devices`, {
        method: "POST",
        body: JSON.stringify({ names })
      })
      const { devices } = await answer.json()
      await broker.stop()
      return { secrets: devices.map(({ secret }) => secret) }
    }
  },
  rs256: { title: "JWT, RS256", prepare: byJwt("RS256") },
  es256: { title: "JWT, ES256", prepare: byJwt("ES256") }
}

const logIn = (port, packet) =>
  new Promise((resolve, reject) => {
    const socket = createConnection({ port, host: "127.0.0.1" }).on("error", reject)
    socket.once("data", (connack) => (connack[3] === 0 ? resolve(socket) : reject(new Error(`refused with ${connack[3]}`))))
    socket.write(packet)
  })

const measure = async (folder, { secrets, settings }) => {
  const packets = names.map((clientId, at) =>
    generate({ cmd: "connect", clientId, ...(secrets && { username: clientId, password: secrets[at] }) })
  )
  const broker = await startEffectmq({ dataDir: join(folder, "data"), settings: { ...usual, ...settings } })
  const sockets = []
  try {
    const [fromMs, fromCpu] = [performance.now(), cpuMicroseconds(broker.pid)]
    const lane = async () => {
      while (packets.length > 0) sockets.push(await logIn(broker.port, packets.pop()))
    }
    await Promise.all(Array.from({ length: atOnce }, lane))
    return { seconds: (performance.now() - fromMs) / 1000, cpuSeconds: (cpuMicroseconds(broker.pid) - fromCpu) / 1e6 }
  } finally {
    // A reset leaves no port waiting.
    for (const socket of sockets) socket.resetAndDestroy()
    await broker.stop("SIGKILL")
  }
}

export const benchLogins = async ({ chosen = Object.keys(cases), runs, say }) => {
  if (chosen.some((name) => !Object.hasOwn(cases, name))) {
    say(`the cases are ${Object.keys(cases).join(", ")}`)
    return 2
  }
  const all = [...new Set(["anonymous", ...chosen])].map((name) => ({ ...cases[name], folder: temporaryFolder(), results: [] }))
  const runCount = Math.min(runs, 3)
  try {
    for (const one of all) one.prepared = await one.prepare(one.folder)
    for (let run = 0; run < runCount; run++) for (const one of all) one.results.push(await measure(one.folder, one.prepared))
  } finally {
    for (const { folder } of all) remove(folder)
  }
  const figures = all.map(({ results }) => ["seconds", "cpuSeconds"].map((name) => median(results.map((result) => result[name]))))
  const rows = figures.map(([seconds, cpuSeconds], at) => {
    const ratios = [seconds / figures[0][0], cpuSeconds / figures[0][1]]
    const met = at === 0 ? "" : ratios[0] < ratioMax ? "yes" : "no"
    return `| ${[all[at].title, ...[seconds, ratios[0], cpuSeconds, ratios[1]].map((value) => value.toFixed(2)), met].join(" | ")} |`
  })
  const lines = [
    "| login | seconds | times anonymous | processor seconds | times anonymous | met |",
    "| --- ".repeat(6).concat("|"),
    ...rows
  ]
  say(lines.join("\n"))
  return 0
}
