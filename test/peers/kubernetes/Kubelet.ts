/**
 * Stands in for scheduler and kubelet: starts a real process for each pod, with the arguments, variables, volumes and readiness probe of
 * its spec. It restarts one that ends, as its restart policy says, and stops one whose pod is deleted. An image with the tag `missing` never starts.
 */
import type { ChildProcess } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { Containers } from "./Containers.js"
import type { ControlPlane, Json } from "./ControlPlane.js"

export interface RunningPod {
  readonly pod: Json
  readonly ip: string
  child?: ChildProcess | undefined
  isReady: boolean
  /** When its readiness probe began to fail. A container that has ended gets no grace. */
  failsSinceMs?: number | undefined
  isStopping: boolean
  starts: number
  exitCode?: number | null
  /** How many of its init containers have succeeded. */
  initialized: number
}

const decode = (value: string) => Buffer.from(value, "base64").toString()

export const inUrl = (ip = ""): string => (ip.includes(":") ? `[${ip}]` : ip)

export class Kubelet {
  readonly containers = new Containers()
  /** By uid. */
  readonly pods = new Map<string, RunningPod>()
  /** Called after each round. */
  onRound: () => Promise<void> | void = () => {}
  /** Whether a pod never starts. */
  isStuck = (pod: Json): boolean => pod.spec.containers[0].image.endsWith(":missing")
  isUnschedulable = (_pod: Json): boolean => false
  ipOf = (_pod: Json): string => this.containers.nextIp()
  private isClosed = false
  private readonly loop: Promise<void>

  constructor(private readonly plane: ControlPlane) {
    this.loop = this.run()
  }

  /** Those that are not being deleted. */
  matching(labels: Readonly<Record<string, string>>): Array<RunningPod> {
    const matches = ({ pod }: RunningPod) => Object.entries(labels).every(([name, value]) => pod.metadata.labels[name] === value)
    return [...this.pods.values()].filter((one) => !one.isStopping && matches(one))
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.loop
    await this.containers.close()
  }

  private async run(): Promise<void> {
    // A conflict, or an object that is not there yet, is tried again in the next round.
    const note = (error: Error) => void this.containers.logs.set("kubelet", error.message)
    while (!this.isClosed) {
      const pods = await this.plane.list("pods").catch(note)
      await Promise.all((pods ?? []).map((pod) => this.tend(pod).catch(note)))
      await Promise.resolve(this.onRound()).catch(note)
      await sleep(400)
    }
  }

