/**
 * MinIO and Iceberg's REST catalog, with pyiceberg and the Java library as readers. Brokers reach the catalog through a proxy that asks for
 * a login, and with which a test can hold, drop or repeat a commit.
 */
import { execFile } from "node:child_process"
import { once } from "node:events"
import { createServer, type IncomingMessage } from "node:http"
import type { AddressInfo } from "node:net"
import { delimiter, join } from "node:path"
import { text } from "node:stream/consumers"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { AwsSigner } from "@effectmq/storage/objectStores/s3/AwsSigner"
import { element } from "../../../packages/storage/src/objectStores/s3/Answer.js"
import { encodePath, signed } from "../../../packages/storage/src/objectStores/s3/Signature.js"
import { freePort } from "../../support/BrokerProcess.js"
import { installed, pythonPath } from "../installs.mjs"
import { startPeer } from "../PeerProcess.js"
import { minioKeys, startMinio } from "../s3/MinioServer.js"

export const catalogToken = "catalog-SECRET"
export const catalogCredential = "broker:client-SECRET"

export type JavaRow = Readonly<Record<string, unknown>>

/** `forward` sends the commit to the catalog. The broker gets the response that this returns, and a broken connection for undefined. */
export type CommitFault = (forward: () => Promise<Response>) => Promise<Response | undefined>

export const icebergPython = async (program: string, cwd?: string): Promise<string> => {
  const env = { ...process.env, PYTHONPATH: join(installed("iceberg-python"), "python") }
  return (await promisify(execFile)(pythonPath(), ["-c", program], { cwd, env, maxBuffer: 2 ** 28 })).stdout.trim()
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

/** Only the catalog knows these keys. */
export const signingKeys = { accessKeyId: "catalog-key", secretAccessKey: "signing-SECRET", sessionToken: "session-SECRET" }

/** Computes the signature again from the request as it has arrived. */
const isSigned = ({ headers: all, method = "", url = "" }: IncomingMessage, body: string): boolean => {
  const names = /SignedHeaders=([^,]+)/.exec(all.authorization ?? "")?.[1].split(";")
  if (names === undefined) return false
  const { host, pathname, searchParams } = new URL(url, `http://${all.host}`)
  const headers = Object.fromEntries(names.map((name) => [name, String(all[name])]))
  const timeMs = Date.parse(headers["x-amz-date"].replace(/(....)(..)(..T..)(..)/, "$1-$2-$3:$4:"))
  const request = {
    method,
    host,
    path: encodePath(pathname),
    query: Object.fromEntries(searchParams),
    headers,
    body: Buffer.from(body)
  }
  return signed(request, signingKeys, "us-east-1", timeMs, "s3tables")["authorization"] === all.authorization
}

/** Gets a session from MinIO's STS. */
const temporaryKeys = async (endpoint: string) => {
  const signer = new AwsSigner({ credentials: { source: "keys", ...minioKeys }, region: "us-east-1", service: "sts" })
  const body = Buffer.from("Action=AssumeRole&Version=2011-06-15")
  const headers = await signer.headers("POST", endpoint, { "content-type": "application/x-www-form-urlencoded" }, body)
  const xml = await (await fetch(endpoint, { method: "POST", headers, body })).text()
  return {
    "s3.access-key-id": element(xml, "AccessKeyId"),
    "s3.secret-access-key": element(xml, "SecretAccessKey"),
    "s3.session-token": element(xml, "SessionToken")
  }
}

const startProxy = async (catalogUrl: string, s3Endpoint: string) => {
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
      if (headers.authorization !== `Bearer ${catalogToken}` && !isSigned(request, body)) return new Response("", { status: 401 })
      if (headers["x-iceberg-access-delegation"] === "vended-credentials")
        return Response.json({ ...((await (await forward()).json()) as object), config: await temporaryKeys(s3Endpoint) })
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
  const proxy = await startProxy(catalog.url, minio.endpoint)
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
    /** Reads a table in a folder with `engines.py`. */
    engines: async (topic: string, columns: ReadonlyArray<string>, sinceMs: number) => {
      const location = (await get(`/v1/namespaces/tests/tables/${topic}`))["metadata-location"]
      const PYTHONPATH = ["iceberg-engines", "iceberg-python"].map((name) => join(installed(name), "python")).join(delimiter)
      const env = {
        ...process.env,
        PYTHONPATH,
        DO_NOT_TRACK: "true",
        DAFT_ANALYTICS_ENABLED: "0",
        DAFT_PROGRESS_BAR: "0",
        AWS_EC2_METADATA_DISABLED: "true"
      }
      const script = fileURLToPath(new URL("engines.py", import.meta.url))
      const args = [script, location, JSON.stringify(columns), new Date(sinceMs).toISOString().slice(0, 19)]
      return JSON.parse((await promisify(execFile)("python3", args, { env })).stdout)
    },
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
