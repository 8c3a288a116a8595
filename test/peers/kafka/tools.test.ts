/**
 * Kafka's own tools manage EffectMQ, logged in with SCRAM.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { startEffectMq } from "./KafkaPeer.js"
import { startToolShell } from "./ToolShell.js"

let ours: Awaited<ReturnType<typeof startEffectMq>>
let shell: Awaited<ReturnType<typeof startToolShell>>

const loginFile = (user: string, mechanism: string) => {
  const file = join(shell.folder, `${user}.properties`)
  const jaas = `org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="secret";`
  writeFileSync(file, `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=${mechanism}\nsasl.jaas.config=${jaas}`)
  return file
}

beforeAll(async () => {
  ours = await startEffectMq({ "auth.defaultAcl": "deny" })
  shell = await startToolShell()
  const body = JSON.stringify({ password: "secret", superuser: true, role: "administrator" })
  await fetch(`${ours.broker.adminUrl}/api/v1/users/root`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body
  })
})
afterAll(async () => {
  await shell?.stop()
  await ours?.stop()
})

const toolOf =
  (mainClass: string, user = "root", mechanism = "SCRAM-SHA-256") =>
  (line: string) =>
    shell.run(
      mainClass,
      "--bootstrap-server",
      `127.0.0.1:${ours.port}`,
      "--command-config",
      loginFile(user, mechanism),
      ...line.split(" ")
    )

const topicCommand = "org.apache.kafka.tools.TopicCommand"
const topics = toolOf(topicCommand)
const configs = toolOf("org.apache.kafka.tools.ConfigCommand")
const acls = toolOf("org.apache.kafka.tools.AclCommand")
const quorum = toolOf("org.apache.kafka.tools.MetadataQuorumCommand")

it("kafka-topics", async () => {
  await topics("--create --topic orders --partitions 2 --config compression.type=zstd")
  await topics("--alter --topic orders --partitions 3")
  expect(await topics("--describe --topic orders")).toMatch(/PartitionCount: 3.*compression.type=zstd/)
  await expect(topics("--create --topic wrong --config max.message.bytes=999999999")).rejects.toThrow("max.message.bytes must be")
  await topics("--delete --topic orders")
  expect(await topics("--list")).not.toContain("orders")
})

it.each([
  ["--entity-type topics --entity-name tuned", "min.cleanable.dirty.ratio", "0.1"],
  ["--entity-type brokers --entity-default", "message.max.bytes", "2000000"],
  ["--entity-type groups --entity-name billing", "consumer.session.timeout.ms", "50000"],
  ["--entity-type users --entity-name root", "producer_byte_rate", "1024"],
  ["--entity-type clients --entity-default", "consumer_byte_rate", "2048"],
  ["--entity-type users --entity-default --entity-type clients --entity-name app", "consumer_byte_rate", "4096"]
])("kafka-configs %s", async (entity, name, value) => {
  await topics("--create --if-not-exists --topic tuned")
  await configs(`${entity} --alter --add-config ${name}=${value}`)
  expect(await configs(`${entity} --describe`)).toContain(`${name}=${value}`)
  await configs(`${entity} --alter --delete-config ${name}`)
  expect(await configs(`${entity} --describe`)).not.toContain(name)
})

it("kafka-configs shows all configs of a broker, and gives the reason for a refusal", async () => {
  const all = await configs("--entity-type brokers --entity-name 1 --describe --all")
  for (const config of ["num.partitions=1", "broker.id=1", "log.cleanup.policy=delete"]) expect(all).toContain(config)
  expect(all).toMatch(/advertised\.listeners=\w+:\/\/127\.0\.0\.1:\d+/)
  await expect(configs("--entity-type users --entity-name root --alter --add-config request_percentage=5")).rejects.toThrow(
    "the quotas are"
  )
  await expect(configs("--entity-type brokers --entity-default --alter --add-config num.io.threads=5")).rejects.toThrow(
    "cannot be set here"
  )
})

it("a user of kafka-configs gets its rights from kafka-acls", async () => {
  await configs("--entity-type users --entity-name ann --alter --add-config SCRAM-SHA-512=[iterations=8192,password=secret]")
  expect(await configs("--entity-type users --describe")).toMatch(/'ann' are SCRAM-SHA-512=iterations=8192/)
  const asAnn = toolOf(topicCommand, "ann", "SCRAM-SHA-512")
  await expect(asAnn("--create --topic ann-a")).rejects.toThrow("not authorized to create this topic")
  const rights =
    "--allow-principal User:ann --producer --consumer --topic ann- --group ann- --transactional-id ann- --resource-pattern-type prefixed"
  await acls(`--add ${rights}`)
  await acls("--add --allow-principal User:ann --operation IdempotentWrite --cluster")
  await asAnn("--create --topic ann-a")
  expect((await asAnn("--list")).match(/^(ann-a|tuned)$/gm)).toEqual(["ann-a"])
  expect((await acls("--list --topic ann-a --resource-pattern-type match")).match(/operation=\w+/g)?.sort()).toEqual(
    ["CREATE", "DESCRIBE", "READ", "WRITE"].map((name) => `operation=${name}`)
  )
  await acls(`--remove --force ${rights}`)
  expect((await acls("--list")).match(/operation=\w+/g)).toEqual(["operation=IDEMPOTENT_WRITE"])
  await configs("--entity-type users --entity-name ann --alter --delete-config SCRAM-SHA-512")
  await expect(asAnn("--list")).rejects.toThrow("wrong password")
})

it("kafka-metadata-quorum", async () => {
  expect(await quorum("describe --status")).toMatch(/LeaderId:\s+1\n.*MaxFollowerLag:\s+0/s)
  expect(await quorum("describe --replication")).toMatch(/^1\s.*Leader/m)
})
