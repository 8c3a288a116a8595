/**
 * Users of Debian's slapd, with real clients of every protocol; and roles, their times and device secrets at the same broker.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import * as LdapProvider from "@effectmq/security/LdapProvider"
import * as Effect from "effect/Effect"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { setMembers } from "../../../packages/security/test/support/setMembers.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { LdapServer } from "../../support/LdapServer.js"
import { needs } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import { adminToken, disconnected, loginClients } from "./LoginClients.js"

const [all, none] = [
  [true, true, true],
  [false, false, false]
]

describe.runIf(needs("logins by LDAP", "slapd", "openssl"))("a broker with a directory", () => {
  let broker: BrokerProcess
  let ldap: LdapServer
  const { accepted, amqp, api, command, kafka, mqtt, role, set } = loginClients(() => broker)
  const as = (username: string) => ({ username, password: `${username}-secret` })

  beforeAll(async () => {
    ldap = await LdapServer.start()
    const settings = {
      ...ldap.settings,
      "auth.chain": "ldap,users",
      "auth.cacheSeconds": 0,
      "auth.defaultAcl": "deny",
      "admin.token": adminToken
    }
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
    await set("PUT", "users/root", { password: "root's own", superuser: true })
    await role("office")
    await set("PUT", "roles/office/grants/group/staff")
    await set("PUT", "roles/manage", { adminRole: "administrator" })
    await set("PUT", "roles/manage/grants/group/admins")
  })

  afterAll(async () => {
    await broker?.remove()
    await ldap?.remove()
  })

  it("accepts its users in every protocol, and no wrong password", async () => {
    expect(await Promise.all([accepted("alice", "alice-secret"), accepted("alice", "wrong")])).toEqual([all, none])
  })

  it("has nested groups as roles, and a user's name as its entry has it", async () => {
    await (await mqtt({ username: "ALICE", password: "alice-secret", clientId: "shouts" })).subscribeAsync("office/#")
    expect((await api("GET", "sessions/shouts")).body).toMatchObject({ user: "alice" })
    await expect((await mqtt(as("bob"))).subscribeAsync("office/#")).rejects.toThrow(/Not authorized/)
    await set("PUT", "bans/user/bob")
    await expect(mqtt({ username: "Bob", password: "bob-secret" })).rejects.toMatchObject({ code: 0x8a })
    await set("DELETE", "bans/user/bob")
    const { stdout } = await command("auth", "try", "alice", "--password", "alice-secret")
    expect(stdout).toMatch(/finds uid=alice,[\s\S]*nested ones included: staff, team[\s\S]*roles +office/)
    expect(stdout).not.toContain("alice-secret")
  })

  it("does not give it the name of one of the broker's users", async () => {
    await expect(mqtt(as("root"))).rejects.toMatchObject({ code: 0x86 })
    expect(ldap.log).not.toContain("uid=root")
    await expect(mqtt({ username: "ROOT", password: "root-secret" })).rejects.toMatchObject({ code: 0x87 })
  })

  it("takes an admin role from a sign-in and its streams when the user leaves the group", async () => {
    const signIn = async () => (await api("POST", "sign-in", { user: "carol", password: "carol-secret" }, "")).body.token
    const [asking, watching] = [await signIn(), await signIn()]
    const headers = { authorization: `Bearer ${watching}` }
    const stream = await fetch(`${broker.adminUrl}/api/v1/events?watch=/status`, { headers })
    expect([stream.status, (await api("GET", "users", undefined, asking)).status]).toEqual([200, 200])
    await setMembers(ldap, "admins", ["dave"])
    onTestFinished(() => setMembers(ldap, "admins", ["carol"]))
    expect((await api("GET", "users", undefined, asking)).status).toBe(401)
    // It resolves when the broker ends the stream.
    await stream.text()
  })

  it("ends a stream when the groups of its user change, although the admin role stays", async () => {
    await set("PUT", "roles/manage/grants/user/alice")
    onTestFinished(async () => void (await set("DELETE", "roles/manage/grants/user/alice")))
    const { token } = (await api("POST", "sign-in", { user: "alice", password: "alice-secret" }, "")).body
    const stream = await fetch(`${broker.adminUrl}/api/v1/events?watch=/status`, {
      headers: { authorization: `Bearer ${token}` }
    })
    expect(stream.status).toBe(200)
    await setMembers(ldap, "admins", ["carol", "alice"])
    onTestFinished(() => setMembers(ldap, "admins", ["carol"]))
    await stream.text()
    expect((await api("GET", "users", undefined, token)).status).toBe(200)
  })

  it("signs its administrators in to the admin API, and lets them use Kafka's admin calls", async () => {
    const signIn = (user: string) => api("POST", "sign-in", { user, password: `${user}-secret` }, "")
    const { body } = await signIn("carol")
    expect(body).toMatchObject({ user: "carol", role: "administrator" })
    expect((await signIn("bob")).status).toBe(403)
    const admin = kafka({ mechanism: "plain", ...as("carol") }).admin()
    onTestFinished(() => admin.disconnect())
    const acls = () => admin.describeAcls({ resourceType: 1, resourcePatternType: 1, operation: 1, permissionType: 1 })
    // Kafka has no words for the rule of a role: shown as one for everybody, it would mislead.
    expect((await acls()).resources).toEqual([])
    await set("DELETE", "roles/manage/grants/group/admins")
    expect((await api("GET", "users", undefined, body.token)).status).toBe(401)
    await expect(acls()).rejects.toThrow(/authoriz/i)
  })

  it("takes a grant from the running consumers of every protocol at its end", async () => {
    await role("night")
    await set("PUT", "topics/night")
    await set("PUT", "roles/night/grants/user/bob")
    const subscriber = await mqtt(as("bob"))
    await subscriber.subscribeAsync("night/#")
    const channel = await (await amqp("bob", "bob-secret")).createChannel()
    await channel.assertQueue("night")
    await channel.consume("night", () => {})
    const consumer = kafka({ mechanism: "plain", ...as("bob") }).consumer({
      groupId: "night",
      maxWaitTimeInMs: 200,
      retry: { retries: 3 }
    })
    onTestFinished(() => consumer.disconnect())
    const crashed = new Promise((resolve) => consumer.on("consumer.crash", ({ payload }) => resolve(payload.error.message)))
    await consumer.subscribe({ topic: "night" })
    await consumer.run({ eachMessage: async () => {} })
    const ended = Promise.all([disconnected(subscriber), once(channel, "error"), crashed])

    expect((await command("role", "grant", "night", "--user", "bob", "--for", "2s")).code).toBe(0)
    expect(await ended).toMatchObject([0x87, [{ code: 403 }], expect.stringMatching(/authoriz/i)])
    const [grant] = (await api("GET", "roles/night")).body.grants
    expect(grant).toMatchObject({ name: "bob", isInForce: false })
  })

  it("holds a grant only in its weekly hours, by their time zone", async () => {
    await role("shift")
    // Kiritimati is 14 hours ahead of UTC all year.
    const clock = (hoursAhead: number) => new Date(Date.now() + hoursAhead * 3_600_000).toISOString().slice(11, 16)
    const hours = `Mon-Sun ${clock(13)}-${clock(15)}`
    const subscribe = async () => (await mqtt(as("bob"))).subscribeAsync("shift/#")
    await set("PUT", "roles/shift/grants/user/bob", { validity: { hours } })
    await expect(subscribe()).rejects.toThrow(/Not authorized/)
    const granted = await command(
      "role",
      "grant",
      "shift",
      "--user",
      "bob",
      "--hours",
      hours,
      "--time-zone",
      "Pacific/Kiritimati"
    )
    expect(granted).toMatchObject({ code: 0 })
    await subscribe()
  })

  it("refuses roles and times that make no sense, and deletes a role with its grants", async () => {
    const rule = { effect: "allow", action: "all", filter: "#" }
    const answers = await Promise.all([
      api("POST", "acl/rules", { ...rule, who: { role: "typo" } }),
      api("POST", "acl/rules", { ...rule, validity: { hours: "always" } }),
      api("PUT", "roles/office", { validity: { hours: "Mon 08:00-09:00", timeZone: "Mars/Olympus" } }),
      api("PUT", "roles/office/grants/team/x", {}),
      api("DELETE", "roles/office")
    ])
    expect(answers.map(({ status }) => status)).toEqual([404, 400, 400, 400, 409])
    await set("PUT", "roles/manage/grants/user/bob")
    await set("DELETE", "roles/manage")
    expect(await set("PUT", "roles/manage")).toMatchObject({ grantCount: 0 })
    const asked = { action: "subscribe", target: "office/a", user: "alice" }
    expect([await set("POST", "acl/try", asked), await set("POST", "acl/try", { ...asked, groups: ["staff"] })]).toMatchObject([
      { allowed: false },
      { allowed: true }
    ])
  })

  it("accepts generated device secrets in every protocol, until they are rotated", async () => {
    const { stdout } = await command("user", "devices", "--prefix", "meter-", "--count", "3")
    expect(stdout).toMatch(/^name,secret\n(meter-\d,emqd_[\w-]{43}\n){3}$/)
    const [name = "", secret = ""] = stdout.split("\n")[1]?.split(",") ?? []
    expect(await accepted(name, secret)).toEqual(all)
    await expect(mqtt({ username: "meter-2", password: secret })).rejects.toMatchObject({ code: 0x86 })
    const ended = disconnected(await mqtt({ username: name, password: secret }))
    expect((await set("POST", "devices", { names: [name] })).skipped).toHaveLength(1)
    const { devices, skipped } = await set("POST", "devices", { names: [name, "root", "a:b"], rotate: true })
    expect(skipped).toMatchObject([{ name: "root" }, { name: "a:b" }])
    expect(await ended).toBe(0x87)
    await mqtt({ username: name, password: devices[0].secret })
    expect(broker.output).not.toContain("emqd_")
  })

  describe("as a provider", () => {
    const providerOf = (more: Partial<LdapProvider.LdapProviderOptions> = {}, nowMs = Date.now) => {
      const { "auth.ldap.userBase": userBase, "auth.ldap.userFilter": userFilter, "auth.ldap.caFile": caFile } = ldap.settings
      const provider = LdapProvider.make(
        { urls: [ldap.tlsUrl], authorities: readFileSync(caFile, "utf8"), userBase, userFilter, ...more },
        nowMs
      )
      const others = { tenant: "default", clientId: "c", address: "", certificateCommonName: undefined }
      return (username: string, password = `${username}-secret`) =>
        Effect.runPromise(
          Effect.match(provider.identify({ ...others, username, password: Buffer.from(password) }), {
            onSuccess: (identity) => identity?.expiresAtMs ?? identity?.user ?? "unknown",
            onFailure: ({ reason }) => reason
          })
        )
    }

    it("refuses an empty password and a disabled entry, and takes a name as text", async () => {
      const logIn = providerOf()
      const outcomes = [
        logIn("bob"),
        logIn("bob", ""),
        logIn("dave"),
        logIn("bo*", "bob-secret"),
        logIn("bob)(uid=*", "bob-secret")
      ]
      expect(await Promise.all(outcomes)).toEqual(["bob", "bad-credentials", "unknown", "unknown", "unknown"])
    })

    it("follows a user by its account or else by the password, and a look-up is no login", async () => {
      const { "auth.ldap.bindDn": dn, "auth.ldap.groupBase": groupBase, "auth.ldap.userBase": userBase } = ldap.settings
      const usual = { urls: [ldap.tlsUrl], authorities: readFileSync(ldap.certificates.caFile, "utf8"), userBase, groupBase }
      const withAccount = LdapProvider.make({ ...usual, account: { dn, password: "broker-secret" } })
      const follow = (provider: typeof withAccount, password: string) =>
        Effect.runPromise(
          Effect.catch(provider.follow?.("carol", Buffer.from(password)) ?? Effect.die("it cannot follow"), Effect.succeed)
        )
      expect(await follow(withAccount, "old")).toMatchObject({ groups: ["admins"] })
      expect(await follow(LdapProvider.make(usual), "carol-secret")).toMatchObject({ groups: ["admins"] })
      expect(await follow(LdapProvider.make(usual), "old")).toMatchObject({ reason: "bad-credentials" })
      const empty = { tenant: "default", clientId: "c", address: "", certificateCommonName: undefined, password: Buffer.alloc(0) }
      expect(await Effect.runPromise(Effect.isFailure(withAccount.identify({ ...empty, username: "carol" })))).toBe(true)
    })

    it("finds all groups of a user who has more than the server's size limit", async () => {
      const { "auth.ldap.groupBase": groupBase, "auth.ldap.userBase": userBase } = ldap.settings
      const authorities = readFileSync(ldap.certificates.caFile, "utf8")
      const provider = LdapProvider.make({ urls: [ldap.tlsUrl], authorities, userBase, groupBase, timeoutMs: 50_000 })
      const identity = await Effect.runPromise(provider.follow?.("erin", Buffer.from("erin-secret")) ?? Effect.succeed(undefined))
      expect(identity?.groups).toHaveLength(1100)
    })

    it("refuses a user who has more groups than the limit", async () => {
      const { "auth.ldap.groupBase": groupBase } = ldap.settings
      expect(await providerOf({ groupBase, groupsMax: 1, timeoutMs: 50_000 })("erin")).toBe("not-authorized")
    })

    it("gives a login an end, if it is told to", async () => {
      expect(await providerOf({ loginMinutes: 2 }, () => 1000)("bob")).toBe(121_000)
    })

    it("trusts only its authorities, and tries the next server", async () => {
      for (const url of [ldap.tlsUrl, ldap.startTlsUrl])
        expect(await providerOf({ urls: [url], authorities: undefined })("bob")).toBe("unavailable")
      expect(await providerOf({ urls: [`ldap://127.0.0.1:${await freePort()}`, ldap.tlsUrl] })("bob")).toBe("bob")
    })

    it("remembers so many logins for so long, and gives up on a server that hangs", async () => {
      let nowMs = 0
      const logIn = providerOf({ cachedMax: 1, timeoutMs: 1000, concurrencyMax: 1, waitingMax: 1 }, () => nowMs)
      expect([await logIn("alice"), await logIn("bob")]).toEqual(["alice", "bob"])
      ldap.signal("SIGSTOP")
      onTestFinished(() => ldap.signal("SIGCONT"))
      const outcomes = [logIn("alice"), logIn("bob", "wrong"), logIn("carol"), logIn("bob")]
      expect(await Promise.all(outcomes)).toEqual(["unavailable", "unavailable", "unavailable", "bob"])
      nowMs = 60_000
      ldap.signal("SIGCONT")
      await ldap.kill9()
      expect(await logIn("bob")).toBe("unavailable")
      await ldap.resume()
    })
  })

  it("serves others while it is down, and sends no password in clear when it is back", async () => {
    const connected = await mqtt(as("alice"))
    await set("PUT", "roles/manage", { adminRole: "viewer" })
    await set("PUT", "roles/manage/grants/group/admins")
    const { token } = (await api("POST", "sign-in", { user: "carol", password: "carol-secret" }, "")).body
    await ldap.kill9()
    expect((await api("GET", "status", undefined, token)).status).toBe(200)
    await expect(mqtt(as("alice"))).rejects.toMatchObject({ code: 0x88 })
    await mqtt({ username: "root", password: "root's own" })
    await connected.publishAsync("office/a", "x", { qos: 1 })
    await ldap.resume()
    await until(
      () =>
        mqtt(as("alice")).then(
          () => true,
          () => false
        ),
      "alice is accepted again"
    )
    expect(ldap.log).toMatch(/BIND dn="uid=alice.* ssf=[1-9]/)
    expect(ldap.log).not.toMatch(/BIND .* ssf=0/)
  })
})
