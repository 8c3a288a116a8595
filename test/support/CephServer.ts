/**
 * A real S3 server for tests: Ceph's radosgw over one store in memory, on loopback only. It is up after some 15 seconds.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { randomUUID } from "node:crypto"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { signed } from "../../packages/storage/src/objectStores/s3/Signature.js"
import { freePort } from "./BrokerProcess.js"
import { until } from "./Until.js"

export const cephTools = ["radosgw", "radosgw-admin", "ceph-mon", "ceph-osd", "ceph", "ceph-authtool", "monmaptool"]

const path = `${process.env.PATH ?? ""}:/usr/sbin:/usr/bin`

interface Ports {
  readonly gateway: number
  readonly monitor: number
  readonly monitorV1: number
  /** The first of fifty, out of which the store takes those that are free. */
  readonly store: number
}

const monitorHosts = ({ monitor, monitorV1 }: Ports): string => `[v2:127.0.0.1:${monitor},v1:127.0.0.1:${monitorV1}]`

const configuration = (folder: string, ports: Ports): string => `
[global]
fsid = ${randomUUID()}
mon host = ${monitorHosts(ports)}
keyring = ${folder}/keyring
auth cluster required = cephx
auth service required = cephx
auth client required = cephx
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 1
osd pool default pgp num = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
mon allow pool size one = true
mon max pg per osd = 1000
run dir = ${folder}
admin socket = ${folder}/$name.asok
log file = ${folder}/$name.log
mon data = ${folder}/mon
osd data = ${folder}/osd
osd objectstore = memstore
memstore device bytes = 4294967296
osd max object name len = 256
public addr = 127.0.0.1
cluster addr = 127.0.0.1
ms bind ipv6 = false
ms bind port min = ${ports.store}
ms bind port max = ${ports.store + 50}
[client.rgw]
rgw frontends = beast endpoint=127.0.0.1:${ports.gateway}
`

export class CephServer {
  readonly accessKeyId = "effectmq"
  readonly secretAccessKey = "effectmq-tests"
  private readonly folder = mkdtempSync(join(tmpdir(), "effectmq-ceph-"))
  private readonly daemons: Array<ChildProcess> = []

  private constructor(private readonly ports: Ports) {}

  get endpoint(): string {
    return `http://127.0.0.1:${this.ports.gateway}`
  }

  private run(command: string, ...args: ReadonlyArray<string>): void {
    const { status, stderr } = spawnSync(command, args, {
      env: { PATH: path, CEPH_CONF: join(this.folder, "ceph.conf") },
      timeout: 60_000
    })
    if (status !== 0) throw new Error(`${command} ${args.join(" ")} ended with ${status}: ${stderr}`)
  }

  private daemon(command: string, ...args: ReadonlyArray<string>): void {
    const all = [...args, "-f", "--setuser", "root", "--setgroup", "root"]
    const env = { PATH: path, CEPH_CONF: join(this.folder, "ceph.conf") }
    this.daemons.push(spawn(command, all, { env, stdio: "ignore" }))
  }

  static async start(): Promise<CephServer> {
    const ports = { gateway: await freePort(), monitor: await freePort(), monitorV1: await freePort(), store: await freePort() }
    const server = new CephServer(ports)
    try {
      await server.begin()
      return server
    } catch (error) {
      server.stop()
      throw error
    }
  }

  private async begin(): Promise<void> {
    const { folder } = this
    const keyring = join(folder, "keyring")
    const file = join(folder, "ceph.conf")
    const text = configuration(folder, this.ports)
    writeFileSync(file, text)
    for (const name of ["mon", "osd"]) mkdirSync(join(folder, name))
    const all = ["--cap", "mon", "allow *", "--cap", "osd", "allow *"]
    this.run("ceph-authtool", "--create-keyring", keyring, "--gen-key", "-n", "mon.", "--cap", "mon", "allow *")
    for (const name of ["client.admin", "client.rgw", "osd.0"])
      this.run("ceph-authtool", keyring, "--gen-key", "-n", name, ...all)
    const fsid = /fsid = (\S+)/.exec(text)?.[1] as string
    this.run("monmaptool", "--create", "--addv", "a", monitorHosts(this.ports), "--fsid", fsid, join(folder, "monmap"))
    this.run("ceph-mon", "--mkfs", "-i", "a", "--monmap", join(folder, "monmap"), "--keyring", keyring)
    this.daemon("ceph-mon", "-i", "a")
    this.run("ceph", "osd", "create")
    this.run("ceph-osd", "-i", "0", "--mkfs")
    // A running daemon adds itself to the map, and the command fails if it comes second.
    this.run("ceph", "osd", "crush", "add", "osd.0", "1.0", "root=default")
    this.daemon("ceph-osd", "-i", "0")
    this.daemon("radosgw", "-n", "client.rgw")
    await until(
      () =>
        fetch(this.endpoint).then(
          () => true,
          () => false
        ),
      () => "radosgw to answer"
    )
    const keys = ["--access-key", this.accessKeyId, "--secret", this.secretAccessKey]
    this.run("radosgw-admin", "-n", "client.rgw", "user", "create", "--uid=effectmq", "--display-name=effectmq", ...keys)
  }

  /** Makes a bucket for the keys of this server. */
  async makeBucket(name: string): Promise<void> {
    const { accessKeyId, secretAccessKey } = this
    const plain = { method: "PUT", host: new URL(this.endpoint).host, path: `/${name}`, query: {}, headers: {}, body: undefined }
    const headers = signed(plain, { accessKeyId, secretAccessKey }, "us-east-1", Date.now())
    const answer = await fetch(`${this.endpoint}/${name}`, { method: "PUT", headers })
    if (!answer.ok) throw new Error(`the bucket was not made: ${answer.status} ${await answer.text()}`)
  }

  stop(): void {
    for (const daemon of this.daemons) daemon.kill("SIGKILL")
    rmSync(this.folder, { recursive: true, force: true })
  }
}
