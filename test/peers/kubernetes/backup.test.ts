/**
 * A cluster of three is backed up to MinIO by its CronJob, and a second cluster is restored from that.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { minioKeys, startMinio } from "../s3/MinioServer.js"
import { conditionOf, patient, Stage } from "./Stage.js"

const stage = new Stage()
const common = { config: patient, service: { type: "NodePort" } }

const connect = async (cluster: string) => {
  await stage.reaches(`effectmqclusters/${cluster}`)
  await stage.reaches(`users/${cluster}-admin`)
  const login = { username: "admin", password: await stage.secret(`${cluster}-admin-credentials`, "password") }
  return connectAsync({ host: "127.0.0.1", port: (await stage.ports(cluster)).mqtt, reconnectPeriod: 0, ...login })
}

/** Stands in for the agent of EKS Pod Identity. Returns the pod template that points to it. */
const startIdentityAgent = async () => {
  const keys = JSON.stringify({ AccessKeyId: minioKeys.accessKeyId, SecretAccessKey: minioKeys.secretAccessKey })
  const agent = createServer((_, response) => response.end(keys)).listen(0, "127.0.0.1")
  onTestFinished(() => void agent.close())
  await once(agent, "listening")
  const env = [
    { name: "AWS_CONTAINER_CREDENTIALS_FULL_URI", value: `http://127.0.0.1:${(agent.address() as AddressInfo).port}/` }
  ]
  return { spec: { containers: [{ name: "effectmq", env }] } }
}

it("restores the messages and topics of a scheduled backup into a new cluster", async () => {
  const minio = await startMinio()
  onTestFinished(minio.stop)
  await minio.put("/backups")
  const stringData = { AWS_ACCESS_KEY_ID: minioKeys.accessKeyId, AWS_SECRET_ACCESS_KEY: minioKeys.secretAccessKey }
  await stage.plane.api("POST", "secrets", { metadata: { name: "s3" }, stringData })
  const bucket = { endpoint: minio.endpoint, credentialsSecret: "s3" }
  // The backup uses a role, and the restore uses keys.
  const backup = {
    endpoint: minio.endpoint,
    podTemplate: await startIdentityAgent(),
    url: "s3://backups/old",
    schedule: "* * * * *",
    keep: 1,
    suspend: true
  }
  await stage.install("old", { cluster: { ...common, backup } })
  await stage.declare("Topic", "orders", { cluster: "old", partitions: 6 })
  const writer = await connect("old")
  const topics = Array.from({ length: 40 }, (_, at) => `kept/${at}`)
  for (const topic of topics) await writer.publishAsync(topic, topic, { qos: 1, retain: true })
  await writer.endAsync()
  await stage.reaches("topics/orders")

  await stage.plane.api("PATCH", "effectmqclusters/old", { spec: { backup: { suspend: false } } })
  await stage.until("effectmqclusters/old", (found) => conditionOf(found, "BackedUp").status === "True")
  await stage.plane.helm(["uninstall", "old"])
  await stage.until("pods", ({ items }) => items.length === 0)
  const url = [...stage.kubelet.containers.logs.values()]
    .join()
    .match(/s3:\/\/backups\/old\/\S+Z/g)
    ?.at(-1)

  await stage.install("new", { cluster: { ...common, restore: { ...bucket, url } } })
  const reader = await connect("new")
  const heard = new Set<string>()
  await new Promise((resolve) =>
    reader.subscribe("kept/#").on("message", (_, payload) => heard.add(String(payload)).size === topics.length && resolve(true))
  )
  await reader.endAsync()
  expect([...heard].sort()).toEqual(topics.sort())
  expect(await stage.admin("new", "/topics/orders")).toMatchObject({ partitions: 6 })
})
