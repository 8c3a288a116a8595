/**
 * How a mirror logs in at its source, what its local user may do, and the ACLs and schemas that it copies.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { type Certificates, makeCertificates } from "../../support/Certificates.js"
import { Broker, expectEqualLogs } from "../../support/MirrorSites.js"
import { clientSecret, OidcProvider } from "../../support/OidcProvider.js"
import { until } from "../../support/Until.js"
import type { Fields } from "../RawKafkaClient.js"

const password = "s3cret/of:the@source"

describe("a mirror's access", { timeout: 60_000 }, () => {
  const secrets = mkdtempSync(join(tmpdir(), "effectmq-secrets-"))
  let certificates: Certificates
  let provider: OidcProvider
  let source: Broker
  let target: Broker
  let tlsPort: number
  let registries: ReadonlyArray<string>

  beforeAll(async () => {
    certificates = makeCertificates()
    provider = await OidcProvider.start()
    tlsPort = await freePort()
    const ports = [await freePort(), await freePort()]
    registries = ports.map((port) => `http://127.0.0.1:${port}`)
    const { caFile, certFile, keyFile } = certificates
    const tls = { port: tlsPort, certFile, keyFile, caFile, clientCertificate: "required" }
    ;[source, target] = await Promise.all([
      Broker.start({
        ...provider.settings,
        ...Object.fromEntries(Object.entries(tls).map(([key, value]) => [`kafka.tls.${key}`, value])),
        "auth.allowAnonymous": true,
        "registry.http.port": ports[0]
      }),
      Broker.start({ "auth.allowAnonymous": true, "connectors.secrets.folder": secrets, "registry.http.port": ports[1] })
    ])
    await source.admin("PUT", "users/copier", { password, superuser: true })
    writeFileSync(join(secrets, "source"), `${password}\n`)
  }, 60_000)
  afterAll(async () => {
    await Promise.all([source.remove(), target.remove(), provider.stop()])
    certificates.remove()
    rmSync(secrets, { recursive: true })
  })

  const create = async (name: string, ...words: ReadonlyArray<string>) => {
    await source.createTopic(name)
    await source.produce(name, 0, ["k"])
    return target.process.command(
      "mirror",
      "create",
      name,
      ...words,
      "--topic",
      name,
      ...(name === "typed" ? [] : ["--no-schemas"])
    )
  }

  it("logs in with SASL, OAuth or a client certificate, as a connector does, and shows no secret", async () => {
    const at = (login: string) => `kafka://${login}@${source.address}`
    const { caFile, clientCertFile, clientKeyFile } = certificates
    const combinedFile = join(secrets, "combined.pem")
    writeFileSync(combinedFile, Buffer.concat([clientCertFile, clientKeyFile].map((file) => readFileSync(file))))
    const ways = {
      plain: [at(`copier:${encodeURIComponent(password)}`)],
      scram: [at("copier:${file:source}"), "--mechanism", "SCRAM-SHA-256"],
      oauth: [at(`sensor:${encodeURIComponent(clientSecret)}`), "--token-url", `${provider.issuer}/token`],
      tls: [`kafkas://localhost:${tlsPort}`, "--ca-file", caFile, "--cert-file", clientCertFile, "--key-file", clientKeyFile],
      combined: [`kafkas://localhost:${tlsPort}`, "--ca-file", caFile, "--cert-file", combinedFile, "--key-file", combinedFile]
    }
    for (const [name, words] of Object.entries(ways)) {
      expect(await create(name, ...words), name).toMatchObject({ code: 0, stderr: "" })
      await expectEqualLogs(source, target, name)
      const [url, ...flags] = words
      const connector = ["connector", "kafka", name, url, name, "--into", `${name}-copy`, ...flags]
      expect(await target.process.command(...connector), name).toMatchObject({ code: 0, stderr: "" })
      await until(async () => (await target.admin("GET", `connectors/${name}`)).status.sent === 1, `the connector ${name} copies`)
    }
    const shown = JSON.stringify([
      await target.admin("GET", "mirrors"),
      await target.admin("GET", "connectors"),
      await target.admin("GET", "changes"),
      target.process.output
    ])
    for (const secret of [password, clientSecret, "PRIVATE KEY"]) expect(shown).not.toContain(secret)
    expect(shown).toContain("${file:source}")
  })

  it("is refused with the cause if its options do not work", async () => {
    const brokers = [source.address]
    const sasl = { mechanism: "PLAIN", username: "copier", password: "wrong-secret" }
    const causes: ReadonlyArray<readonly [object, string]> = [
      [{ brokers, sasl }, "has refused the login with PLAIN"],
      [{ brokers, sasl: { ...sasl, mechanism: "SCRAM-SHA-256" } }, "has refused the login with SCRAM-SHA-256"],
      [{ brokers, sasl: { ...sasl, mechanism: "OAUTHBEARER" } }, "has refused the login with OAUTHBEARER"],
      [{ brokers, sasl: { ...sasl, password: "${env:HOME}" } }, "not listed in connectors.secrets.variables"],
      [{ brokers, sasl: { ...sasl, password: ["wrong-secret"] } }, "not valid: sasl"],
      [{ brokers: [`localhost:${tlsPort}`], tls: {} }, "certificate"],
      [{ brokers: [`127.0.0.1:${await freePort()}`] }, "ECONNREFUSED"],
      [{ brokers: [`127.0.0.1:${source.process.adminPort}`] }, "not Kafka's protocol"],
      [{ brokers: ["copier:wrong-secret@localhost:1"] }, "expected host:port"],
      [{ brokers, sasl: { ...sasl, mechanism: "OAUTHBEARER", extensions: { a: "b\u0001auth=c" } } }, "only printable ASCII"],
      [{ brokers, iamRegion: "eu-west-1" }, "iamRegion needs TLS"],
      [{ brokers, user: "nobody" }, "there is no user nobody"]
    ]
    for (const [options, cause] of causes) {
      const answer = await target.api("PUT", "mirrors/wrong", { topics: ["*"], ...options })
      expect(answer).toMatchObject({ status: 400, body: { message: expect.stringContaining(cause) } })
      expect(answer.body.message).not.toContain("wrong-secret")
    }
  })

  it("has only the rights of its user, as they are now", async () => {
    await target.admin("PUT", "users/limited", { password })
    const deny = (id: string, action: string, filter: string) =>
      target.admin("PUT", `acl/rules/${id}`, { effect: "deny", who: { user: "limited" }, action, filter })
    await deny("topic", "publish", "guarded")
    await deny("group", "subscribe", "$groups/closed")
    await create("guarded", `kafka://${source.address}`, "--user", "limited", "--acls")
    await target.shows("guarded", /may not create the topic guarded/)
    await target.shows("guarded", /may not change ACLs/)
    await target.admin("DELETE", "acl/rules/topic")
    await expectEqualLogs(source, target, "guarded")
    await source.commit("closed", "guarded", 0, 1)
    await target.shows("guarded", /group closed: .*may not use the group/)
    await deny("topic", "publish", "guarded")
    await target.shows("guarded", /may not write the topic guarded/)
    await source.produce("guarded", 0, ["later"])
    expect((await target.api("POST", "mirrors/guarded/promote", { timeoutSeconds: 1 })).body.message).toContain(
      "ends at offset 1 here"
    )
  })

  it("binds no filter that its user may not read", async () => {
    await target.admin("PUT", "users/blind", { password })
    await target.admin("PUT", "acl/rules/blind", { effect: "deny", who: { user: "blind" }, action: "subscribe", filter: "pay/#" })
    await source.createTopic("bound", 1, { "effectmq.mqtt.filter": "pay/#" })
    await target.admin("PUT", "mirrors/bound", { brokers: [source.address], topics: ["bound"], user: "blind" })
    await target.shows("bound", /may not create the topic bound/)
    expect((await target.api("GET", "topics/bound")).status).toBe(404)
  })

  it("adopts no topic that its user may create but not write", async () => {
    const options = { brokers: [source.address], topics: ["kept"], copiesSchemas: false }
    await source.createTopic("kept")
    await target.admin("PUT", "mirrors/kept", options)
    await expectEqualLogs(source, target, "kept")
    await target.admin("DELETE", "mirrors/kept")
    await target.admin("PUT", "users/maker", { password })
    const rule = { who: { user: "maker" }, filter: "kept" }
    await target.admin("PUT", "acl/rules/make", { ...rule, effect: "allow", action: "configure", operation: "create" })
    await target.admin("PUT", "acl/rules/keep", { ...rule, effect: "deny", action: "publish", operation: "write" })
    await target.admin("PUT", "acl/rules/open", { who: { user: "$anonymous" }, filter: "kept", effect: "allow", action: "all" })
    await target.admin("PUT", "mirrors/kept", { ...options, user: "maker" })
    await target.shows("kept", /may not write the topic kept/)
    await target.produce("kept", 0, ["still writable"])
  })

  it("copies ACLs and schemas with their ids, and reports an id that is taken", async () => {
    const registry = async (at: number, method: string, path: string, body?: object): Promise<Fields> => {
      const request = {
        method,
        headers: { "content-type": "application/json" },
        body: body === undefined ? null : JSON.stringify(body)
      }
      return (await fetch(registries[at] + path, request)).json()
    }
    const record = (name: string, type: string) => JSON.stringify({ type: "record", name, fields: [{ name: "value", type }] })
    await registry(0, "POST", "/subjects/old/versions", { schema: record("Old", "int") })
    await registry(0, "POST", "/subjects/part/versions", { schema: record("Part", "long") })
    const references = [{ name: "Part", subject: "part", version: 1 }]
    const { id } = await registry(0, "POST", "/subjects/a-whole/versions", { schema: record("Whole", "Part"), references })
    await registry(0, "DELETE", "/subjects/old")
    await registry(0, "PUT", "/config/part", { compatibility: "FULL" })
    for (const filter of ["typed", "unrelated"])
      await source.admin("PUT", `acl/rules/${filter}`, { effect: "deny", who: { user: "alice" }, action: "subscribe", filter })

    const url = `kafka://copier:\${file:source}@${source.address}`
    expect((await create("typed", url, "--acls", "--schema-registry", registries[0])).code).toBe(0)
    onTestFinished(async () => void (await target.api("DELETE", "mirrors/typed?loss=accept")))
    const copiedRules = async () =>
      (await target.admin("GET", "acl")).rules.filter(({ id }: Fields) => id.startsWith("mirror.typed."))
    await until(async () => (await copiedRules()).length > 0, "the ACL is copied")
    expect(await copiedRules()).toMatchObject([{ effect: "deny", who: { user: "alice" }, filter: "typed" }])
    await until(async () => (await registry(1, "GET", "/subjects/a-whole/versions/1")).id === id, "the schemas are copied")
    // Subjects are copied side by side, and a deletion or a compatibility level follows the versions of its subject.
    for (const path of ["/subjects", "/schemas/ids/1", "/schemas/ids/3", "/config/part"])
      await expect.poll(() => registry(1, "GET", path), { message: path }).toEqual(await registry(0, "GET", path))

    await registry(1, "PUT", "/mode/local", { mode: "IMPORT" })
    await registry(1, "POST", "/subjects/local/versions", { schema: record("Local", "int"), id: 4, version: 1 })
    await registry(0, "POST", "/subjects/late/versions", { schema: record("Late", "int") })
    await source.admin("DELETE", "acl/rules/typed")
    expect((await target.api("POST", "mirrors/typed/promote")).body.message).toContain(
      "subject late: Another schema has the id 4"
    )
    expect(await copiedRules()).toEqual([])

    // A wildcard reaches the topics that the mirror does not choose, so their denials must come with it.
    await source.admin("PUT", "acl/rules/all", { effect: "allow", who: { user: "alice" }, action: "subscribe", filter: "+" })
    await target.api("POST", "mirrors/typed/promote")
    expect(await copiedRules()).toMatchObject([
      { effect: "deny", filter: "unrelated" },
      { effect: "allow", filter: "+" }
    ])
  })
})
