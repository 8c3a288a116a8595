/**
 * Backups in S3. A CronJob runs `effectmq backup`, and an init container of each first node runs `effectmq restore`.
 */
import { environmentNameOf } from "@effectmq/schemas/config/Settings"
import { tokenSource } from "./AdminTokens.js"
import { brokerSettings } from "./BrokerSettings.js"
import { adminPort, hostName } from "./Names.js"
import { type Condition, type Container, type CronJob, condition, literal, type PodTemplate, setFlags } from "./Objects.js"
import { overridden } from "./PodOverride.js"
import { containerSecurity, podSecurity } from "./PodSecurity.js"
import {
  type BackupSpec,
  type Bucket,
  brokerContainer,
  type ClusterResource,
  hasVolume,
  type RestoreSpec,
  votes
} from "./Resources.js"
import type { Member } from "./Roster.js"

const caPath = "/etc/effectmq/backup-ca"
const adminCertificatePath = "/etc/effectmq/admin-certificate"

/** The settings that give a node its identity. A restore without a Secret uses them. */
const identityKeys = ["accessKeyId", "secretAccessKey", "credentialsFile", "credentialsProfile", "instanceUrl"].map(
  (name) => `storage.s3.${name}`
)

/** What a container needs to reach a bucket. */
const accessTo = ({ caSecret, credentialsSecret, endpoint, pathStyle, region }: Bucket) => {
  const given = { endpoint, region, pathStyle, caFile: caSecret && `${caPath}/ca.crt` }
  const flags = Object.entries(given).flatMap(([key, value]) =>
    value === undefined ? [] : [[`storage.s3.${key}`, literal(String(value))]]
  )
  const fromSecret = (secret: string, name: string, key: string) => ({ name, valueFrom: { secretKeyRef: { name: secret, key } } })
  return {
    args: setFlags(Object.fromEntries(flags)),
    env:
      credentialsSecret === undefined
        ? []
        : [
            fromSecret(credentialsSecret, "EFFECTMQ_STORAGE_S3_ACCESS_KEY_ID", "AWS_ACCESS_KEY_ID"),
            fromSecret(credentialsSecret, "EFFECTMQ_STORAGE_S3_SECRET_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY")
          ],
    volumeMounts: caSecret === undefined ? [] : [{ name: "backup-ca", mountPath: caPath }],
    volumes: caSecret === undefined ? [] : [{ name: "backup-ca", secret: { secretName: caSecret } }]
  }
}

/** What a container needs to reach the nodes' admin API. It gets their certificate, but not the private key. */
const accessToNodes = (cluster: ClusterResource) => {
  const { adminTls } = brokerSettings(cluster)
  const [scheme, port] = adminTls === undefined ? ["http", adminPort] : ["https", adminTls.port]
  const urlOf = (member: Member) => `${scheme}://${hostName(cluster, member)}:${port}`
  if (adminTls === undefined) return { urlOf, env: [], volumeMounts: [], volumes: [] }
  const name = "admin-certificate"
  return {
    urlOf,
    env: [{ name: "EFFECTMQ_ADMIN_PINNED_CERT_FILE", value: `${adminCertificatePath}/tls.crt` }],
    volumeMounts: [{ name, mountPath: adminCertificatePath }],
    volumes: [{ name, secret: { secretName: adminTls.secretName, items: [{ key: "tls.crt", path: "tls.crt" }] } }]
  }
}

