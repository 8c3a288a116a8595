/**
 * One cluster through its life, while clients of all three protocols write to it through node ports. Each test goes on from the one before.
 */
import { afterAll, expect, it } from "vitest"
import { ClusterLoad } from "../../chaos/ClusterLoad.js"
import type { BrokerProcess } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { firstNodePort, type Json } from "./ControlPlane.js"
import { conditionOf, patient, Stage } from "./Stage.js"

const stage = new Stage()
const resource = "effectmqclusters/mq"
const ofCluster = { "effectmq.io/cluster": "mq" }
let load: ClusterLoad
afterAll(() => load?.close())

const install = (replicas: number, tag = "first") =>
  stage.install("mq", {
    image: { tag },
    operator: { replicas: 2 },
    adminUser: { enabled: false },
    cluster: {
      nodes: { replicas },
      zones: ["a", "b", "c"],
      config: { ...patient, "auth.allowAnonymous": true },
      service: { type: "NodePort" },
      externalKafka: { type: "NodePort", firstNodePort }
    }
  })

const groups = (): Promise<Array<Json>> => stage.admin("mq", "/cluster/groups")
const voters = async () =>
  (await stage.admin("mq", "/cluster")).nodes.map(({ nodeId, part }: Json) => (part === "voter" ? nodeId : part))
const images = () => stage.kubelet.matching(ofCluster).map(({ pod }) => pod.spec.containers[0].image)

const killLeadingOperator = async () => {
  const { holderIdentity } = (await stage.plane.api("GET", "leases/effectmq-operator")).spec
  const leader = [...stage.kubelet.pods.values()].find(({ pod }) => holderIdentity.startsWith(`${pod.metadata.name}_`))
  expect(leader?.child?.kill("SIGKILL")).toBe(true)
}

it("installs three nodes, one in each zone", async () => {
  await install(3)
  const { status } = await stage.reaches(resource)
  expect(status.nodes.map(({ zone }: Json) => zone)).toEqual(["a", "b", "c"])
  expect(await stage.admin("mq", "/config/node.rack")).toMatchObject({ value: expect.stringMatching(/^[abc]$/) })
  for (const { ip, pod } of stage.kubelet.matching(ofCluster)) {
    const [{ livenessProbe, ports, startupProbe }] = pod.spec.containers
    for (const { httpGet } of [startupProbe, livenessProbe]) {
      const { containerPort } = ports.find(({ name }: Json) => name === httpGet.port)
      expect((await fetch(`http://${ip}:${containerPort}${httpGet.path}`)).status).toBe(200)
    }
  }
  await stage.until("poddisruptionbudgets/mq", ({ status }) => status.disruptionsAllowed === 1)
  const { amqp, kafka, mqtt } = await stage.ports("mq")
  load = new ClusterLoad(() => [{ port: mqtt, kafkaPort: kafka, amqpPort: amqp } as BrokerProcess])
  await load.start()
})

it("scales to five, and gives the new nodes their share", async () => {
  await install(5)
  await stage.reaches(resource)
  expect(await voters()).toEqual([1, 2, 3, 4, 5])
  expect(new Set((await groups()).map(({ owner }) => owner)).size).toBe(5)
  await load.progress()
})

it("scales back to three, although the operator is killed while it drains", async () => {
  await install(3)
  await stage.until(resource, ({ status }) => status.nodes.some(({ phase }: Json) => phase === "draining"))
  await killLeadingOperator()
  await stage.reaches(resource)
  expect(await voters()).toEqual([1, 2, 3])
  expect(await stage.names("persistentvolumeclaims", "mq")).toEqual(["mq-1", "mq-2", "mq-3"])
  expect(await stage.names("services", "mq")).toEqual([
    "mq",
    "mq-1-kafka",
    "mq-2-kafka",
    "mq-3-kafka",
    "mq-http",
    "mq-kafka",
    "mq-nodes"
  ])
  await load.progress()
})

it("refuses to shrink to one node", async () => {
  await install(1)
  const refused = await stage.reaches(resource, "WouldLoseQuorum")
  expect(conditionOf(refused, "Refused")).toMatchObject({ status: "True", message: expect.stringContaining("stays 3") })
  expect(conditionOf(refused, "Available").status).toBe("True")
  expect(await voters()).toEqual([1, 2, 3])
})

it("upgrades one node at a time", async () => {
  let fewestReady = 3
  stage.watch = () => {
    fewestReady = Math.min(fewestReady, stage.kubelet.matching(ofCluster).filter(({ isReady }) => isReady).length)
  }
  await install(3, "second")
  await stage.reaches(resource)
  stage.watch = () => {}
  expect(images()).toEqual(Array(3).fill("effectmq:second"))
  expect(fewestReady).toBe(2)
  await load.progress()
})

it("replaces a node whose pod and volume are deleted, under a new number", async () => {
  await stage.plane.api("DELETE", "persistentvolumeclaims/mq-2")
  stage.kubelet.matching({ ...ofCluster, "effectmq.io/node": "2" })[0]?.child?.kill("SIGKILL")
  await stage.plane.api("DELETE", "pods/mq-2-0")
  await stage.until(resource, ({ status }) => status.nodes.every(({ id }: Json) => id !== 2))
  const { status } = await stage.reaches(resource)
  expect(status.nodes.at(-1)).toEqual({ id: 4, pool: "nodes", phase: "member", zone: "b" })
  expect(await voters()).toEqual([1, 3, 4])
  await until(async () => (await groups()).every(({ inSync }) => inSync.length === 3), "three replicas")
})

it("has lost nothing that was acknowledged, and has reported what it did", async () => {
  await load.verify()
  const events = await stage.plane.list("events?fieldSelector=involvedObject.kind=EffectMQCluster")
  const reasons = ["Starting", "Scaling", "Joining", "Balancing", "Draining", "Removing", "WouldLoseQuorum", "Upgrading", "Ready"]
  expect(events.map(({ reason }) => reason)).toEqual(expect.arrayContaining(reasons))
})
