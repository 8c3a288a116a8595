import { describe, expect, it } from "vitest"
import { tokenOfPod } from "../src/core/AdminTokens.js"
import { backupCondition } from "../src/core/Backups.js"
import type { Container, CronJob, KubeObject, PodTemplate } from "../src/core/Objects.js"
import type { ClusterSpec } from "../src/core/Resources.js"
import { World } from "./World.js"

const base = {
  image: "first",
  replicationFactor: 3,
  deletionPolicy: "Retain",
  nodes: { replicas: 3 },
  brokers: { replicas: 0 }
} as const
const running = (spec: Partial<ClusterSpec> = {}) => new World({ ...base, ...spec }).settle()
const change = (world: World, spec: Partial<ClusterSpec>) => {
  world.spec = { ...world.spec, ...spec }
  return world.settle()
}
const specOf = <A>(world: World, key: string) => world.objects.get(key)?.spec as A
const podOf = (world: World, id = 1) => specOf<{ template: PodTemplate }>(world, `StatefulSet/mq-${id}`).template
const brokerOf = (world: World) => podOf(world).spec.containers[0] as Container
const portsOf = (world: World, name: string) =>
  specOf<{ ports: Array<{ port: number }> } | undefined>(world, `Service/${name}`)?.ports.map(({ port }) => port)
const edit = (world: World, key: string, fields: object) =>
  world.objects.set(key, { ...(world.objects.get(key) as KubeObject), ...fields })

describe("settings", () => {
  it("may be nested", () => {
    const world = running({ config: { log: { level: "debug" }, rocketmq: { enabled: true } } })
    expect(brokerOf(world).args).toContain("log.level=debug")
    expect(portsOf(world, "mq")).toContain(9876)
  })

  it.each<[Partial<ClusterSpec>, string, string]>([
    [{ config: { log: { levle: "debug" } } }, "InvalidSetting", "did you mean log.level"],
    [{ config: { "log.level": "loud" } }, "InvalidSetting", "log.level"],
    [{ config: { "log.level": "info", log: { level: "debug" } } }, "InvalidSetting", "twice"],
    [{ config: { "mqtt.quic.enabled": true } }, "InvalidSetting", "mqtt.tls.certFile"],
    [{ config: { "registry.http.port": 9092 } }, "InvalidSetting", "kafka and registry"],
    [{ env: [{ name: "EFFECTMQ_LOG_LEVLE", valueFrom: {} }] }, "InvalidSetting", "EFFECTMQ_LOG_LEVEL"],
    [{ config: { cluster: { secret: "mine" } } }, "ReservedSetting", "cluster.secret"],
    [{ config: { "admin.http.host": "127.0.0.1" } }, "ReservedSetting", "admin.http.host"],
    [{ env: [{ name: "EFFECTMQ_ADMIN_TOKEN", value: "mine" }] }, "ReservedSetting", "EFFECTMQ_ADMIN_TOKEN"],
    [{ podTemplate: { metadata: { labels: { "effectmq.io/node": "9" } } } }, "InvalidPodTemplate", "effectmq.io/node"],
    [{ podTemplate: { spec: { volumes: [{ name: "data", emptyDir: {} }] } } }, "InvalidPodTemplate", "volume data"]
  ])("%j is refused before it reaches a pod", (spec, reason, message) => {
    const world = running()
    const before = world.all("StatefulSet")
    expect(change(world, spec).conditionOf("Refused")).toMatchObject({ reason, message: expect.stringContaining(message) })
    expect(world.all("StatefulSet")).toEqual(before)
  })

  it("may be completed by values from Secrets", () => {
    const config = { "storage.s3.accessKeyId": "key" }
    expect(running({ config }).conditionOf("Refused")?.reason).toBe("InvalidSetting")
    const env = [{ name: "EFFECTMQ_STORAGE_S3_SECRET_ACCESS_KEY", valueFrom: {} }]
    expect(running({ config, env }).conditionOf("Ready")?.status).toBe("True")
  })

  it("may name a module of the user's own parts", () => {
    const variable = { name: "EFFECTMQ_PARTS", value: "/opt/effectmq/parts/parts.ts" }
    const world = running({ env: [variable] })
    expect(world.conditionOf("Ready")?.status).toBe("True")
    expect(brokerOf(world).env).toContainEqual(variable)
  })

  it("may be completed by the settings of the parts", () => {
    const config = { "storage.s3.accessKeyId": "key" }
    expect(running({ config, env: [{ name: "EFFECTMQ_PARTS", value: "/parts.ts" }] }).conditionOf("Ready")?.status).toBe("True")
  })

  it("may name variables that come from Secrets", () => {
    const config = { "log.level": "${LEVEL}" }
    expect(running({ config }).conditionOf("Refused")?.reason).toBe("InvalidSetting")
    expect(running({ config, env: [{ name: "LEVEL", valueFrom: {} }] }).conditionOf("Ready")?.status).toBe("True")
  })

  it("decide the ports of the Services", () => {
    const world = running()
    expect([portsOf(world, "mq"), portsOf(world, "mq-http")]).toEqual([
      [1883, 8083, 9092, 5672],
      [8081, 15_672]
    ])
    change(world, {
      config: {
        "mqtt.ws.enabled": false,
        "amqp.ws.enabled": true,
        "registry.http.enabled": false,
        "amqp.http.host": "127.0.0.1"
      },
      env: [{ name: "EFFECTMQ_KAFKA_TCP_ENABLED", value: "false" }]
    })
    expect([portsOf(world, "mq"), portsOf(world, "mq-http")]).toEqual([[1883, 5672, 15_678], undefined])
  })

  it("open every listener to IPv6 in a dual-stack cluster", () => {
    const world = running({ ipFamilies: ["IPv4", "IPv6"], tls: { clientsSecret: "tls" } })
    const hosts = brokerOf(world).args?.filter(
      (flag) => flag.includes(".host=") && !flag.includes(".advertised.") && !flag.startsWith("node.")
    )
    expect(hosts?.filter((flag) => flag.endsWith("=::"))).toHaveLength(13)
    expect(hosts).toHaveLength(13)
    for (const { spec } of world.all("Service")) expect(spec).toMatchObject({ ipFamilyPolicy: "RequireDualStack" })
  })
})