export const backupJobSpec = (cluster: ClusterResource, backup: BackupSpec, members: ReadonlyArray<Member>) => {
  const { metadata, spec } = cluster
  const { args, env, volumeMounts, volumes } = accessTo(backup)
  const admin = accessToNodes(cluster)
  // A restore uses the metadata of the last node, which must be a voter.
  const nodes = members
    .filter(({ phase, pool }) => hasVolume(pool) && (phase === "member" || phase === "draining"))
    .toSorted((one, other) => Number(votes(one.pool)) - Number(votes(other.pool)))
    .flatMap((member) => ["--node", admin.urlOf(member)])
  const container: Container = {
    name: brokerContainer,
    image: spec.image,
    args: ["backup", literal(backup.url), "--keep", String(backup.keep), ...nodes, ...args],
    env: [tokenSource(cluster), ...admin.env, ...env],
    volumeMounts: [...admin.volumeMounts, ...volumeMounts],
    securityContext: containerSecurity,
    terminationMessagePolicy: "FallbackToLogsOnError"
  }
  const template: PodTemplate = {
    // Without the cluster's label: the Services and the disruption budget must not select this pod.
    metadata: { labels: { "app.kubernetes.io/name": "effectmq-backup", "app.kubernetes.io/instance": metadata.name } },
    spec: {
      restartPolicy: "Never",
      enableServiceLinks: false,
      automountServiceAccountToken: false,
      ...(backup.credentialsSecret === undefined && { serviceAccountName: spec.podTemplate?.spec?.serviceAccountName }),
      imagePullSecrets: spec.imagePullSecrets,
      securityContext: spec.podTemplate?.spec?.securityContext ?? podSecurity,
      volumes: [...admin.volumes, ...volumes],
      containers: [container]
    }
  }
  return {
    schedule: backup.schedule,
    timeZone: backup.timeZone,
    suspend: backup.suspend === true,
    concurrencyPolicy: "Forbid",
    jobTemplate: { spec: { backoffLimit: 3, template: overridden(template, backup.podTemplate) } }
  }
}

/** The init container has the node's settings and mounts, such as its master key, but the backup's bucket in place of the node's own. */
export const withRestore = (template: PodTemplate, restore: RestoreSpec, nodeIds: ReadonlyArray<number>): PodTemplate => {
  const {
    args = [],
    env = [],
    envFrom,
    image,
    resources,
    securityContext,
    volumeMounts = []
  } = template.spec.containers[0] as Container
  const access = accessTo(restore)
  const keptKeys = restore.credentialsSecret === undefined ? identityKeys : []
  const isKeptFlag = (flag: string) => !flag.startsWith("storage.s3.") || keptKeys.includes(flag.split("=")[0])
  const isKeptVariable = (name: string) =>
    !name.startsWith("EFFECTMQ_STORAGE_S3_") || keptKeys.some((key) => environmentNameOf(key) === name)
  const settings = args.filter((word, at) => args[at - 1] === "--set" && isKeptFlag(word))
  const container: Container = {
    name: "restore",
    image,
    args: [
      "restore",
      literal(restore.url),
      "--node-ids",
      nodeIds.join(","),
      ...settings.flatMap((flag) => ["--set", flag]),
      ...access.args
    ],
    env: [...env.filter(({ name }) => isKeptVariable(name)), ...access.env],
    envFrom,
    resources,
    securityContext,
    volumeMounts: [...volumeMounts, ...access.volumeMounts],
    terminationMessagePolicy: "FallbackToLogsOnError"
  }
  return overridden(template, { spec: { initContainers: [container], volumes: access.volumes } })
}

export const backupCondition = (job: CronJob | undefined): Condition => {
  const { active = [], lastScheduleTime, lastSuccessfulTime } = job?.status ?? {}
  const last =
    lastSuccessfulTime === undefined ? "no backup has succeeded yet" : `the last backup succeeded at ${lastSuccessfulTime}`
  const hasFailed = active.length === 0 && lastScheduleTime !== undefined && (lastSuccessfulTime ?? "") < lastScheduleTime
  if (hasFailed) return condition("BackedUp", false, "Failed", `the backup of ${lastScheduleTime} failed, see its Job; ${last}`)
  return condition("BackedUp", lastSuccessfulTime !== undefined, lastSuccessfulTime === undefined ? "Pending" : "Succeeded", last)
}
