/**
 * In a real browser, on one node and on three: the dashboard acts on the object that it shows, does no more than was confirmed, and shows
 * only what is true.
 */
import { rm } from "node:fs/promises"
import type { Browser } from "playwright-core"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { launchBrowser } from "../support/Browser.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { dashboardPage } from "../support/DashboardPage.js"
import { adminOf, mqttAt, producerAt, webhookServer } from "../support/Pipelines.js"
import { needs } from "../support/Tool.js"

const canRun = needs("the truth of the dashboard in a browser", "chromium")
const options = { hasAllProtocols: true, settings: { "auth.allowAnonymous": true } }
const timeout = 120_000

let browser: Browser
/** The node whose dashboard is open. */
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

const openDashboard = () => dashboardPage(browser, broker.adminUrl)

const publishTo = async (queue: string, count: number) => {
  for (let n = 0; n < count; n++)
    await admin.call("POST", "amqp/publish", { exchange: "", routingKey: queue, payload: btoa(`job ${n}`) })
}

/** In a cluster, these requests go to other nodes. */
const casesOfEverySize = () => {
  it("keeps the tenant and the filters over a reload, and names the tenant", async () => {
    const { answer, button, field, look, open, page, question, sees } = await openDashboard()
    await admin.put("tenants/acme")
    for (const tenant of ["default", "acme"]) await admin.put(`topics/twin?tenant=${tenant}`)
    await open("topics")
    await page.getByRole("combobox", { name: "Tenant" }).selectOption("acme")
    await field("Name contains").fill("tw")
    await page.reload()
    expect(await field("Name contains").inputValue()).toBe("tw")
    await page.getByRole("link", { name: "twin" }).click()
    await page.reload()
    await page.getByRole("heading", { name: "Topics in the tenant acme" }).waitFor()
    await button("Delete").click()
    await question("Tenant: acme").waitFor()
    await look("tenant")
    await page.goBack()
    await page.getByRole("dialog").waitFor({ state: "hidden" })
    await button("Delete").click()
    await answer(/twin.*Tenant: acme/, "Delete")
    expect([(await admin.ask("GET", "topics/twin?tenant=acme")).status, (await admin.ask("GET", "topics/twin")).status]).toEqual([
      404, 200
    ])
    await admin.call("DELETE", "tenants/acme")
    await sees("There is no tenant acme")
  })

  it("asks again if a purge or a deletion would lose more than was counted", async () => {
    const { answer, button, open, page, question, rows, sees } = await openDashboard()
    await admin.put("amqp/queues/inbox")
    await open("queues/inbox")
    await button("Purge").click()
    await question("deletes 0 ready messages").waitFor()
    await publishTo("inbox", 2)
    await button("Purge", page.getByRole("dialog")).dblclick()
    await answer("now has 2 ready messages", "Cancel")
    await button("Peek").click()
    await rows("Message list").toHaveLength(2)
    await sees(/^Ready\s*2$/)
    await button("Purge").click()
    await answer("deletes 2 ready messages", "Purge")
    await sees("No messages are ready.")
    await sees(/^Ready\s*0$/)
    await button("Delete").click()
    await publishTo("inbox", 1)
    await answer("deletes 0 messages", "Delete")
    await answer("now has 1 message", "Delete anyway")
    await page.waitForURL(/#\/queues$/)

    const sleeper = await mqttAt(
      broker.port,
      { clientId: "sleeper", clean: false, properties: { sessionExpiryInterval: 600 } },
      "wake"
    )
    await sleeper.client.endAsync()
    await open("clients/sleeper")
    await button("Clear queue").click()
    await (await mqttAt(broker.port)).send("wake", "up")
    await answer("about 0 messages", "Clear queue")
    await answer("now has 1 message", "Clear queue anyway")

    await admin.put("topics/growing", { partitions: 3 })
    await open("topics/growing")
    await sees(/^Records\s*0$/)
    await button("Delete").click()
    await admin.call("POST", "records/growing", { payload: "late" })
    await answer("and 0 records", "Delete")
    await answer("now has 1 record", "Cancel")
    expect((await admin.ask("GET", "topics/growing")).status).toBe(200)
  })

  it.each(["groups", "rocketmq-groups"])("sets exactly the previewed offsets of %s", async (groups) => {
    const { answer, button, open, page, question, sees } = await openDashboard()
    const [topic, group] = [`of-${groups}`, `${groups}/billing`]
    await admin.put(`topics/${topic}`)
    for (const payload of "abc") await admin.call("POST", `records/${topic}`, { payload })
    await admin.call("POST", `${group}/reset`, { topic, to: "earliest" })
    await open(group)
    const preview = async (to: string) => {
      await page.getByLabel("earliest, latest").fill(to)
      await button("Preview").click()
    }
    await preview("2027-02-31 12:00")
    await sees("expected earliest")
    await preview("+1")
    await question("skips 1 unread record").waitFor()
    await admin.call("POST", `${group}/reset`, { shift: 1 })
    await button("Reset offsets").click()
    await answer("changed since the preview", "Cancel")
    await preview("latest")
    await question("skips 2 unread records").waitFor()
    await admin.call("POST", `records/${topic}`, { payload: "late" })
    await answer("skips 2 unread records", "Reset offsets")
    expect(await admin.call("GET", group)).toMatchObject({ lag: 1 })
  })

  it("explores a route with typed headers as the broker routes it", async () => {
    const { button, fill, look, open, region, sees } = await openDashboard()
    await admin.put("amqp/queues/typed")
    for (const given of [{ ver: "2" }, { prio: 5 }])
      await admin.call("POST", "amqp/bindings", { source: "amq.match", destination: "typed", routingKey: "", arguments: given })
    await open(`routes/${encodeURIComponent('["amqp","amq.match"]')}`)
    await sees("Reaches 0 receivers")
    for (const [headers, isRouted] of [
      [{ prio: 5 }, true],
      [{ prio: "5" }, false],
      [{ ver: "2" }, true],
      [{ ver: 2 }, false]
    ] as const) {
      await fill({ "Headers (JSON)": JSON.stringify(headers) })
      await button("Explore").click()
      await sees(isRouted ? "Reaches 1 receiver" : "Reaches 0 receivers")
      const message = { exchange: "amq.match", routingKey: "", payload: "", properties: { headers } }
      expect(await admin.call("POST", "amqp/publish", message)).toMatchObject({ routed: isRouted })
    }
    await region("Existing bindings").getByText('{"ver":"2"}').waitFor()
    await look("route-bindings")
  })

  it("reaches every delayed message by pages and by the filter", async () => {
    const { answer, button, fill, open, region, rows, sees } = await openDashboard()
    const clients = await Promise.all(["a", "b", "c"].map((clientId) => mqttAt(broker.port, { clientId })))
    await Promise.all(Array.from({ length: 120 }, (_, n) => clients[n % 3].send(`$delayed/3600/later/${n}`, "x")))
    await open("messages")
    const topics = new Set<string>()
    for (const total of [50, 100, 120]) {
      const seen = async () => {
        for (const topic of await region("Delayed messages").locator("td:nth-child(2)").allInnerTexts()) topics.add(topic)
        return topics.size
      }
      await expect.poll(seen, { timeout: 15_000 }).toBe(total)
      if (total < 120) await button("Next").click()
    }
    await fill({ "Topic filter": "later/119" })
    await rows("Delayed messages").toHaveLength(1)
    await button("Delete").click()
    await answer("later/119", "Delete")
    await sees("No delayed messages.")
  })

  it("edits a connector without its secrets, shows its backlog, and sends its dead letters again", async () => {
    const { answer, button, field, fill, look, open, page, region, sees, unfold } = await openDashboard()
    let status = 400
    const { host, taken } = await webhookServer(() => status)
    await admin.put("topics/bills", { partitions: 3 })
    for (const partition of [0, 1, 2]) await admin.call("POST", "records/bills", { partition, payload: `bill ${partition}` })
    await open("connectors")
    await unfold("Add a connector")
    const headers = '{"authorization":"sesame"}'
    await fill({ Name: "billing", URL: `http://${host}/secret`, "Headers (JSON)": headers, "Stored topic": "bills" })
    await fill({ "Start of the stored topic": "earliest" })
    await button("Add").click()
    await page.getByRole("link", { name: "billing" }).click()
    await sees("3 records in connector.billing.dead")

    await unfold("Change the connector")
    await fill({ URL: `http://${host}/***/more` })
    await button("Save").click()
    await sees("url still has ***")
    await fill({ URL: `http://${host}/***`, "Headers (JSON)": '{"authorization":"***","x-origin":"${topic}/${partition}"}' })
    await button("Save").click()
    await answer("Change the connector billing?", "Change connector")
    await region("Options").getByText("x-origin").waitFor()
    expect(await field("URL").inputValue()).toBe(`http://${host}/***`)
    await look("connector-edit")
    status = 200
    await button("Send again").click()
    await answer("these 3 records", "Send again")
    await sees("Sent 3 messages.")
    await sees("0 records in connector.billing.dead")
    expect(taken.map(({ body, headers, url }) => [body, url, headers["authorization"], headers["x-origin"]]).sort()).toEqual(
      [0, 1, 2].map((partition) => [`bill ${partition}`, "/secret", "sesame", `bills/${partition}`])
    )

    status = 503
    await admin.call("POST", "records/bills", { payload: "waits" })
    await open("")
    await region("Backlog")
      .getByRole("listitem")
      .filter({ hasText: /billing\s*connector\s*1$/ })
      .waitFor()
    await admin.call("DELETE", "connectors/billing")
  })
}

describe.runIf(canRun)("the dashboard", { timeout }, () => {
  beforeAll(async () => {
    browser = await launchBrowser()
  })
  afterAll(() => browser?.close())

  describe("of one node", () => {
    beforeAll(async () => {
      broker = await BrokerProcess.start({
        ...options,
        settings: { ...options.settings, "rocketmq.enabled": true, "rocketmq.tcp.port": 0 }
      })
      admin = adminOf(broker)
    }, timeout)
    afterAll(() => broker?.remove())

    casesOfEverySize()

    it("replaces no schema binding, subject or compatibility unasked, and deletes one version", async () => {
      const { answer, button, field, fill, open, sees, unfold } = await openDashboard()
      await admin.put("topics/checked")
      await admin.call("PATCH", "schema-config", { subject: "loose", compatibility: "NONE" })
      for (const [subject, type] of [
        ["strict", "object"],
        ["loose", "string"],
        ["loose", "number"]
      ])
        await admin.call("POST", `schemas/${subject}/versions`, { type: "JSON", schema: JSON.stringify({ type }) })
      await admin.put("schema-bindings/topic/checked", { subject: "strict", onInvalid: "refuse" })
      await open("schemas")
      await unfold("Add a subject")
      await fill({ Subject: "loose", Schema: "{}" })
      await button("Register").click()
      await sees("the subject loose exists")
      await open("schemas/loose")
      await unfold("Change the compatibility")
      expect(await field("Compatibility").inputValue()).toBe("NONE")
      await button("Delete version").click()
      await answer("version 2 of loose", "Delete version")
      expect(await admin.call("GET", "schemas/loose")).toMatchObject({ versions: [1] })
      await unfold("Add a binding")
      await fill({ "Name or filter": "checked" })
      await button("Bind").click()
      await sees("Replace the binding?")
      expect(await admin.call("GET", "schema-bindings")).toMatchObject([{ subject: "strict" }])
      await answer("bound to the subject strict", "Replace")
      expect(await admin.call("GET", "schema-bindings")).toMatchObject([{ subject: "loose" }])
    })

    it("acts once for a double click, and refuses a tombstone without a key", async () => {
      const { button, fill, open, page, sees, unfold } = await openDashboard()
      await admin.put("topics/once")
      await open("topics/once")
      await unfold("Produce a record")
      await fill({ Payload: "first" })
      // The second click comes after the first request has ended.
      await button("Produce").click()
      await sees("Record stored.")
      await page.mouse.down({ clickCount: 2 })
      await page.mouse.up({ clickCount: 2 })
      await fill({ Payload: "second" })
      await button("Produce").dblclick()
      await sees(/^second$/)
      await page.getByLabel("Tombstone").check()
      await button("Produce").click()
      await sees("a tombstone needs the key")
      expect(await admin.records("once")).toEqual(["first", "second"])
    })

    it("finds the text that it shows of a record", async () => {
      const { field, look, open, page, region, rows } = await openDashboard()
      await admin.put("topics/shown")
      const { id } = await admin.call("POST", "schemas/named/versions", {
        type: "AVRO",
        schema: '{"type":"record","name":"a","fields":[{"name":"city","type":"string"}]}'
      })
      const messages = [
        { value: '{"status":"failed","n":[1,2]}', headers: { trace: "long ".repeat(60) } },
        { key: '{"id":7}', value: "by key" },
        { value: Buffer.of(0xde, 0xad, 0xbe, 0xef, 0) },
        { value: Buffer.concat([Buffer.of(0, 0, 0, 0, id, 8), Buffer.from("Oslo")]) },
        { value: "two\nlines\u202e" },
        { key: Buffer.of(0, 0, 0x30, 0x39), value: "by number" }
      ]
      await (await producerAt(broker.kafkaPort)).send({ topic: "shown", messages })
      await open("topics/shown")
      await rows("Record list").toHaveLength(6)
      await look("records-shown")
      const offsets = () => region("Record list").locator("td:nth-child(3)").allInnerTexts()
      const shown = [
        '"status": "failed", "n": [ 1, 2 ]',
        '{ "id": 7 }',
        "ad be ef",
        '"city": "Oslo"',
        "two lines\\u202e",
        "12345"
      ]
      for (const text of shown) await region("Record list").getByText(text).first().waitFor()
      for (const [offset, text] of shown.entries()) {
        await field("Search").fill(text)
        await expect.poll(offsets, { timeout: 10_000 }).toEqual([String(offset)])
      }
      await field("Search").fill("")
      await page.getByLabel("Key equals").fill('{ "id": 7 }')
      await expect.poll(offsets, { timeout: 10_000 }).toEqual(["1"])
    })

    it("warns of settings, policies and rules that name something missing", async () => {
      const { answer, button, fill, look, open, page, row, sees, unfold } = await openDashboard()
      await open("settings?contains=storage.engine")
      await button("Change", row(/^storage\.engine/)).click()
      await page.locator("input[name=value]:focus").fill("s3")
      await page.keyboard.press("Enter")
      await button("Change setting").click()
      await answer("this node has no engine s3", "Cancel")
      await button("Cancel").click()
      await button("Change").and(page.locator(":focus")).waitFor()

      await open("exchanges/ghost")
      await page.getByRole("alert").getByText("ghost").waitFor()
      expect(await page.getByText("Publish a message").count()).toBe(0)
      await open("policies")
      await unfold("Add a policy")
      await fill({ Name: "dead", Pattern: "^jobs", "Definition (JSON)": '{"dead-letter-exchange":"ghost"}' })
      await button("Save policy").click()
      await answer("There is no exchange ghost", "Save policy")
      await admin.put("amqp/exchanges/ghost", { type: "fanout" })
      await open("exchanges")
      await button("Delete", row(/^ghost/)).click()
      await answer("of the policy dead", "Cancel")

      await admin.put("topics/temps")
      await open("rules")
      await unfold("Add a rule")
      await fill({ Name: "warm", SQL: 'SELECT * FROM "temps"', Destination: "alrams" })
      await page.getByLabel("Send to").selectOption("topic")
      await button("Add").click()
      await answer(/FROM "\$topics\/temps".*no topic alrams/s, "Add")
      await page.getByRole("link", { name: "warm" }).click()
      await sees("not the stored topic")
      await unfold("Change the SQL")
      await fill({ Destination: "once" })
      await look("rule-edit")
      await button("Save").click()
      await answer("Change the rule warm?", "Change rule")
      expect(await admin.call("GET", "rules/warm")).toMatchObject({ actions: [{ to: "topic", topic: "once" }] })
    })

    it("adds and edits a connector of every type, and keeps its secrets", async () => {
      const { answer, button, field, fill, open, page, unfold } = await openDashboard()
      const { host } = await webhookServer(() => 503)
      const ofS3 = { "S3 endpoint": `http://${host}`, Bucket: "lake", "Access key": "id", "Secret key": "key" }
      const s3 = { endpoint: `http://${host}`, bucket: "lake", accessKeyId: "id", secretAccessKey: "key" }
      const urlOf = (scheme: string) => `${scheme}://user:sesame@${host}${scheme === "postgres" ? "/db" : ""}`
      const ofCatalog = { "Catalog URL": `http://${host}`, Table: "a.b", "Catalog token": "token" }
      const folder = `${broker.dataDir}-parquet`
      onTestFinished(() => rm(folder, { recursive: true, force: true }))
      const forms = [
        ["mqtt", { URL: urlOf("mqtt"), "Filter to subscribe to": "in/#" }, { url: urlOf("mqtt"), subscribe: ["in/#"] }],
        ["kafka", { URL: urlOf("kafka"), "Remote topic": "far" }, { url: urlOf("kafka"), remoteTopic: "far" }],
        ["postgres", { URL: urlOf("postgres"), Table: "rows" }, { url: urlOf("postgres"), table: "rows" }],
        ["shovel", { "To URL": urlOf("amqp"), "To queue": "far" }, { to: { url: urlOf("amqp"), queue: "far" } }],
        ["parquet", { Folder: folder }, { folder }],
        ["parquet in S3", ofS3, { s3 }],
        [
          "parquet in Iceberg",
          { ...ofS3, ...ofCatalog },
          { s3, iceberg: { catalog: `http://${host}`, table: "a.b", token: "token" } }
        ]
      ] as const
      for (const [form, fields, stored] of forms) {
        const name = form.replaceAll(" ", "-")
        await open("connectors")
        await unfold("Add a connector")
        await field("Type").selectOption(form)
        await fill({ Name: name, ...fields })
        await button("Add").click()
        await page.getByRole("link", { name, exact: true }).click()
        await unfold("Change the connector")
        await fill({ "Further options (JSON)": '{"deadLetterTopic": "rejected"}' })
        await button("Save").click()
        await answer(`Change the connector ${name}?`, "Change connector")
        const expected = { type: form.split(" ")[0], deadLetterTopic: "rejected", ...stored }
        expect(await admin.call("POST", `connectors/${name}/compare`, expected), form).toEqual({ differences: [] })
        await admin.call("DELETE", `connectors/${name}`)
      }
    })

    it("shows that a connector's deleted topic has lost messages", async () => {
      const { answer, button, open, sees } = await openDashboard()
      await admin.put("connectors/hook", { type: "webhook", url: `http://${(await webhookServer()).host}`, filter: "hooked/#" })
      await open("topics/connector.hook")
      await button("Delete").click()
      await answer("Delete the topic", "Delete")
      await answer("is read by the connector hook", "Delete anyway")
      await open("connectors/hook")
      await sees("was deleted with the unsent messages")
    })

    it("shows the test client's refusals, and who loses access with a rule or a limit", async () => {
      const { answer, button, fill, look, open, page, row, rows, sees } = await openDashboard()
      await admin.put("acl/rules/open", { position: 1, effect: "allow", action: "all", filter: "plant/open" })
      await admin.put("acl/rules/closed", { position: 2, effect: "deny", action: "all", filter: "plant/#" })
      await open("try")
      await button("Connect").click()
      await fill({ "Topic filter": "plant/open", Topic: "plant/closed", Message: "x" })
      await button("Subscribe").click()
      await rows("Subscriptions").toEqual(["plant/open Unsubscribe"])
      await button("Publish").click()
      await page.getByRole("alert").getByText("not authorized").waitFor()
      await look("test-client")
      await button("Unsubscribe").click()
      await sees("No subscriptions.")
      await fill({ Topic: "plant/open" })
      await button("Publish").click()
      await sees("Published to plant/open")

      await mqttAt(broker.port, { clientId: "panel" }, "plant/open")
      await open("access")
      await fill({ "Topic or filter": "plant/open" })
      await button("Check").click()
      await sees(/^Allowed/)
      await button("Delete", row(/plant\/open/)).click()
      await answer(/would lose access.*panel/, "Delete")
      await page.getByText(/^Allowed/).waitFor({ state: "detached" })

      await admin.put("tenants/small")
      await open("tenants")
      await button("Change", row(/^small/)).click()
      await page.locator("input[name=connectionsMax]:focus").fill("0")
      await page.keyboard.press("Enter")
      await answer("locks its clients out", "Save")
      await button("Change", row(/^small/))
        .and(page.locator(":focus"))
        .waitFor()
    })

    it("follows a change of role, and shows the warning of an answer", async () => {
      const { open, page, sees } = await openDashboard()
      await admin.put("users/vera", { password: "password", role: "viewer" })
      onTestFinished(() => admin.call("DELETE", "users/vera"))
      const { token } = await admin.call("POST", "sign-in", { user: "vera", password: "password" })
      await page.addInitScript(`sessionStorage.setItem("effectmq-token", ${JSON.stringify(token)})`)
      await open("topics")
      await sees("vera, viewer")
      await admin.put("users/vera", { role: "operator" })
      await sees("New topic")
      const event = { watch: "/bans", status: 200, warning: "the broker has a part of its own for bans", body: [] }
      await page.route("**/events?*", (route) => route.fulfill({ body: `data: ${JSON.stringify(event)}\n\n` }))
      await open("access")
      await page.getByRole("note").getByText(event.warning).waitFor()
    })

    it("does not call a stopped broker healthy", async () => {
      const { button, fill, look, open, page, sees, unfold } = await openDashboard()
      await open("")
      await sees("Healthy")
      await broker.stop()
      await sees("Health unknown")
      await look("stopped")
      await open("topics")
      await unfold("New topic")
      await fill({ Name: "never" })
      await button("Create topic").click()
      await sees("It is unknown whether the change was made")
      await button("Create topic").and(page.locator(":focus")).waitFor()
    })
  })

  describe("of three nodes", () => {
    let cluster: ClusterProcesses
    beforeAll(async () => {
      cluster = await ClusterProcesses.start({
        nodes: 3,
        ...options,
        settings: { ...options.settings, "rocketmq.enabled": true, "rocketmq.tcp.port": 0 }
      })
      broker = cluster.node(2)
      admin = adminOf(broker)
    }, timeout)
    afterAll(() => cluster?.remove())

    casesOfEverySize()

    it("drains a node, says where a partition is, and marks a dead node", async () => {
      const { answer, button, look, open, page, row, rows, sees, unfold } = await openDashboard()
      const third = row(/^3 node-3/)
      await admin.put("topics/spread", { partitions: 3 })
      await open("nodes")
      await button("Drain", third).click()
      await answer("Drain node 3?", "Drain")
      await third.getByText("drained").waitFor({ timeout: 60_000 })
      await look("drained")
      expect((await broker.command("cluster", "status")).stdout).toMatch(/^ *3 +node-3 .* drained /m)
      await open("topics/spread")
      await unfold("Offsets by partition")
      await rows("Offsets").toEqual(Array(3).fill(expect.stringMatching(/ 0 B [12] [\d, ]+ \w+$/)))
      await look("partitions")
      await open("nodes")
      await button("End drain", third).click()
      await answer("End the drain", "End drain")
      await third.getByText("alive").waitFor()

      await cluster.node(3).kill9()
      await third.locator(".state.unwell").waitFor()
      expect(await third.getByRole("button", { name: "Make leader" }).count()).toBe(0)
      await sees("degraded")
      await look("dead-node")
      await open("")
      await page.getByRole("link", { name: "Nodes →" }).first().waitFor({ timeout: 60_000 })
      await look("alarm")
    })
  })
})