it("merges the pod templates of the cluster and the pool, and replaces security contexts", () => {
  const containers = [{ name: "side" }, { name: "effectmq", volumeMounts: [{ name: "ca", mountPath: "/ca" }] }]
  const world = running({
    zones: ["a"],
    podTemplate: {
      spec: {
        serviceAccountName: "all",
        securityContext: {},
        volumes: [{ name: "ca" }],
        containers,
        nodeSelector: { disk: "fast" }
      }
    },
    nodes: { replicas: 3, podTemplate: { spec: { serviceAccountName: "pool" } } }
  })
  expect(podOf(world).spec).toMatchObject({
    serviceAccountName: "pool",
    nodeSelector: { disk: "fast", "topology.kubernetes.io/zone": "a" },
    volumes: [{ name: "data" }, { name: "tmp" }, { name: "ca" }],
    containers: [{ image: "first", volumeMounts: [{ name: "data" }, { name: "tmp" }, { name: "ca" }] }, { name: "side" }]
  })
  expect(podOf(world).spec.securityContext).toEqual({})
})

it("corrects the zone of a node that was never placed, and of no other", () => {
  const zonesOf = (world: World) => (world.plan.status as { nodes: Array<{ zone: string }> }).nodes.map(({ zone }) => zone)
  const world = running({ zones: ["a", "b", "nowhere"] })
  expect(zonesOf(change(world, { zones: ["a", "x", "c"] }))).toEqual(["a", "b", "x"])
  expect(world.conditionOf("Ready")?.status).toBe("True")
})

it("shows a volume that has not grown yet", () => {
  const world = change(running(), { nodes: { replicas: 3, storage: { size: "20Gi" } } })
  const conditions = [{ type: "FileSystemResizePending", status: "True" }]
  edit(world, "PersistentVolumeClaim/mq-2", { status: { capacity: { storage: "10Gi" }, conditions } })
  const message = "the volume mq-2 has 10Gi and waits for 20Gi (FileSystemResizePending)"
  expect(world.settle().conditionOf("Ready")).toMatchObject({ reason: "Resizing", message })
  edit(world, "PersistentVolumeClaim/mq-2", { status: { capacity: { storage: "20Gi" } } })
  expect(world.settle().conditionOf("Resizing")?.status).toBe("False")
})

