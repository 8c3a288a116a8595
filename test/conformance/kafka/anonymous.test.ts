/** A broker with `auth.allowAnonymous` and without logins: what its Kafka clients may change. */
import kafkajs from "kafkajs"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"

const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, Kafka, logLevel, ResourcePatternTypes } = kafkajs

const succeeds = async (request: Promise<unknown>) => (await Promise.allSettled([request]))[0].status === "fulfilled"

it("anonymous clients manage the topics that the ACL leaves open, until there is a user", async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
  onTestFinished(() => broker.remove())
  const brokers = [`127.0.0.1:${broker.kafkaPort}`]
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).admin()
  await admin.connect()
  onTestFinished(() => admin.disconnect())
  const api = async (method: string, path: string, body?: object) =>
    (await fetch(`${broker.adminUrl}/api/v1/${path}`, { method, body: body === undefined ? null : JSON.stringify(body) })).status
  const mayManage = async (topic: string, mqttFilter?: string) => {
    await api("PUT", `topics/${topic}`, mqttFilter === undefined ? undefined : { mqttFilter })
    const grown = await succeeds(admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] }))
    await succeeds(admin.deleteTopics({ topics: [topic] }))
    expect(await api("GET", `topics/${topic}`), topic).toBe(grown ? 404 : 200)
    return grown
  }
  const addRule = (effect: string, action: string, filter: string) =>
    api("POST", "acl/rules", { effect, action, filter, who: {} })

  expect(await mayManage("scratch")).toBe(true)
  await addRule("deny", "publish", "read-only")
  await addRule("deny", "subscribe", "write-only")
  expect([await mayManage("read-only"), await mayManage("write-only"), await mayManage("other")]).toEqual([false, false, true])
  await addRule("deny", "publish", "meters/+/total")
  expect([await mayManage("meters", "meters/#"), await mayManage("lamps", "lamps/#")]).toEqual([false, true])

  const everybody = { principal: "User:*", host: "*", resourcePatternType: ResourcePatternTypes.LITERAL }
  const grant = { operation: AclOperationTypes.ALL, permissionType: AclPermissionTypes.ALLOW }
  const acl = [{ ...everybody, ...grant, resourceType: AclResourceTypes.TOPIC, resourceName: "read-only" }]
  expect(await succeeds(admin.createAcls({ acl }))).toBe(false)

  await addRule("allow", "all", "granted")
  await api("PUT", "acl/default", { effect: "deny" })
  expect(await mayManage("granted")).toBe(false)
  await api("PUT", "acl/default", { effect: "allow" })

  await api("PUT", "users/ann", { password: "secret" })
  expect(await mayManage("with-user")).toBe(false)
  await api("DELETE", "users/ann")
  expect(await mayManage("after-user")).toBe(false)
})
