/**
 * The other shapes of a cluster, its topics and users, and what is kept when resources are deleted.
 */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { connectAsync, type IClientOptions } from "mqtt"
import { describe, expect, it, onTestFinished } from "vitest"
import { until } from "../../support/Until.js"
import type { Json } from "./ControlPlane.js"
import { conditionOf, patient, Stage } from "./Stage.js"

const stage = new Stage()
const service = { type: "NodePort" }

const connect = async (cluster: string, options: IClientOptions = {}, port = "mqtt") => {
  const login = { username: "admin", password: await stage.secret(`${cluster}-admin-credentials`, "password") }
  return connectAsync({ host: "127.0.0.1", port: (await stage.ports(cluster))[port], reconnectPeriod: 0, ...login, ...options })
}

const retain = async (cluster: string, options?: IClientOptions, port?: string) => {
  const client = await connect(cluster, options, port)
  await client.publishAsync("kept", cluster, { qos: 1, retain: true })
  await client.endAsync()
}

const retained = async (cluster: string) => {
  const client = await connect(cluster)
  const payload = await new Promise((resolve) => client.subscribe("kept").on("message", (_, got) => resolve(String(got))))
  await client.endAsync()
  return payload
}

const gone = (plural: string, cluster: string) =>
  until(async () => (await stage.names(plural, cluster)).length === 0, `no ${plural}`, 90_000)

describe("one node", () => {
  const resource = "effectmqclusters/one"
  const install = (replicas: number, deletionPolicy = "Retain") =>
    stage.install("one", { cluster: { nodes: { replicas }, config: patient, service, deletionPolicy } })

  it("lets in the generated user, and nobody else", async () => {
    await install(1)
    await stage.reaches(resource)
    await stage.reaches("users/one-admin")
    await retain("one")
    await expect(connect("one", { password: "wrong" })).rejects.toThrow("refused")
  })

  it("is not changed in ways that the definition forbids", async () => {
    const patch = (spec: object) => stage.plane.api("PATCH", resource, { spec })
    await expect(patch({ nodes: { replicas: 2 } })).rejects.toThrow("Unsupported value")
    await expect(patch({ tls: { nodesSecret: "any" } })).rejects.toThrow("cannot be turned on or off")
    await expect(
      patch({ nodes: null, meta: { replicas: 1 }, journals: { replicas: 1 }, brokers: { replicas: 1 } })
    ).rejects.toThrow("cannot change")
  })

  it("creates and changes topics, and deletes only those that say so", async () => {
    await stage.declare("Topic", "kept", {
      cluster: "one",
      name: "Orders_v1",
      partitions: 2,
      settings: { "segment.ms": "60000" }
    })
    await stage.declare("Topic", "brief", { cluster: "one", deletionPolicy: "Delete" })
    await stage.declare("Topic", "wrong", { cluster: "one", engine: "tape" })
    await stage.reaches("topics/kept")
    await stage.plane.api("PATCH", "topics/kept", { spec: { partitions: 4, retentionMs: 86_400_000 } })
    await stage.reaches("topics/kept")
    await stage.plane.api("PATCH", "topics/kept", { spec: { partitions: 3 } })
    await stage.reaches("topics/kept", "WouldLoseData")
    expect(conditionOf(await stage.reaches("topics/wrong", "Failed"), "Ready").message).toContain("tape")
    await stage.reaches("topics/brief")
    expect(await stage.admin("one", "/topics/brief")).toBeDefined()
    for (const name of ["kept", "brief", "wrong"]) await stage.plane.api("DELETE", `topics/${name}`)
    await stage.until("topics", ({ items }) => items.length === 0)
    expect(await stage.admin("one", "/topics/brief")).toBeUndefined()
    expect(await stage.admin("one", "/topics/Orders_v1")).toMatchObject({ partitions: 4, retentionMs: 86_400_000 })
  })

  it("takes a user's password from a Secret once that exists", async () => {
    await stage.declare("User", "alice", {
      cluster: "one",
      passwordSecret: { name: "alice" },
      role: "viewer",
      deletionPolicy: "Delete"
    })
    await stage.reaches("users/alice", "NoPassword")
    await stage.plane.api("POST", "secrets", { metadata: { name: "alice" }, stringData: { password: "sésame" } })
    await stage.reaches("users/alice")
    await retain("one", { username: "alice", password: "sésame" })
    await stage.plane.api("DELETE", "users/alice")
    await stage.until("users", ({ items }) => items.length === 1)
    expect(await stage.admin("one", "/users/alice")).toBeUndefined()
  })

  it("has an operator that gives its lease back when it is stopped", async () => {
    const { kubelet } = stage
    const { isStuck } = kubelet
    const [operator] = kubelet.matching({ "app.kubernetes.io/name": "effectmq-operator" })
    // A restarted operator would take the lease again.
    kubelet.isStuck = (pod) => pod.metadata.uid === operator?.pod.metadata.uid
    onTestFinished(() => {
      kubelet.isStuck = isStuck
    })
    operator?.child?.kill("SIGTERM")
    await stage.until("leases/effectmq-operator", ({ spec }) => !spec.holderIdentity)
  })

  it("keeps its data over uninstall and install, and grows to three replicas", async () => {
    await stage.plane.helm(["uninstall", "one"])
    await gone("pods", "one")
    expect(await stage.names("persistentvolumeclaims", "one")).toEqual(["one-1"])
    await install(3)
    await stage.reaches(resource)
    expect(await retained("one")).toBe("one")
    expect(new Set((await stage.admin("one", "/cluster/groups")).map(({ inSync }: Json) => inSync.length))).toEqual(new Set([3]))
  })

  it("stops an upgrade at the first node that does not start, and takes it back", async () => {
    const setImage = (image: string) => stage.plane.api("PATCH", resource, { spec: { image } })
    await setImage("effectmq:missing")
    await stage.until(resource, (found) => /2 nodes wait for their restart/.test(conditionOf(found, "Ready").message))
    await stage.until("poddisruptionbudgets/one", ({ spec }) => spec.minAvailable === 3)
    const others = stage.kubelet.matching({ "effectmq.io/cluster": "one" })
    await setImage("effectmq:0.11.0")
    await stage.reaches(resource)
    expect(others.map(({ isReady, isStopping }) => isReady && !isStopping)).toEqual([true, true])
  })

  it("deletes its volumes and secrets where it says so", async () => {
    await install(3, "Delete")
    await stage.until(resource, ({ metadata }) => metadata.finalizers !== undefined)
    await stage.plane.helm(["uninstall", "one"])
    for (const plural of ["pods", "persistentvolumeclaims", "secrets", "configmaps", "services"]) await gone(plural, "one")
  })
})

