/** Starts ClickHouse, InfluxDB or OpenSearch for one test, and reads the manual's recipes for them. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { expect, onTestFinished } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"
import { type PeerCommand, startPeer } from "../PeerProcess.js"

const manual = readFileSync(new URL("../../../docs/reference/connectors.md", import.meta.url), "utf8")

/** The URL, with this base, and the options of the manual's webhook of that name. */
export const recipe = (name: string, base: string): [url: string, ...options: Array<string>] => {
  const [, path, rest] =
    new RegExp(`webhook ${name} 'http://db:\\d+(.*?)' --topic \\w+ (.*)`).exec(manual.replaceAll("\\\n", "")) ?? []
  return [base + path, ...Array.from(rest.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)]
}

export const post = async (url: string, body = "") => {
  const answer = await fetch(url, { method: "POST", body })
  const text = await answer.text()
  expect(answer.ok, text).toBe(true)
  return text
}

/** Returns the server's base URL. */
const start = async (
  name: string,
  readyPath: string,
  prepare: (folder: string, port: number) => Promise<Omit<PeerCommand, "isReady">>
) => {
  const port = await freePort()
  const base = `http://127.0.0.1:${port}`
  const { stop } = await startPeer(name, async (folder) => ({
    ...(await prepare(folder, port)),
    isReady: async () => (await fetch(base + readyPath)).ok
  }))
  onTestFinished(stop)
  return base
}

export const startClickHouse = () =>
  start("clickhouse", "/ping", async (folder, port) => {
    const home = installed("clickhouse")
    const users =
      "<profiles><default/></profiles><quotas><default/></quotas><users><default><password/><profile>default</profile><quota>default</quota><networks><ip>127.0.0.1</ip></networks></default></users>"
    const server = `<listen_host>127.0.0.1</listen_host><http_port>${port}</http_port><path>${folder}/</path><mark_cache_size>5368709120</mark_cache_size><timezone>UTC</timezone>`
    writeFileSync(
      join(folder, "config.xml"),
      `<yandex><logger><console>1</console><level>warning</level></logger>${server}${users}</yandex>`
    )
    const libraries = ["usr/lib", "usr/lib/x86_64-linux-gnu", "usr/lib/x86_64-linux-gnu/clickhouse", "lib/x86_64-linux-gnu"].map(
      (path) => join(home, path)
    )
    return {
      command: join(home, "usr/sbin/clickhouse-server"),
      args: ["--config-file=config.xml"],
      env: { LD_LIBRARY_PATH: libraries.join(":") }
    }
  })

export const startInfluxDb = () =>
  start("influxdb", "/ping", async (folder, port) => {
    const settings = [
      `reporting-enabled = false\nbind-address = "127.0.0.1:${await freePort()}"`,
      `[meta]\ndir = "${folder}/meta"\n[data]\ndir = "${folder}/data"\nwal-dir = "${folder}/wal"`,
      `[http]\nbind-address = "127.0.0.1:${port}"`
    ]
    writeFileSync(join(folder, "influxdb.conf"), settings.join("\n"))
    return { command: join(installed("influxdb"), "usr/bin/influxd"), args: ["-config", "influxdb.conf"] }
  })

export const startOpenSearch = () =>
  start("opensearch", "/", async (folder, port) => {
    const source = fileURLToPath(new URL("SearchNode.java", import.meta.url))
    return {
      command: "java",
      args: [
        "-Xmx512m",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-cp",
        join(installed("opensearch"), "jars", "*"),
        source,
        folder,
        String(port)
      ]
    }
  })
