import * as fc from "fast-check"
import { expect, it } from "vitest"
import { bytesOf, type KubeObject } from "../src/core/Objects.js"
import type { ClusterSpec } from "../src/core/Resources.js"
import { World } from "./World.js"

const base = { image: "first", replicationFactor: 3, deletionPolicy: "Retain", brokers: { replicas: 0 } } as const
const running = (spec: Partial<ClusterSpec> = { nodes: { replicas: 3 } }) => new World({ ...base, ...spec }).settle()
const change = (world: World, spec: Partial<ClusterSpec>) => {
  world.spec = { ...world.spec, ...spec }
  return world.settle()
}
const names = (world: World, kind: string) => world.all(kind).map(({ metadata }) => metadata.name)
const text = (world: World, kind: string) => JSON.stringify(world.all(kind))

it("reaches every declared state without losing data or quorum, wherever the operator is killed", async () => {
  const wish = fc.record({
    nodes: fc.constantFrom(1, 3, 4, 5, 7),
    brokers: fc.nat(2),
    image: fc.constantFrom("first", "second"),
    kills: fc.array(fc.nat(4), { maxLength: 25, size: "max" })
  })
  const property = fc.property(fc.array(wish, { minLength: 1, maxLength: 3 }), (wishes) => {
    const world = running()
    for (const { brokers, image, kills, nodes } of wishes) {
      world.spec = { ...base, image, nodes: { replicas: nodes }, brokers: { replicas: brokers } }
      for (const stepsMax of kills) world.pass(stepsMax)
    }
    world.settle()
    const { brokers, nodes } = wishes.at(-1) as (typeof wishes)[number]
    expect(world.conditionOf("Ready")?.reason).toBe(nodes === 1 ? "WouldLoseQuorum" : "Ready")
    if (nodes > 1)
      expect([world.parts.size, world.all("Pod").length, world.all("PersistentVolumeClaim").length]).toEqual([
        nodes + brokers,
        nodes + brokers,
        nodes
      ])
  })
  await fc.assert(property, { numRuns: 15 })
})

it("replicates and balances a single node that grows", () => {
  const world = change(running({ nodes: { replicas: 1 } }), { nodes: { replicas: 3 } })
  expect(world.calls.slice(-2)).toEqual(["POST /cluster/replicate", "POST /cluster/balance"])
  expect(world.replicas.map((group) => group.length)).toEqual([3, 3, 3])
})

it("keeps zones even as it grows and shrinks", () => {
  const world = running({ nodes: { replicas: 3 }, zones: ["a", "b"] })
  change(change(world, { nodes: { replicas: 6 }, zones: ["a", "b", "c"] }), { nodes: { replicas: 3 } })
  expect(
    text(world, "StatefulSet")
      .match(/(?<=node.rack=)./g)
      ?.sort()
  ).toEqual(["a", "b", "c"])
})

it("replaces a node that has lost its volume under another number, in its zone", () => {
  const world = running({ nodes: { replicas: 3 }, zones: ["a", "b", "c"] })
  world.loseVolume(2)
  expect(world.settle().plan.status).toMatchObject({ nodes: [{ id: 1 }, { id: 3 }, { id: 4, zone: "b" }] })
})

it("does not remove the lost node that had the only copy", () => {
  const world = running({ nodes: { replicas: 3 }, replicationFactor: 1 })
  const id = world.replicas[0]?.[0] as number
  world.loseVolume(id)
  expect(world.settle().conditionOf("Refused")?.message).toContain(`effectmq cluster remove ${id}`)
  expect(world.parts.has(id)).toBe(true)
})

it("stops an upgrade at a node that does not start, and takes it back without touching the others", () => {
  const world = change(running(), { image: "broken" })
  expect(text(world, "StatefulSet").match(/"broken"/g)).toHaveLength(1)
  expect(text(world, "PodDisruptionBudget")).toContain('"minAvailable":3')
  const others = world.all("Pod").slice(0, 2)
  expect(change(world, { image: "first" }).conditionOf("Ready")?.status).toBe("True")
  expect(text(world, "PodDisruptionBudget")).toContain('"minAvailable":2')
  expect(others.filter((pod) => world.all("Pod").includes(pod))).toHaveLength(2)
})

