/**
 * The suites of the listeners and of the protocols once more, with all sockets in threads. Below full size, only a part of them runs.
 */
import { execFile } from "node:child_process"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it } from "vitest"
import { isFull } from "../support/Full.js"

/** Each test of these suites starts a thread. */
const listeners = ["ProxyProtocol", "Revocation", "Tls", ...(isFull ? ["TlsTickets", "WebSocket"] : [])]
const quick = "websocket kafka/anonymous amqp/hosts".split(" ")
const further = [
  ..."auth capabilities certificateTenants disconnect malformed properties5 qos retained session shared subscribe".split(" "),
  ..."connect tenants tlsResumption topics will kafka/administration kafka/clients amqp/clients amqp10/clients amqp10/rules".split(
    " "
  )
]

it.runIf(process.platform === "linux")(
  "the listeners, MQTT, Kafka and AMQP conform in threads",
  { timeout: 1_200_000 },
  async () => {
    const files = [
      ...listeners.map((name) => `packages/network/test/${name}.test.ts`),
      ...[...quick, ...(isFull ? further : [])].map((name) => `test/conformance/${name}.test.ts`)
    ]
    const given = ["vitest", "run", "--config", "vitest.workspace.ts", "--no-file-parallelism", ...files]
    const { stdout } = await promisify(execFile)("npx", given, {
      cwd: fileURLToPath(new URL("../..", import.meta.url)),
      // The extended tier would leave these files out.
      env: { ...process.env, TEST_EXTENDED: "0", EFFECTMQ_TEST_BROKER: "threads", NO_COLOR: "1" }
    })
    expect(stdout).toContain(`${files.length} passed (${files.length})`)
  }
)