  private async tend(pod: Json): Promise<void> {
    const { deletionTimestamp, name, uid } = pod.metadata
    const known = this.pods.get(uid)
    if (deletionTimestamp !== undefined) return this.stop(pod, known)
    if (this.isUnschedulable(pod)) {
      const conditions = [{ type: "PodScheduled", status: "False", message: "no machine matches" }]
      return this.plane.api("PATCH", `pods/${name}/status`, { metadata: { uid }, status: { conditions } })
    }
    if (pod.spec.nodeName === undefined) return this.schedule(pod)
    if (this.isStuck(pod)) return
    const running = known ?? { pod, ip: this.ipOf(pod), isReady: false, isStopping: false, starts: 0, initialized: 0 }
    this.pods.set(uid, running)
    const { restartPolicy } = pod.spec
    if (
      (running.exitCode === 0 && restartPolicy === "OnFailure") ||
      (running.exitCode !== undefined && restartPolicy === "Never")
    )
      return this.plane.api("PATCH", `pods/${name}/status`, {
        status: { phase: running.exitCode === 0 ? "Succeeded" : "Failed" }
      })
    if (running.child === undefined) await this.start(running)
    const isReady = await this.readinessOf(running)
    if (isReady === running.isReady && pod.status.podIP !== undefined) return
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: new Date().toISOString() }]
    await this.plane.api("PATCH", `pods/${name}/status`, {
      metadata: { uid },
      status: { phase: "Running", podIP: running.ip, conditions }
    })
    running.isReady = isReady
  }

  private async schedule({ metadata: { name }, spec }: Json): Promise<void> {
    for (const { persistentVolumeClaim: claim } of spec.volumes ?? []) {
      if (claim && (await this.plane.api("GET", `persistentvolumeclaims/${claim.claimName}`)).metadata.deletionTimestamp) return
    }
    await this.plane.api("POST", `pods/${name}/binding`, {
      metadata: { name },
      target: { kind: "Node", name: `machine-of-${name}` }
    })
  }

  private async stop({ metadata: { name, uid }, spec }: Json, running: RunningPod | undefined): Promise<void> {
    if (running?.child !== undefined) {
      if (!running.isStopping) running.child.kill("SIGTERM")
      running.isStopping = true
      return
    }
    this.containers.setName(`${spec.hostname}.${spec.subdomain}.${this.plane.namespace}.svc`, undefined)
    await this.plane.api("DELETE", `pods/${name}?gracePeriodSeconds=0`)
    this.pods.delete(uid)
  }

  /** As in Kubernetes, a running container stays ready until `failureThreshold` probes in a row have failed. */
  private async readinessOf(running: RunningPod): Promise<boolean> {
    const askedAtMs = performance.now()
    if (await this.probe(running)) {
      running.failsSinceMs = undefined
      return true
    }
    if (!running.isReady || running.child === undefined) return false
    const { failureThreshold, periodSeconds } = running.pod.spec.containers[0].readinessProbe
    running.failsSinceMs ??= askedAtMs
    return askedAtMs - running.failsSinceMs < (failureThreshold - 1) * periodSeconds * 1000
  }

  private async probe({ child, ip, pod }: RunningPod): Promise<boolean> {
    const [{ ports, readinessProbe }] = pod.spec.containers
    if (child === undefined || readinessProbe === undefined) return child !== undefined
    const { containerPort } = ports.find(({ name }: Json) => name === readinessProbe.httpGet.port)
    const signal = AbortSignal.timeout(readinessProbe.timeoutSeconds * 1000)
    return fetch(`http://${inUrl(ip)}:${containerPort}${readinessProbe.httpGet.path}`, { signal }).then(
      (answer) => answer.text().then(() => answer.ok),
      () => false
    )
  }

  private async valueOf(pod: Json, { value, valueFrom }: Json): Promise<string> {
    const { configMapKeyRef: map, fieldRef, secretKeyRef: secret } = valueFrom ?? {}
    if (map) return (await this.plane.api("GET", `configmaps/${map.name}`)).data[map.key]
    if (secret) return decode((await this.plane.api("GET", `secrets/${secret.name}`)).data[secret.key])
    const fields: Json = { "spec.nodeName": pod.spec.nodeName, "status.hostIP": "127.0.0.1", "metadata.name": pod.metadata.name }
    return fieldRef ? fields[fieldRef.fieldPath] : value
  }

  private async folderOf(pod: Json, { name, persistentVolumeClaim: claim, projected, secret }: Json): Promise<string> {
    const { api, ca } = this.plane
    if (claim) return this.containers.volume((await api("GET", `persistentvolumeclaims/${claim.claimName}`)).metadata.uid)
    const folder = this.containers.volume(`${pod.metadata.uid}-${name}`)
    const files: Record<string, string> = {}
    if (secret)
      for (const [key, value] of Object.entries<string>((await api("GET", `secrets/${secret.secretName}`)).data))
        files[key] = decode(value)
    if (projected) {
      const { status } = await api("POST", `serviceaccounts/${pod.spec.serviceAccountName}/token`, { spec: {} })
      Object.assign(files, { token: status.token, "ca.crt": ca, namespace: this.plane.namespace })
    }
    for (const [file, content] of Object.entries(files)) writeFileSync(join(folder, file), content)
    return folder
  }

  private async start(running: RunningPod): Promise<void> {
    const { ip, pod } = running
    const init = pod.spec.initContainers?.[running.initialized]
    const { args = [], command, env: variables, volumeMounts = [] } = init ?? pod.spec.containers[0]
    const env: Record<string, string> = { KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: String(this.plane.port) }
    for (const variable of variables) env[variable.name] = await this.valueOf(pod, variable)
    let words: Array<string> = args.map((word: string) =>
      word.replace(/\$\$|\$\((\w+)\)/g, (all, name) => (all === "$$" ? "$" : (env[name] ?? all)))
    )
    for (const { mountPath, name } of volumeMounts) {
      const folder = await this.folderOf(
        pod,
        pod.spec.volumes.find((volume: Json) => volume.name === name)
      )
      if (mountPath.endsWith("/serviceaccount")) env.SERVICE_ACCOUNT_DIR = folder
      else if (mountPath !== "/tmp") {
        words = words.map((word) => word.replace(`=${mountPath}/`, `=${folder}/`))
        if (env.EFFECTMQ_PARTS?.startsWith(`${mountPath}/`)) env.EFFECTMQ_PARTS = env.EFFECTMQ_PARTS.replace(mountPath, folder)
      }
    }
    this.containers.setName(`${pod.spec.hostname}.${pod.spec.subdomain}.${this.plane.namespace}.svc`, ip)
    running.starts++
    running.child = this.containers.run({ name: pod.metadata.name, ip, command, args: words, env }).on("exit", (code) => {
      if (init === undefined) running.exitCode = code
      else if (code === 0) running.initialized++
      running.child = undefined
      running.failsSinceMs = Number.NEGATIVE_INFINITY
    })
  }
}