describe("separate roles with TLS", () => {
  const resource = "effectmqclusters/apart"
  const roles = async () => (await stage.admin("apart", "/cluster")).nodes.map((node: Json) => node.roles.join())

  it("serve clients, with as many brokers as the autoscaler asks for", async () => {
    const folder = stage.kubelet.containers.volume("certificate")
    const subject = ["-subj", "/CN=apart", "-addext", "subjectAltName=DNS:*.apart-nodes.default.svc,IP:127.0.0.1"]
    spawnSync("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key", "-out", "crt", ...subject], {
      cwd: folder
    })
    const [crt, key] = ["crt", "key"].map((name) => readFileSync(join(folder, name), "utf8")) as [string, string]
    await stage.plane.api("POST", "secrets", {
      metadata: { name: "tls" },
      stringData: { "tls.crt": crt, "tls.key": key, "ca.crt": crt }
    })
    const tls = { clientsSecret: "tls", nodesSecret: "tls" }
    const cluster = { separateRoles: true, meta: { replicas: 1 }, config: patient, service, tls }
    await stage.install("apart", { cluster, autoscaling: { enabled: true, minReplicas: 1 } })
    await stage.reaches(resource)
    await stage.reaches("users/apart-admin")
    expect(await roles()).toEqual(["meta", "journal", "journal", "journal", "broker"])
    await retain("apart", { protocol: "mqtts", ca: crt }, "mqtt-tls")

    await stage.install("apart", { cluster, autoscaling: { enabled: true, minReplicas: 2 } })
    await stage.until(`${resource}/scale`, ({ status }) => status.replicas === 2)
    await stage.reaches(resource)
    expect(new Set((await stage.admin("apart", "/cluster/groups")).map(({ owner }: Json) => owner))).toEqual(new Set([5, 6]))

    await stage.install("apart", { cluster, autoscaling: { enabled: true, minReplicas: 1, maxReplicas: 1 } })
    await stage.until(`${resource}/scale`, ({ status }) => status.replicas === 1)
    await stage.reaches(resource)
    expect(await roles()).toHaveLength(5)
    expect(await retained("apart")).toBe("apart")
  })
})
