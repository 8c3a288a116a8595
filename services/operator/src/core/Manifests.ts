/**
 * The objects that a cluster consists of. Each carries a hash of itself, and is applied only when that differs.
 *
 * Every node has a StatefulSet of its own with one pod. Kubernetes restarts it without the operator, while the operator chooses which node
 * leaves or is upgraded, and gives a replacement a new number.
 */
import { createHash } from "node:crypto"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import { backupJobSpec } from "./Backups.js"
import { brokerSettings } from "./BrokerSettings.js"
import * as Names from "./Names.js"
import { apiGroup, bytesOf, type Claim, type Kind, type KubeObject, type Metadata, referenceTo } from "./Objects.js"
import { podTemplate } from "./podTemplate.js"
import { type ClusterResource, votes } from "./Resources.js"
import { labelNames, type Member, type Roster } from "./Roster.js"

const hashName = `${apiGroup}/hash`

const hashed = <
  A extends { readonly metadata: Pick<Partial<Metadata>, "labels"> & { readonly annotations?: object | undefined } }
>(
  object: A
) => {
  const hash = createHash("sha256").update(JSON.stringify(object)).digest("hex").slice(0, 16)
  return { ...object, metadata: { ...object.metadata, annotations: { ...object.metadata.annotations, [hashName]: hash } } }
}

export const hashOf = (object: { readonly metadata: Pick<Metadata, "annotations"> } | undefined): string | undefined =>
  object?.metadata.annotations?.[hashName]

/** These hold data, or what is needed to use them again. They have no owner: see `Deletion`. */
const keptKinds: ReadonlyArray<Kind> = ["PersistentVolumeClaim", "ConfigMap", "Secret"]

const manifest = (
  cluster: ClusterResource,
  kind: Kind,
  name: string,
  body: Pick<KubeObject, "spec" | "data">,
  { annotations, member }: { readonly member?: Member; readonly annotations?: object | undefined } = {}
): KubeObject => {
  const ownerReferences = keptKinds.includes(kind) ? [] : [{ ...referenceTo(cluster), controller: true }]
  return hashed({ kind, metadata: { name, labels: Names.labelsOf(cluster, member), annotations, ownerReferences }, ...body })
}

export const podHash = (cluster: ClusterResource, member: Member) => hashOf(hashed(podTemplate(cluster, member)))

export const statefulSet = (cluster: ClusterResource, member: Member): KubeObject => {
  const spec = {
    replicas: 1,
    serviceName: Names.nodesName(cluster),
    updateStrategy: { type: "OnDelete" },
    selector: { matchLabels: Names.nodeSelector(cluster, member) },
    template: hashed(podTemplate(cluster, member))
  }
  return manifest(cluster, "StatefulSet", Names.nodeName(cluster, member), { spec }, { member })
}

/** An existing claim keeps its class and never shrinks. Its uid keeps it from being created again, empty, if it has just been deleted. */
export const claim = (cluster: ClusterResource, member: Member, existing: Claim | undefined): KubeObject => {
  const { className, size = "10Gi" } = cluster.spec[member.pool]?.storage ?? {}
  const had = existing?.spec.resources.requests.storage ?? size
  const spec = {
    accessModes: ["ReadWriteOnce"],
    storageClassName: existing === undefined ? className : existing.spec.storageClassName,
    resources: { requests: { storage: bytesOf(had) > bytesOf(size) ? had : size } }
  }
  const made = manifest(cluster, "PersistentVolumeClaim", Names.nodeName(cluster, member), { spec }, { member })
  return { ...made, metadata: { ...made.metadata, uid: existing?.metadata.uid } }
}

export const rosterMap = (cluster: ClusterResource, roster: Roster): KubeObject => {
  const voters = roster.members.filter(({ phase, pool }) => votes(pool) && phase !== "removing")
  const data = {
    roster: stableJson(roster),
    voters: voters.map((member) => `${member.id}@${Names.rpcAddress(cluster, member)}`).join(","),
    copies: String(roster.copies)
  }
  return manifest(cluster, "ConfigMap", Names.nodesName(cluster), { data })
}

/** Without its values, which are generated once. */
export const secret = (cluster: ClusterResource): KubeObject => manifest(cluster, "Secret", Names.secretName(cluster), {})

