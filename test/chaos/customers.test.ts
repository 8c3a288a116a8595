/**
 * Follows docs/how-to/customers.md on three nodes. Each block of commands goes to the next node, as it would through a load balancer.
 */
import { execFile } from "node:child_process"
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it, onTestFinished } from "vitest"
import { makeAuthorities } from "../../packages/network/test/support/Authority.js"
import { logInBy } from "../conformance/GuardedClients.js"
import { freePort } from "../support/BrokerProcess.js"
import { Runbook } from "../support/Runbook.js"
import { until } from "../support/Until.js"

const bin = fileURLToPath(new URL("../../services/cli/bin/effectmq.js", import.meta.url))
const page = readFileSync(new URL("../../docs/how-to/customers.md", import.meta.url), "utf8")
const blocksOf = (language: string) =>
  Array.from(page.matchAll(/^```(\w+)\n([\s\S]*?)^```/gm)).flatMap(([, kind, text = ""]) => (kind === language ? [text] : []))

const filesWith = (folder: string, text: string): Array<string> =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name, parentPath }) => join(parentPath, name))
    .filter((path) => readFileSync(path).includes(text))

it("a customer joins, uses every node, and leaves nothing in a backup", { timeout: 300_000 }, async () => {
  const book = new Runbook()
  const { authority, issue, remove } = makeAuthorities()
  onTestFinished(remove)
  const [operator, customer] = [authority("Operator"), authority("Acme")]
  const [server, device] = [issue("/CN=localhost", operator), issue("/CN=charger-1", customer)]
  const [plan = "", fleet = "", settings = ""] = blocksOf("yaml")
  const files = {
    "acme.yaml": plan,
    "fleet.yaml": fleet,
    "broker-ca.pem": operator.cert,
    "clients-ca.pem": operator.cert,
    "acme-ca.pem": customer.cert,
    "charger-1.pem": device.cert,
    "charger-1.key": device.key
  }
  for (const [name, content] of Object.entries(files)) writeFileSync(join(book.folder, name), content)

  const given = settings.replace("clients-ca.pem", join(book.folder, "clients-ca.pem")).trim().split("\n")
  const nodeIds = [1, 2, 3]
  await book.prepare(nodeIds, nodeIds, {
    ...Object.fromEntries(given.map((line) => line.split(": ")).map(([key, value]) => [key, value === "true" || value])),
    "mqtt.tls.certFile": server.certFile,
    "mqtt.tls.keyFile": server.keyFile,
    "mqtt.wss.enabled": false,
    "cluster.groupsPerNode": 1,
    "node.warmUp": false
  })
  const tlsPorts = [await freePort(), await freePort(), await freePort()] as const
  for (const nodeId of nodeIds) book.configure(nodeId, { "mqtt.tls.port": tlsPorts[nodeId - 1] })
  const nodes = nodeIds.map((nodeId) => book.launch(nodeId))
  await book.serving(nodeIds, ["online"])

  let turn = 0
  const nextUrl = () => `http://${book.address(1 + (turn++ % 3), "admin.http")}`
  const follow = async (block = "") => {
    const script = `effectmq() { "${process.execPath}" "${bin}" "$@"; }\n${block.replace(":8883", `:${tlsPorts[1]}`)}`
    const options = { cwd: book.folder, env: { ...process.env, EFFECTMQ_ADMIN_URL: nextUrl() } }
    return (await promisify(execFile)("bash", ["-ec", script], options)).stdout
  }
  const ask = (token: string, method: string, path: string, body?: object) =>
    fetch(`${nextUrl()}/api/v1/${path}`, {
      method,
      headers: token === "" ? {} : { authorization: `Bearer ${token}` },
      body: body === undefined ? null : JSON.stringify(body)
    })
  const statusesOf = (token: string, path = "topics?tenant=acme") =>
    Promise.all(nodeIds.map(async () => (await ask(token, "GET", path)).status))
  const signIn = async (): Promise<string> =>
    JSON.parse(await (await ask("", "POST", "sign-in", { user: "acme:alice", password: "sesame" })).text()).token
  const connects = () =>
    logInBy
      .mqtt(tlsPorts[1], { certificate: device }, () => Promise.reject())
      .then(
        (client) => client.close().then(() => true),
        () => false
      )

  const [create, createKey, applyFleet, setAuthority, publish, readUsage, removal, backup, ...untested] = blocksOf("sh")
  expect(untested).toEqual([])
  await follow(create)
  await follow(createKey)
  expect(await follow(applyFleet)).toContain("acme: create topic sessions")
  expect(await follow(applyFleet)).not.toContain("acme: ")
  const key = readFileSync(join(book.folder, "acme.token"), "utf8").trim()
  expect([await statusesOf(key), await statusesOf(key, "topics")]).toEqual([
    [200, 200, 200],
    [403, 403, 403]
  ])

  const [signedOut, signedIn] = [await signIn(), await signIn()]
  expect(await statusesOf(signedOut)).toEqual([200, 200, 200])
  expect((await ask(signedOut, "DELETE", "sign-in")).status).toBe(204)
  expect([await statusesOf(signedOut), await statusesOf(signedIn)]).toEqual([
    [401, 401, 401],
    [200, 200, 200]
  ])

  await follow(setAuthority)
  for (const { child } of nodes) child.kill("SIGHUP")
  await until(connects, "the node trusts the customer's authority", 60_000)
  await follow(publish)
  expect(filesWith(book.dataDir(1), "card-4711")).not.toEqual([])
  expect(await follow(readUsage)).toContain("500")
  await ask("", "PUT", "topics/kept", {})
  await ask("", "POST", "records/kept", { payload: "record-of-another" })

  expect(await follow(removal)).toContain("users: 2, topics: 1, queues: 1")
  await follow(backup)
  const folder = join(book.folder, "after-acme")
  expect(filesWith(folder, "card-4711")).toEqual([])
  expect(filesWith(folder, "record-of-another")).not.toEqual([])
  expect([await statusesOf(key), await statusesOf(signedIn), await connects()]).toEqual([[401, 401, 401], [401, 401, 401], false])

  // The tenant is not retired yet, so this backup has its shards without their records. The replicas must still start from it.
  await follow(`effectmq backup whole ${nodeIds.map(() => `--node ${nextUrl()}`).join(" ")}`)
  expect(filesWith(join(book.folder, "whole"), "card-4711")).toEqual([])
  await book.kill(...nodeIds)
  for (const nodeId of nodeIds) {
    book.configure(nodeId, { "data.dir": `${book.dataDir(nodeId)}-restored` })
    expect(await book.command(nodeId, "restore ../whole --config node.yaml")).toMatchObject({ code: 0 })
  }
  for (const nodeId of nodeIds) book.launch(nodeId)
  await book.serving(nodeIds, ["online"])
  expect(await book.api(1, "/api/v1/topics/kept/partitions")).toMatchObject([{ startOffset: 0, endOffset: 1 }])
  await follow(create)
  expect(await follow("effectmq retained list --tenant acme")).not.toContain("chargers")
})
