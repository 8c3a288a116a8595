/**
 * The pod of one node. Whatever changes here restarts the node, so what changes with the cluster's size is read from the roster instead.
 */
import {
  adminPort,
  clientPorts,
  clusterSelector,
  kafkaNodePort,
  labelsOf,
  nodeName,
  nodesName,
  rocketMqPort,
  rpcAddress,
  rpcPort,
  secretName,
  servesRocketMq,
  withId
} from "./Names.js"
import { type ClusterResource, hasVolume, rolesByPool, serves, votes } from "./Resources.js"
import { labelNames, type Member } from "./Roster.js"

const clientsTlsPath = "/etc/effectmq/clients-tls"
const nodesTlsPath = "/etc/effectmq/nodes-tls"

/** Kubernetes expands `$(NAME)` in arguments; `$$` is a dollar sign. */
const literal = (value: unknown): string =>
  (typeof value === "string" ? value : JSON.stringify(value)).replaceAll("$", () => "$$")

const keyPair = (prefix: string, path: string) => ({
  [`${prefix}.tls.certFile`]: `${path}/tls.crt`,
  [`${prefix}.tls.keyFile`]: `${path}/tls.key`
})

const advertised = ({ spec: { externalKafka } }: ClusterResource, member: Member) =>
  externalKafka && {
    "kafka.advertised.host": externalKafka.host === undefined ? "$(HOST_IP)" : literal(withId(externalKafka.host, member)),
    ...(externalKafka.type === "NodePort" && {
      "kafka.advertised.port": kafkaNodePort(externalKafka.firstNodePort, member, false),
      "kafka.advertised.tlsPort": kafkaNodePort(externalKafka.firstNodePort, member, true)
    })
  }

/**
 * Every node is the whole RocketMQ broker, so clients are sent to the Service, which outlives a pod. With TLS there are two ports and still one
 * setting, so it stays unset and each client is told the pod and port that it reached.
 */
const rocketMqAdvertised = (cluster: ClusterResource) =>
  servesRocketMq(cluster) &&
  cluster.spec.tls?.clientsSecret === undefined && {
    "rocketmq.advertised.address": `${cluster.metadata.name}.${cluster.metadata.namespace}.svc:${rocketMqPort}`
  }

const settingsOf = (cluster: ClusterResource, member: Member): Readonly<Record<string, unknown>> => {
  const { config = {}, tls } = cluster.spec
  const withTls = ["mqtt", "kafka", "amqp", "admin", ...(servesRocketMq(cluster) ? ["rocketmq"] : [])]
  return {
    "auth.required": String(config["auth.allowAnonymous"]) !== "true",
    ...rocketMqAdvertised(cluster),
    ...Object.fromEntries(
      Object.keys(config)
        .toSorted()
        .map((key) => [key, literal(config[key])])
    ),
    "node.id": member.id,
    "node.name": nodeName(cluster, member),
    "node.roles": rolesByPool[member.pool].join(","),
    "node.host": "$(HOST_NAME)",
    ...(member.zone !== undefined && { "node.rack": member.zone }),
    "data.dir": "/data/effectmq",
    "admin.http.host": "0.0.0.0",
    "cluster.rpc.host": "0.0.0.0",
    "cluster.rpc.advertised": rpcAddress(cluster, member),
    "cluster.join": votes(member.pool) && !member.isFounder,
    ...(serves(member.pool) && advertised(cluster, member)),
    ...(tls?.clientsSecret !== undefined && {
      "mqtt.tls.port": 8883,
      ...Object.assign({}, ...withTls.map((prefix) => keyPair(prefix, clientsTlsPath)))
    }),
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
    secret("EFFECTMQ_ADMIN_TOKEN", "adminToken"),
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

export const podTemplate = (cluster: ClusterResource, member: Member) => {
  const { spec } = cluster
  const pool = spec[member.pool]
  const volumes = volumesOf(cluster, member)
  const ports = [
    { name: "admin", port: adminPort },
    { name: "rpc", port: rpcPort },
    ...(serves(member.pool) ? clientPorts(cluster) : [])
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
      terminationGracePeriodSeconds: 60,
      imagePullSecrets: spec.imagePullSecrets,
      nodeSelector: { ...pool?.nodeSelector, ...(member.zone !== undefined && { "topology.kubernetes.io/zone": member.zone }) },
      tolerations: pool?.tolerations,
      affinity: {
        podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: apart }] }
      },
      securityContext: {
        runAsNonRoot: true,
        runAsUser: 1000,
        runAsGroup: 1000,
        fsGroup: 1000,
        fsGroupChangePolicy: "OnRootMismatch",
        seccompProfile: { type: "RuntimeDefault" }
      },
      volumes: volumes.map(({ name, source }) => ({ name, ...source })),
      containers: [
        {
          name: "effectmq",
          image: spec.image,
          args: ["start", ...Object.entries(settingsOf(cluster, member)).flatMap(([key, value]) => ["--set", `${key}=${value}`])],
          env: environmentOf(cluster),
          ports: ports.map(({ port, ...rest }) => ({ ...rest, containerPort: port })),
          resources: pool?.resources,
          volumeMounts: volumes.map(({ mountPath, name }) => ({ name, mountPath })),
          // After a crash the log is read first.
          startupProbe: probe("/health/live", 2, 900),
          livenessProbe: probe("/health/live", 10, 6),
          readinessProbe: probe("/health/ready", 2, 3),
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ["ALL"] } }
        }
      ]
    }
  }
}
