/**
 * The pod of one node. Whatever changes here restarts the node, so what changes with the cluster's size is read from the roster instead.
 */
import { tokenSource } from "./AdminTokens.js"
import { withRestore } from "./Backups.js"
import { brokerSettings, clientsTlsPath, keyPair, nodesTlsPath } from "./BrokerSettings.js"
import {
  adminPort,
  clusterSelector,
  hostName,
  kafkaNodePort,
  labelsOf,
  nodeName,
  nodesName,
  rpcAddress,
  rpcPort,
  secretName,
  withId
} from "./Names.js"
import { literal, type PodTemplate, setFlags } from "./Objects.js"
import { overridden } from "./PodOverride.js"
import { containerSecurity, podSecurity } from "./PodSecurity.js"
import { brokerContainer, type ClusterResource, hasVolume, rolesByPool, serves, votes } from "./Resources.js"
import { labelNames, type Member } from "./Roster.js"

/** The time that a node needs to stop after it has waited for `cluster.stopTimeoutSeconds`. */
const graceMarginSeconds = 15
const graceSecondsMin = 60

/** The addresses that a node advertises to Kafka clients. */
const advertised = (cluster: ClusterResource, member: Member) => {
  const { externalKafka } = cluster.spec
  const { clientPorts, insideKafka, namesKafkaHost } = brokerSettings(cluster)
  const advertisedHost = hostName(cluster, member)
  if (externalKafka === undefined) {
    // A node would name itself by its pod's address, for which no certificate is valid.
    const needsName = !namesKafkaHost && clientPorts.some(({ name }) => name === "kafka-tls")
    return needsName && { "kafka.advertised.host": advertisedHost }
  }
  const listeners = insideKafka.map(({ host, podPort: { port }, tls }) => ({
    name: tls ? "inside-tls" : "inside",
    host,
    port,
    tls,
    advertisedHost
  }))
  return {
    "kafka.advertised.host": externalKafka.host === undefined ? "$(HOST_IP)" : literal(withId(externalKafka.host, member)),
    ...(externalKafka.type === "NodePort" && {
      "kafka.advertised.port": kafkaNodePort(externalKafka.firstNodePort, member, false),
      "kafka.advertised.tlsPort": kafkaNodePort(externalKafka.firstNodePort, member, true)
    }),
    "kafka.listeners": JSON.stringify(listeners)
  }
}

const settingsOf = (cluster: ClusterResource, member: Member): Readonly<Record<string, unknown>> => {
  const { tls } = cluster.spec
  return {
    ...Object.fromEntries(Object.entries(brokerSettings(cluster).flags).map(([key, value]) => [key, literal(value)])),
    "node.id": member.id,
    "node.name": nodeName(cluster, member),
    "node.roles": rolesByPool[member.pool].join(","),
    "node.host": "$(HOST_NAME)",
    ...(member.zone !== undefined && { "node.rack": member.zone }),
    "data.dir": "/data/effectmq",
    "cluster.rpc.advertised": rpcAddress(cluster, member),
    "cluster.join": votes(member.pool) && !member.isFounder,
    ...(serves(member.pool) && advertised(cluster, member)),
    ...(tls?.nodesSecret !== undefined && { ...keyPair("cluster", nodesTlsPath), "cluster.tls.caFile": `${nodesTlsPath}/ca.crt` })
  }
}

const environmentOf = (cluster: ClusterResource) => {
  const field = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  const secret = (name: string, key: string) => ({ name, valueFrom: { secretKeyRef: { name: secretName(cluster), key } } })
  const roster = (name: string, key: string) => ({ name, valueFrom: { configMapKeyRef: { name: nodesName(cluster), key } } })
  return [
    field("HOST_NAME", "spec.nodeName"),
    field("HOST_IP", "status.hostIP"),
    secret("EFFECTMQ_CLUSTER_SECRET", "clusterSecret"),
    tokenSource(cluster),
    roster("EFFECTMQ_CLUSTER_NODES", "voters"),
    roster("EFFECTMQ_CLUSTER_REPLICAS", "copies"),
    ...(cluster.spec.env ?? [])
  ]
}

