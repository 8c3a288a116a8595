import { expect, it } from "vitest"
import { World } from "./World.js"

const backup = { url: "s3://bucket/mq", endpoint: "https://s3.example.com", schedule: "@daily", keep: 3 }
const base = {
  image: "first",
  replicationFactor: 1,
  deletionPolicy: "Retain",
  nodes: { replicas: 1 },
  brokers: { replicas: 0 },
  backup
} as const

it.each([
  [{ clientsSecret: "clients", nodesSecret: "nodes" }, "clients"],
  [{ nodesSecret: "nodes" }, "nodes"]
])("with %j, the backup job uses TLS and gets only the certificate", (tls, secret) => {
  const world = new World({ ...base, tls }).settle()
  const job = JSON.stringify(world.all("CronJob"))
  expect(job).toMatch(/"--node","https:\/\/mq-1-0\.[\w.-]+:9643"/)
  expect(job).toContain(`{"secretName":"${secret}","items":[{"key":"tls.crt","path":"tls.crt"}]}`)
  expect(JSON.stringify(world.all("StatefulSet"))).toContain(`admin.tls.certFile=/etc/effectmq/${secret}-tls/tls.crt`)
})