it.each<Partial<ClusterSpec>>([
  { nodes: { replicas: 3 } },
  { meta: { replicas: 3 }, journals: { replicas: 3 }, brokers: { replicas: 1 } }
])("finishes an upgrade that needs a full stop once the StatefulSets are deleted, and keeps the volumes: %j", (pools) => {
  const world = change(running(pools), { image: "migrating" })
  expect(text(world, "StatefulSet").match(/"migrating"/g)).toHaveLength(1)
  const [claims, sets] = [world.all("PersistentVolumeClaim"), names(world, "StatefulSet").sort()]
  expect(world.deleteStatefulSets().settle().conditionOf("Ready")?.status).toBe("True")
  expect(text(world, "Pod").match(/"migrating"/g)).toHaveLength(sets.length)
  expect([world.all("PersistentVolumeClaim"), names(world, "StatefulSet").sort()]).toEqual([claims, sets])
})

it("does not restart the last working node when a failing image has cost the quorum", () => {
  const world = change(running(), { image: "broken" })
  const [survivor] = world.all("Pod")
  world.crash(Number(world.all("Pod")[1]?.metadata.labels?.["effectmq.io/node"]))
  expect(text(world.settle(), "StatefulSet").match(/"broken"/g)).toHaveLength(2)
  expect(change(world, { image: "first" }).conditionOf("Ready")?.status).toBe("True")
  expect(world.all("Pod")).toContain(survivor)
})

it("repairs a cluster whose first image never started", () => {
  const world = running({ nodes: { replicas: 3 }, image: "broken" })
  expect(change(world, { image: "first" }).conditionOf("Ready")?.status).toBe("True")
})

it("keeps as many journal nodes as there are replicas, until the factor is lowered", () => {
  const world = running({ meta: { replicas: 3 }, journals: { replicas: 3 }, brokers: { replicas: 1 } })
  expect(change(world, { journals: { replicas: 1 } }).conditionOf("Refused")?.reason).toBe("WouldLoseData")
  expect(world.all("Pod")).toHaveLength(7)
  expect(change(world, { replicationFactor: 1 }).all("Pod")).toHaveLength(5)
})

it("grows volumes and does not shrink them", () => {
  const world = change(running(), { nodes: { replicas: 3, storage: { size: "1Ti" } } })
  expect(change(world, { nodes: { replicas: 3, storage: { size: "1000Gi" } } }).conditionOf("Refused")?.message).toContain(
    "stays 1Ti"
  )
  expect(text(world, "PersistentVolumeClaim").match(/1Ti/g)).toHaveLength(3)
  expect(["1k", "1.5Ki", "2M", "7"].map(bytesOf)).toEqual([1000, 1536, 2e6, 7])
})

it("refuses settings that are its own, and passes others as they are written", () => {
  const world = change(running(), { config: { "cluster.nodes": "1@other:1" } })
  expect(world.conditionOf("Refused")?.reason).toBe("ReservedSetting")
  change(world, {
    config: { "mqtt.rewrite": [{ action: "publish", source: "x/#", regex: "^x/(.+)$", dest: "$1/$(EFFECTMQ_ADMIN_TOKEN)" }] }
  })
  expect(text(world, "StatefulSet")).toContain("$$1/$$(EFFECTMQ_ADMIN_TOKEN)")
})

it("does not invent a new secret for running nodes", () => {
  const world = running()
  world.objects.delete("Secret/mq-secrets")
  expect(world.settle().conditionOf("Refused")?.reason).toBe("SecretMissing")
})