/** Unset, Kubernetes gives a Service the primary family of its cluster. */
const familiesOf = ({ spec: { ipFamilies } }: ClusterResource) =>
  ipFamilies && { ipFamilies, ipFamilyPolicy: ipFamilies.length > 1 ? "RequireDualStack" : "SingleStack" }

export const services = (cluster: ClusterResource): ReadonlyArray<KubeObject> => {
  const { annotations, type = "ClusterIP" } = cluster.spec.service ?? {}
  const selector = Names.clusterSelector(cluster)
  const { clientPorts, httpPorts, insideKafka } = brokerSettings(cluster)
  const nodes = {
    ...familiesOf(cluster),
    clusterIP: "None",
    // Nodes must find each other to become ready.
    publishNotReadyAddresses: true,
    selector,
    ports: [
      { name: "admin", port: Names.adminPort },
      { name: "rpc", port: Names.rpcPort }
    ]
  }
  const brokers = { ...familiesOf(cluster), selector: { ...selector, [labelNames.serves]: "true" } }
  // A Service of its own, so that a load balancer for clients does not publish the HTTP APIs too.
  const http = manifest(cluster, "Service", Names.httpServiceName(cluster), { spec: { ...brokers, ports: httpPorts } })
  const insidePorts = insideKafka.map(({ podPort, servicePort }) => ({ ...servicePort, targetPort: podPort.port }))
  const kafka = manifest(cluster, "Service", Names.insideKafkaServiceName(cluster), { spec: { ...brokers, ports: insidePorts } })
  // If the Service is published, clients outside Kubernetes bootstrap from it, and need the outside addresses.
  const ports =
    type === "ClusterIP" ? clientPorts.map((port) => insidePorts.find(({ name }) => name === port.name) ?? port) : clientPorts
  return [
    manifest(cluster, "Service", Names.nodesName(cluster), { spec: nodes }),
    manifest(cluster, "Service", cluster.metadata.name, { spec: { ...brokers, type, ports } }, { annotations }),
    ...(httpPorts.length === 0 ? [] : [http]),
    ...(insidePorts.length === 0 ? [] : [kafka])
  ]
}

/** Kafka clients connect to each node by itself. */
export const kafkaServices = (cluster: ClusterResource, member: Member): ReadonlyArray<KubeObject> => {
  if (cluster.spec.externalKafka === undefined) return []
  const { annotations: templates = {}, firstNodePort, type } = cluster.spec.externalKafka
  const ports = brokerSettings(cluster)
    .clientPorts.filter(({ name }) => name.startsWith("kafka"))
    .map((port) => ({
      ...port,
      ...(type === "NodePort" && { nodePort: Names.kafkaNodePort(firstNodePort, member, port.name !== "kafka") })
    }))
  if (ports.length === 0) return []
  const spec = { ...familiesOf(cluster), type, ports, selector: Names.nodeSelector(cluster, member) }
  const annotations = Object.fromEntries(Object.entries(templates).map(([key, value]) => [key, Names.withId(value, member)]))
  return [manifest(cluster, "Service", Names.kafkaServiceName(cluster, member), { spec }, { member, annotations })]
}

/** None while the cluster is forming: a backup of a part of it could push a whole one out of the retention. */
export const backupJobs = (cluster: ClusterResource, members: ReadonlyArray<Member>): ReadonlyArray<KubeObject> => {
  const { backup } = cluster.spec
  const isForming = members.some(
    ({ isFounder, phase, restoredWith }) => phase === "joining" && (isFounder || restoredWith !== undefined)
  )
  if (backup === undefined || isForming) return []
  return [manifest(cluster, "CronJob", Names.backupName(cluster), { spec: backupJobSpec(cluster, backup, members) })]
}

/**
 * Readiness does not tell whether a node has caught up, so the budget is closed until all have.
 *
 * `maxUnavailable` would not count a node whose StatefulSet has no pod. `minAvailable` also holds while the operator is not running.
 */
export const disruptionBudget = (cluster: ClusterResource, isOpen: boolean, members: ReadonlyArray<Member>): KubeObject => {
  const selector = { matchLabels: Names.clusterSelector(cluster) }
  const spec = { minAvailable: Math.max(0, members.length - Number(isOpen)), unhealthyPodEvictionPolicy: "AlwaysAllow", selector }
  return manifest(cluster, "PodDisruptionBudget", cluster.metadata.name, { spec })
}
