/**
 * MinIO and Iceberg's REST catalog, with pyiceberg and the Java library as readers. Brokers reach the catalog through a proxy that asks for
 * a login, and with which a test can hold, drop or repeat a commit.
 */
import { execFile } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"
import { startPeer } from "../PeerProcess.js"
import { minioKeys, startMinio } from "../s3/MinioServer.js"

export const catalogToken = "catalog-SECRET"
export const catalogCredential = "broker:client-SECRET"

export type JavaRow = Readonly<Record<string, unknown>>

/** `forward` sends the commit to the catalog. The broker gets the response that this returns, and a broken connection for undefined. */
export type CommitFault = (forward: () => Promise<Response>) => Promise<Response | undefined>

export const icebergPython = async (program: string, cwd?: string): Promise<string> => {
  const env = { ...process.env, PYTHONPATH: join(installed("iceberg-python"), "python") }
  return (await promisify(execFile)("python3", ["-c", program], { cwd, env, maxBuffer: 2 ** 28 })).stdout.trim()
}

export const startCatalog = async (s3Endpoint = "http://127.0.0.1:1") => {
  const port = await freePort()
  const source = fileURLToPath(new URL("IcebergPeer.java", import.meta.url))
  const { stop } = await startPeer("iceberg", () => ({
    command: "java",
    args: [
      "-Xmx1g",
      "-XX:TieredStopAtLevel=1",
      "-cp",
      join(installed("iceberg-java"), "jars", "*"),
      source,
      String(port),
      s3Endpoint
    ],
    env: {
      AWS_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: minioKeys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: minioKeys.secretAccessKey,
      AWS_EC2_METADATA_DISABLED: "true"
    },
    isReady: (output) => output.includes("catalog is ready")
  }))
  return { url: `http://127.0.0.1:${port}`, stop }
}

const startProxy = async (catalogUrl: string) => {
  /** Each applies to one commit of a snapshot, in their order. */
  const faults: Array<CommitFault> = []
  const server = createServer(async (request, response) => {
    const { headers, method = "GET", url = "" } = request
    const body = await text(request).catch(() => "")
    const forward = () => fetch(catalogUrl + url, { method, ...(method === "POST" && { body }) })
    const answerOf = async () => {
      if (url === "/v1/oauth/tokens") {
        const form = new URLSearchParams(body)
        return `${form.get("client_id")}:${form.get("client_secret")}` === catalogCredential
          ? Response.json({ access_token: catalogToken, token_type: "bearer" })
          : Response.json({ error: "invalid_client" }, { status: 401 })
      }
      if (headers.authorization !== `Bearer ${catalogToken}`) return new Response("", { status: 401 })
      const fault = body.includes('"add-snapshot"') ? faults.shift() : undefined
      return fault === undefined ? forward() : fault(forward)
    }
    const answer = await answerOf().catch(() => undefined)
    if (answer === undefined) response.destroy()
    else response.writeHead(answer.status).end(await answer.text())
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    faults,
    stop: () => server.close().closeAllConnections()
  }
}

export const startIceberg = async () => {
  const minio = await startMinio()
  await minio.put("/lake")
  const catalog = await startCatalog(minio.endpoint)
  const proxy = await startProxy(catalog.url)
  const get = async (path: string) => {
    const answer = await fetch(catalog.url + path)
    if (!answer.ok) throw new Error(`${path}: ${answer.status} ${(await answer.text()).slice(0, 3000)}`)
    return JSON.parse(await answer.text())
  }
  const properties = {
    uri: catalog.url,
    "s3.endpoint": minio.endpoint,
    "s3.region": "us-east-1",
    "s3.access-key-id": minioKeys.accessKeyId,
    "s3.secret-access-key": minioKeys.secretAccessKey
  }
  return {
    faults: proxy.faults,
    /** For a connector from the topic to the table `tests.<topic>`. */
    optionsFor: (topic: string, login: object = { token: catalogToken }) => ({
      type: "parquet" as const,
      topic,
      flushSeconds: 1,
      s3: { endpoint: minio.endpoint, bucket: "lake", prefix: "warehouse", ...minioKeys },
      iceberg: { catalog: proxy.url, table: `tests.${topic}`, ...login }
    }),
    metadataOf: async (topic: string) => (await get(`/v1/namespaces/tests/tables/${topic}`)).metadata,
    java: (action: "rows" | "plan" | "compact" | "rename", topic: string, parameters: Record<string, string> = {}) =>
      get(`/java/${action}?${new URLSearchParams({ table: `tests.${topic}`, ...parameters })}`),
    /** Evaluates an expression with the variable `table`. A value that JSON lacks becomes text. */
    python: async (topic: string, expression: string) => {
      const program = `import json
from pyiceberg.catalog.rest import RestCatalog
table = RestCatalog("peer", **${JSON.stringify(properties)}).load_table("tests.${topic}")
print(json.dumps(${expression}, default=lambda value: value.hex() if isinstance(value, bytes) else str(value)))`
      return JSON.parse(await icebergPython(program))
    },
    stop: async () => {
      proxy.stop()
      await Promise.all([catalog.stop(), minio.stop()])
    }
  }
}

export type IcebergServers = Awaited<ReturnType<typeof startIceberg>>