it("finds its nodes again when the roster is deleted", () => {
  const world = running()
  world.loseVolume(1)
  world.settle().objects.delete("ConfigMap/mq-nodes")
  expect(world.settle().conditionOf("Ready")?.status).toBe("True")
  expect(names(world, "StatefulSet").sort()).toEqual(["mq-2", "mq-3", "mq-4"])
})

it("does not take a volume that is not its own", () => {
  const refused = new World({ ...base, nodes: { replicas: 3 } })
  refused.otherClaims = ["mq-1"]
  expect(refused.settle().conditionOf("Refused")?.reason).toBe("OtherVolume")
  expect(refused.objects.size).toBe(0)
  const world = running()
  world.otherClaims = ["mq-4", "mq-5-1", "db-5"]
  expect(names(change(world, { nodes: { replicas: 4 } }), "PersistentVolumeClaim")).toEqual(["mq-1", "mq-2", "mq-3", "mq-5"])
})

it("begins anew where the volumes of a deleted cluster were still being deleted", () => {
  const world = new World({ ...base, nodes: { replicas: 3 } })
  for (const claim of running().all("PersistentVolumeClaim")) {
    const metadata = { ...claim.metadata, deletionTimestamp: "now" }
    world.objects.set(`PersistentVolumeClaim/${metadata.name}`, { ...claim, metadata })
  }
  world.settle()
  for (const id of [1, 2, 3]) world.loseVolume(id)
  expect(world.settle().conditionOf("Ready")?.status).toBe("True")
})

it("gives each node a load balancer for Kafka, and has it advertise that name", () => {
  const externalKafka = {
    type: "LoadBalancer",
    host: "kafka-{id}.example.com",
    firstNodePort: 30092,
    annotations: { name: "k{id}" }
  } as const
  const world = running({ nodes: { replicas: 3 }, externalKafka })
  expect(world.objects.get("Service/mq-2-kafka")).toMatchObject({
    metadata: { annotations: { name: "k2" } },
    spec: { type: "LoadBalancer", ports: [{ port: 9092 }], selector: { "effectmq.io/node": "2" } }
  })
  expect(JSON.stringify(world.objects.get("StatefulSet/mq-2"))).toMatch(/kafka\.\S*advertised\S*=kafka-2\.example\.com/)
})

it.each([
  ["ClusterIP", [9094, 9095]],
  ["LoadBalancer", [9092, 9093]]
] as const)("gives Kafka clients inside Kubernetes their own listeners, with a Service of type %s", (type, targetPorts) => {
  const externalKafka = { type: "NodePort", firstNodePort: 30092 } as const
  const world = running({ nodes: { replicas: 3 }, externalKafka, service: { type }, tls: { clientsSecret: "clients" } })
  const targetsOf = (service: string) => {
    const { spec } = JSON.parse(JSON.stringify(world.objects.get(`Service/${service}`)))
    const ports: ReadonlyArray<{ name: string; port: number; targetPort?: number }> = spec.ports
    return ports.filter(({ name }) => name.startsWith("kafka")).map(({ port, targetPort = port }) => targetPort)
  }
  expect(["mq", "mq-kafka", "mq-2-kafka"].map(targetsOf)).toEqual([targetPorts, [9094, 9095], [9092, 9093]])
  const pod = JSON.stringify(world.objects.get("StatefulSet/mq-2")).replaceAll("\\", "")
  expect(pod).toMatch(/"name":"inside",[^}]*"port":9094,"tls":false,"advertisedHost":"mq-2-0\.mq-nodes\./)
  expect(pod).toMatch(/"name":"inside-tls",[^}]*"port":9095,"tls":true,"advertisedHost":"mq-2-0\.mq-nodes\./)
  expect(pod).toContain("kafka.advertised.port=30094")
})

it("has a node with Kafka over TLS advertise its name, which a certificate can cover", () => {
  const world = running({ nodes: { replicas: 1 }, tls: { clientsSecret: "clients" } })
  expect(JSON.stringify(world.objects.get("StatefulSet/mq-1"))).toContain("kafka.advertised.host=mq-1-0.mq-nodes.")
})