it("knows the admin token of every pod while a new one is rolled out, and then forgets the old one", () => {
  const world = running()
  const copies = () => world.objects.get("Secret/mq-admin-tokens")
  const tokens = () => world.all("Pod").map((pod) => tokenOfPod(pod, world.objects.get("Secret/mq-secrets"), copies()))
  edit(world, "Secret/mq-secrets", { data: { adminToken: "second" } })
  for (let passes = 0; passes < 4; passes++) world.pass()
  expect(tokens().sort()).toEqual(["first-adminToken", "first-adminToken", "second"])
  expect(world.settle().conditionOf("Ready")?.status).toBe("True")
  expect(copies()?.data).toEqual({ 2: "second" })
  edit(world, "Secret/mq-secrets", { data: { adminToken: "third\n" } })
  expect(world.settle().conditionOf("Refused")?.reason).toBe("InvalidToken")
  expect(tokens()).toEqual(["second", "second", "second"])
})

it.each([
  [10, 60],
  [45, 60],
  [300, 315]
])("a stop timeout of %i s gives pods a grace period of %i s", (timeout, grace) => {
  const world = running({ config: { "cluster.stopTimeoutSeconds": timeout } })
  expect(podOf(world, 1).spec).toMatchObject({ terminationGracePeriodSeconds: grace })
})

describe("backups", () => {
  const bucket = { url: "s3://bucket/mq", endpoint: "https://s3.example.com", credentialsSecret: "s3" }

  it("cover every node with a volume, a voter last, until they are turned off", () => {
    const { nodes: _, ...rest } = base
    const separate = { ...rest, meta: { replicas: 1 }, journals: { replicas: 3 }, brokers: { replicas: 1 } }
    const world = new World({ ...separate, backup: { ...bucket, schedule: "@daily", keep: 3 } }).settle()
    const job = JSON.stringify(world.objects.get("CronJob/mq-backup")?.spec)
    expect(job.match(/(?<=http:\/\/mq-)\d/g)).toEqual(["2", "3", "4", "1"])
    expect(job).not.toContain("effectmq.io/cluster")
    world.spec = separate
    expect(world.settle().all("CronJob")).toEqual([])
  })

  it("use the identity of the nodes if they have no Secret", () => {
    const { credentialsSecret: _, ...byRole } = bucket
    const podTemplate = { spec: { serviceAccountName: "broker" } }
    const jobOf = (backup: typeof byRole) =>
      JSON.stringify(running({ podTemplate, backup: { ...backup, schedule: "@daily", keep: 3 } }).all("CronJob"))
    expect(jobOf(byRole)).toContain('"serviceAccountName":"broker"')
    expect(jobOf(byRole)).not.toContain("ACCESS_KEY")
    expect(jobOf(bucket)).not.toContain("serviceAccountName")
    const restorerOf = (restore: typeof byRole) => {
      const world = new World({ ...base, config: { "storage.s3.credentialsFile": "/etc/aws/keys" }, restore })
      for (let passes = 0; passes < 3; passes++) world.pass()
      return JSON.stringify(podOf(world, 1).spec.initContainers)
    }
    expect([byRole, bucket].map((restore) => restorerOf(restore).includes("/etc/aws/keys"))).toEqual([true, false])
  })

  it("are reported as failed when the last job has ended without success", () => {
    const reasonOf = (status: CronJob["status"]) => backupCondition({ status } as CronJob).reason
    expect(reasonOf({ lastScheduleTime: "1", active: [{}] })).toBe("Pending")
    expect(reasonOf({ lastScheduleTime: "1", lastSuccessfulTime: "2" })).toBe("Succeeded")
    expect(reasonOf({ lastScheduleTime: "3", lastSuccessfulTime: "2" })).toBe("Failed")
  })

  it("are restored by the first nodes under their old ids, and only until these have joined", () => {
    const world = new World({ ...base, brokers: { replicas: 1 }, restore: { ...bucket, nodeIds: [1, 3, 4] } })
    for (let passes = 0; passes < 3; passes++) world.pass()
    expect(podOf(world, 4).spec.initContainers).toMatchObject([{ args: expect.arrayContaining(["1,3,4", "node.id=4"]) }])
    expect(podOf(world, 5).spec.initContainers).toBeUndefined()
    expect(JSON.stringify(change(world, { nodes: { replicas: 4 } }).all("StatefulSet"))).not.toContain("restore")
    expect(running({ restore: { ...bucket, nodeIds: [1, 3] } }).conditionOf("Refused")?.reason).toBe("OtherTopology")
  })
})