const volumesOf = (cluster: ClusterResource, member: Member) => {
  const { tls } = cluster.spec
  const data = hasVolume(member.pool) ? { persistentVolumeClaim: { claimName: nodeName(cluster, member) } } : { emptyDir: {} }
  const secret = (name: string, mountPath: string, secretName: string | undefined) =>
    secretName === undefined ? [] : [{ name, mountPath, source: { secret: { secretName, defaultMode: 0o440 } } }]
  return [
    { name: "data", mountPath: "/data", source: data },
    { name: "tmp", mountPath: "/tmp", source: { emptyDir: {} } },
    ...secret("clients-tls", clientsTlsPath, tls?.clientsSecret),
    ...secret("nodes-tls", nodesTlsPath, tls?.nodesSecret)
  ]
}

const probe = (path: string, periodSeconds: number, failureThreshold: number) => ({
  httpGet: { path, port: "admin" },
  timeoutSeconds: 5,
  periodSeconds,
  failureThreshold
})

const ownTemplate = (cluster: ClusterResource, member: Member): PodTemplate => {
  const { spec } = cluster
  const { clientPorts, httpPorts, insideKafka, stopTimeoutSeconds } = brokerSettings(cluster)
  const pool = spec[member.pool]
  const volumes = volumesOf(cluster, member)
  const ports = [
    { name: "admin", port: adminPort },
    { name: "rpc", port: rpcPort },
    ...(serves(member.pool) ? [...clientPorts, ...insideKafka.map(({ podPort }) => podPort), ...httpPorts] : [])
  ]
  const apart = {
    topologyKey: "kubernetes.io/hostname",
    labelSelector: { matchLabels: { ...clusterSelector(cluster), [labelNames.pool]: member.pool } }
  }
  return {
    metadata: { labels: labelsOf(cluster, member), annotations: spec.podAnnotations },
    spec: {
      // A Service named effectmq would set variables that the broker takes for mistyped settings.
      enableServiceLinks: false,
      automountServiceAccountToken: false,
      terminationGracePeriodSeconds: Math.max(graceSecondsMin, stopTimeoutSeconds + graceMarginSeconds),
      imagePullSecrets: spec.imagePullSecrets,
      nodeSelector: { ...pool?.nodeSelector },
      tolerations: pool?.tolerations,
      affinity: {
        podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: apart }] }
      },
      securityContext: podSecurity,
      volumes: volumes.map(({ name, source }) => ({ name, ...source })),
      containers: [
        {
          name: brokerContainer,
          image: spec.image,
          args: ["start", ...setFlags(settingsOf(cluster, member))],
          env: environmentOf(cluster),
          ports: ports.map(({ port, ...rest }) => ({ ...rest, containerPort: port })),
          resources: pool?.resources,
          volumeMounts: volumes.map(({ mountPath, name }) => ({ name, mountPath })),
          // After a crash the log is read first.
          startupProbe: probe("/health/live", 2, 900),
          livenessProbe: probe("/health/live", 10, 6),
          readinessProbe: probe("/health/ready", 2, 3),
          securityContext: containerSecurity
        }
      ]
    }
  }
}

export const podTemplate = (cluster: ClusterResource, member: Member): PodTemplate => {
  const { spec } = cluster
  const { phase, pool, restoredWith, zone } = member
  const inZone = zone === undefined ? undefined : { spec: { nodeSelector: { "topology.kubernetes.io/zone": zone } } }
  const template = overridden(ownTemplate(cluster, member), spec.podTemplate, spec[pool]?.podTemplate, inZone)
  // Once a node has joined it loses the init container: a volume that is emptied later must not return to the backup.
  const restores = spec.restore !== undefined && restoredWith !== undefined && phase === "joining"
  return restores ? withRestore(template, spec.restore, restoredWith) : template
}
