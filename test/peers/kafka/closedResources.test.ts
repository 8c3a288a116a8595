/**
 * Apache Kafka and EffectMQ both allow what has no ACL, and get the same ACL. Each must close the same topics to a user that it does not name.
 */
import { afterAll, beforeAll, expect, it } from "vitest"
import { RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { until } from "../../support/Until.js"
import { startEffectMq, startKafka } from "./KafkaPeer.js"

const topicAuthorizationFailed = 29
const brokers: Array<{ readonly port: number; readonly stop: () => Promise<void> }> = []

const logIn = async (port: number, user: string): Promise<RawKafkaClient> => {
  const client = await RawKafkaClient.open(port)
  await client.call("SaslHandshake", 1, { mechanism: "PLAIN" })
  expect((await client.call("SaslAuthenticate", 1, { authBytes: Buffer.from(`\0${user}\0secret`) })).errorCode).toBe(0)
  return client
}

beforeAll(async () => {
  const users = 'username="admin" password="secret" user_admin="secret" user_bob="secret"'
  brokers.push(
    await startKafka([
      "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
      "inter.broker.listener.name=PLAINTEXT",
      "sasl.enabled.mechanisms=PLAIN",
      "sasl.mechanism.inter.broker.protocol=PLAIN",
      `listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${users};`,
      "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "allow.everyone.if.no.acl.found=true",
      "super.users=User:admin;User:ANONYMOUS"
    ])
  )
  const ours = await startEffectMq({})
  brokers.push(ours)
  for (const name of ["admin", "bob"]) {
    const body = JSON.stringify({ password: "secret", superuser: name === "admin" })
    const { adminHeaders: headers, adminUrl } = ours.broker
    expect((await fetch(`${adminUrl}/api/v1/users/${name}`, { method: "PUT", headers, body })).status).toBe(201)
  }
})

afterAll(async () => {
  for (const { stop } of brokers) await stop()
})

it.each([
  ["a grant of Write to alice", "a-topic", { resourceName: "a-topic" }, true],
  ["a grant of Read to bob", "b-topic", { resourceName: "b-topic", principal: "User:bob", operation: 3 }, true],
  ["a denial for alice", "c-topic", { resourceName: "c-topic", permissionType: 2 }, true],
  ["a grant on a prefix", "d-topic", { resourceName: "d-", resourcePatternType: 4 }, true],
  ["a grant on another topic", "e-topic", { resourceName: "e-" }, false],
  ["a grant on a group of that name", "f-topic", { resourceName: "f-topic", resourceType: 3, operation: 3 }, false],
  ["a grant of Describe on all topics", "g-topic", { resourceName: "*", operation: 8 }, true]
])("bob writes after %s", async (_, name, acl, isClosed) => {
  const usual = { resourceType: 2, resourcePatternType: 3, principal: "User:alice", host: "*", operation: 4, permissionType: 3 }
  for (const { port } of brokers) {
    const [admin, bob] = [await logIn(port, "admin"), await logIn(port, "bob")]
    expect((await admin.call("CreateAcls", 3, { creations: [{ ...usual, ...acl }] })).results[0].errorCode).toBe(0)
    // Kafka applies changes in order, so the ACL holds once the topic can be used.
    await admin.call("CreateTopics", 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1 }], timeoutMs: 20_000 })
    await until(async () => (await admin.produced(name, 1)) === 0, "the topic has a leader", 60_000)
    expect(await bob.produced(name, 1)).toBe(isClosed ? topicAuthorizationFailed : 0)
    for (const { socket } of [admin, bob]) socket.destroy()
  }
})
