/**
 * A client certificate chooses its tenant in every protocol, and the certificates of one customer enter no other tenant.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import * as Context from "effect/Context"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type Issued, makeAuthorities } from "../../packages/network/test/support/Authority.js"
import { isGuest, isStandIn, startInProcess } from "./broker.js"
import { type GuardedProtocol, guardedProtocols, listenerOf, logInBy } from "./GuardedClients.js"

describe.runIf(!isGuest && !isStandIn)("certificates of tenants", () => {
  const { authority, issue, remove, write } = makeAuthorities()
  const operator = authority("Operator")
  const [ofAcme, ofLeaver, ofWithdrawn] = [authority("Acme", operator), authority("Leaver"), authority("Withdrawn")]
  const [listedBelowAcme, namedLikeOperator] = [authority("Acme Plant", ofAcme), authority("Operator", ofAcme)]
  const ofLatecomer = authority("Latecomer")
  const signedByOperator = authority("shop:device", operator)
  const tenants = ["default", "acme", "shop", "leaver"]
  let broker: Awaited<ReturnType<typeof startInProcess>>

  const portOf = (listener: string) =>
    Context.get(broker.context, NodeState).listeners.find(({ name }) => name === listener)?.port ?? 0
  const api = async (method: string, path: string, body?: object) => {
    const url = `http://127.0.0.1:${portOf("admin.http")}/api/v1/${path}`
    const answer = await fetch(url, { method, body: body === undefined ? null : JSON.stringify(body) })
    const text = await answer.text()
    return { status: answer.status, body: text === "" ? undefined : JSON.parse(text) }
  }
  const assign = (tenant: string, { cert }: Pick<Issued, "cert">, name = "devices") =>
    api("PUT", `authorities/${name}?tenant=${tenant}`, { certificate: String(cert) })
  const addTenant = async (tenant: string) => {
    await api("PUT", `tenants/${tenant}`, {})
    await api("PUT", `users/device?tenant=${tenant}`, { password: null })
    await api("PUT", `topics/of-${tenant}?tenant=${tenant}`, {})
    await api("POST", `acl/rules?tenant=${tenant}`, {
      effect: "allow",
      who: { user: "device" },
      action: "all",
      filter: `of-${tenant}`
    })
    await api("POST", `acl/rules?tenant=${tenant}`, { effect: "allow", who: {}, action: "all", filter: "#", names: "" })
    await api("PUT", `acl/default?tenant=${tenant}`, { effect: "deny" })
  }

  const start = async (more: object = {}) => {
    const server = issue("/CN=localhost", operator)
    const listed = [operator, ofAcme, ofLeaver, ofWithdrawn, listedBelowAcme, ofLatecomer, signedByOperator]
    const caFile = write("clients.pem", listed.map(({ cert }) => cert).join(""))
    const ofListeners = listenerProtocols.flatMap((protocol) =>
      Object.entries({ certFile: server.certFile, keyFile: server.keyFile, caFile, clientCertificate: "required", port: 0 })
        .map(([key, value]) => [`${protocol}.tls.${key}`, value])
        .concat([[`${protocol}.tcp.port`, 0]])
    )
    broker = await startInProcess({
      ...Object.fromEntries(ofListeners),
      "rocketmq.enabled": true,
      "mqtt.wss.enabled": false,
      "amqp.http.enabled": false,
      "registry.http.enabled": false,
      "auth.certificateUsers": true,
      ...more
    })
  }

  beforeAll(async () => {
    await start()
    for (const tenant of tenants) await addTenant(tenant)
    const assigned = [await assign("acme", ofAcme), await assign("leaver", ofLeaver), await assign("shop", ofWithdrawn)]
    expect(assigned.map(({ status }) => status)).toEqual([201, 201, 201])
    await assign("acme", signedByOperator, "second")
    expect((await api("DELETE", "authorities/devices?tenant=shop")).status).toBe(204)
    expect((await api("DELETE", "tenants/leaver?loss=accept")).status).toBe(204)
    await addTenant("leaver")
  })
  afterAll(async () => {
    await broker.stop()
    remove()
  })

  const deviceOf = (name: string, issuer: Issued) => {
    const { cert, key } = issue(`/CN=${name}`, issuer)
    return { cert: Buffer.concat([cert, issuer.cert]), key }
  }
  const cases = [
    ["an authority chooses its tenant", deviceOf("device", ofAcme), ["acme"]],
    ["it may name its own tenant", deviceOf("acme:device", ofAcme), ["acme"]],
    ["a listed authority below it belongs to the same tenant", deviceOf("device", listedBelowAcme), ["acme"]],
    ["it cannot name another tenant", deviceOf("shop:device", ofAcme), []],
    ["an authority that a customer has made cannot pass for the operator's", deviceOf("shop:device", namedLikeOperator), []],
    ["nor can the certificate of a customer's authority, which the operator has signed", signedByOperator, []],
    ["the operator's certificate names a tenant", deviceOf("shop:device", operator), ["shop"]],
    ["but not one that has its own authority", deviceOf("acme:device", operator), []],
    ["a withdrawn authority enters no tenant", deviceOf("device", ofWithdrawn), []],
    ["nor does that of a deleted tenant, whose name is used again", deviceOf("device", ofLeaver), []]
  ] as const

  /** The tenants in which a client can publish. AMQP clients ask for each virtual host. */
  const enteredBy = async (protocol: GuardedProtocol, certificate: Pick<Issued, "cert" | "key">) => {
    const listener = listenerOf(protocol)
    const entered = async (tenant: string) => {
      const identity = { certificate, ...(listener === "amqp" && tenant !== "default" && { tenant }) }
      const client = await logInBy[protocol](portOf(`${listener}.tls`), identity, () => Promise.reject()).catch(() => undefined)
      const isEntered = await client?.publish(`of-${tenant}`)
      await client?.close()
      return isEntered === true ? [tenant] : []
    }
    return (await Promise.all(tenants.map(entered))).flat()
  }

  it.each(cases)("%s", async (_, certificate, expected) => {
    const found = await Promise.all(guardedProtocols.map(async (protocol) => [protocol, await enteredBy(protocol, certificate)]))
    expect(found).toEqual(guardedProtocols.map((protocol) => [protocol, expected]))
  })

  it("a plain certificate of the operator stays out of a tenant that has its own authority", async () => {
    const certificate = deviceOf("device", operator)
    expect(await enteredBy("mqtt", certificate)).toEqual(["default"])
    expect(await enteredBy("amqp", certificate)).toEqual(["default", "shop", "leaver"])
  })

  it("an authority has one tenant, and is given without a chain or a key", async () => {
    expect(await assign("shop", ofAcme)).toMatchObject({ status: 409, body: { error: "AuthorityInUse" } })
    for (const cert of [Buffer.concat([ofAcme.cert, operator.cert]), ofAcme.key, Buffer.from("text")])
      expect((await assign("shop", { cert })).status).toBe(400)
    const saved = Buffer.from(`\ufeff${ofAcme.cert}`.replaceAll("\n", "\r\n"))
    expect((await assign("acme", { cert: saved })).status).toBe(200)
    expect((await api("GET", "authorities?tenant=acme")).body).toMatchObject([
      { name: "devices", subject: "CN=Acme" },
      { name: "second" }
    ])
  })

  const connectAll = (certificate: Pick<Issued, "cert" | "key">, tenant?: string) =>
    Promise.all(
      guardedProtocols.map((protocol) => {
        const listener = listenerOf(protocol)
        const identity = { certificate, ...(listener === "amqp" && tenant !== undefined && { tenant }) }
        return logInBy[protocol](portOf(`${listener}.tls`), identity, () => Promise.reject())
      })
    )

  it("giving and withdrawing an authority disconnects its clients, and no others", async () => {
    const [certificate, bystanders] = [deviceOf("device", ofLatecomer), await connectAll(deviceOf("device", ofAcme), "acme")]
    const inDefault = await connectAll(certificate)
    await assign("shop", ofLatecomer)
    await expect.poll(() => inDefault.filter((client) => !client.isClosed())).toEqual([])
    const inShop = await connectAll(certificate, "shop")
    await assign("shop", ofLatecomer)
    for (const client of inShop) expect(await client.publish("of-shop")).toBe(true)
    await api("DELETE", "authorities/devices?tenant=shop")
    await expect.poll(() => inShop.filter((client) => !client.isClosed())).toEqual([])
    for (const client of bystanders) {
      expect(await client.publish("of-acme")).toBe(true)
      await client.close()
    }
  })

  it("where the authority alone decides, the name of a deleted tenant does not lead into the listener's", async () => {
    await broker.stop()
    await start({ "auth.certificateAuthorityDecides": true })
    const loginsOf = async (name: string) => {
      const certificate = deviceOf(name, operator)
      const logIn = async (protocol: GuardedProtocol) =>
        (await logInBy[protocol](portOf(`${listenerOf(protocol)}.tls`), { certificate }, () => Promise.reject())).close()
      return (await Promise.allSettled(guardedProtocols.map(logIn))).filter(({ status }) => status === "fulfilled").length
    }
    expect(await loginsOf("00:11:22:33:44:55")).toBe(guardedProtocols.length)
    await addTenant("former")
    expect(await loginsOf("former:stranger")).toBeGreaterThan(0)
    await api("DELETE", "tenants/former?loss=accept")
    expect(await loginsOf("former:stranger")).toBe(0)
  })
})