it("adds RocketMQ's ports where it is turned on, and tells its clients an address that they can reach", () => {
  const rocketMqOf = (config: Record<string, string | boolean>, more: object = {}) => {
    const { objects } = running({ nodes: { replicas: 3 }, config, ...more })
    const found = (name: string, pattern: RegExp) =>
      Array.from(JSON.stringify(objects.get(name)).matchAll(pattern), ([, it]) => it)
    return {
      service: found("Service/mq", /"port":(987\d)/g),
      pod: found("StatefulSet/mq-2", /"containerPort":(987\d)/g),
      settings: found("StatefulSet/mq-2", /"rocketmq\.(?!enabled)([^"]*)"/g)
    }
  }
  const on = { "rocketmq.enabled": true }
  const tls = { clientsSecret: "certificate" }
  expect(rocketMqOf({}, { tls })).toEqual({ service: [], pod: [], settings: [] })
  expect(rocketMqOf(on)).toEqual({
    service: ["9876"],
    pod: ["9876"],
    settings: [expect.stringMatching(/^advertised\.address=mq\.[\w-]+\.svc:9876$/)]
  })
  expect(rocketMqOf({ ...on, "rocketmq.advertised.address": "mq.example.com:9876" }).settings).toEqual([
    "advertised.address=mq.example.com:9876"
  ])
  expect(rocketMqOf(on, { tls })).toEqual({
    service: ["9876", "9877"],
    pod: ["9876", "9877"],
    settings: ["tls.certFile=/etc/effectmq/clients-tls/tls.crt", "tls.keyFile=/etc/effectmq/clients-tls/tls.key"]
  })
  expect(change(running(), { config: { "rocketmq.tcp.port": 1 } }).conditionOf("Refused")?.reason).toBe("ReservedSetting")
})

const data = ["ConfigMap/mq-nodes", ...[1, 2, 3].map((id) => `PersistentVolumeClaim/mq-${id}`), "Secret/mq-secrets"]
const left = (world: World) => [...world.objects.keys()].sort()
const deleting = () => running({ nodes: { replicas: 3 }, deletionPolicy: "Delete" })

it("keeps the data of a deleted cluster, and needs no operator for that", () => {
  for (const world of [running(), change(deleting(), { deletionPolicy: "Retain" })]) {
    expect(world.finalizers).toEqual([])
    expect(left(world.delete())).toEqual(data)
  }
})

it("keeps the data when the policy changes to Retain just before the deletion", () => {
  const world = deleting()
  world.spec = { ...world.spec, deletionPolicy: "Retain" }
  expect(left(world.delete())).toEqual(data)
})

it("deletes the data where it says so, wherever the operator is killed, but not a copy of a volume", () => {
  const world = deleting()
  const [claim] = world.all("PersistentVolumeClaim") as [KubeObject]
  world.objects.set("PersistentVolumeClaim/copy", { ...claim, metadata: { ...claim.metadata, name: "copy" } })
  expect(left(world.delete(1))).toEqual(["PersistentVolumeClaim/copy"])
})

it("keeps the data of nodes that are orphaned", () => {
  const [before, after] = [deleting(), deleting()]
  before.finalizers = [...before.finalizers, "orphan"]
  for (const [key, object] of after.objects)
    after.objects.set(key, { ...object, metadata: { ...object.metadata, ownerReferences: [] } })
  for (const world of [before, after]) expect(left(world.delete())).toEqual(expect.arrayContaining(data))
})

it("does not delete kept volumes with a resource that was refused them", () => {
  const world = new World({
    ...base,
    meta: { replicas: 1 },
    journals: { replicas: 3 },
    brokers: { replicas: 1 },
    deletionPolicy: "Delete"
  })
  for (const [key, object] of running().delete().objects) world.objects.set(key, object)
  expect(world.settle().conditionOf("Refused")?.reason).toBe("OtherTopology")
  expect(left(world.delete())).toEqual(data)
})
