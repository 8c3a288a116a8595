/**
 * MinIO with one drive, on loopback.
 */
import { join } from "node:path"
import { signed } from "../../../packages/storage/src/objectStores/s3/Signature.js"
import { freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"
import { startPeer } from "../PeerProcess.js"

export const minioKeys = { accessKeyId: "effectmq", secretAccessKey: "effectmq-tests" }

export const startMinio = async () => {
  const host = `127.0.0.1:${await freePort()}`
  const endpoint = `http://${host}`
  const { stop } = await startPeer("minio", (folder) => ({
    command: join(installed("minio"), "bin", "minio"),
    args: ["server", "--quiet", "--address", host, join(folder, "data")],
    env: {
      MINIO_ROOT_USER: minioKeys.accessKeyId,
      MINIO_ROOT_PASSWORD: minioKeys.secretAccessKey,
      MINIO_BROWSER: "off",
      MINIO_UPDATE: "off"
    },
    isReady: async () => (await fetch(`${endpoint}/minio/health/cluster`)).ok
  }))
  /** A signed PUT, which creates or configures a bucket. */
  const put = async (path: string, headers: Record<string, string> = {}, query: Record<string, string> = {}, body?: Buffer) => {
    const all = signed({ method: "PUT", host, path, query, headers, body }, minioKeys, "us-east-1", Date.now())
    const answer = await fetch(`${endpoint}${path}?${new URLSearchParams(query)}`, {
      method: "PUT",
      headers: all,
      body: body ?? null
    })
    if (!answer.ok) throw new Error(`PUT ${path}: ${answer.status} ${await answer.text()}`)
  }
  return { endpoint, put, stop }
}
