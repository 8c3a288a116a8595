/**
 * confluent-kafka and kafka-python, unchanged: each step is one run of a script beside this file.
 */
import { spawnSync } from "node:child_process"
import { fileURLToPath } from "node:url"
import { Tool } from "../../support/Tool.js"
import { librdkafkaSettings } from "./Kcat.js"
import type { Access, AdminFacts, Codec, KafkaClient } from "./KafkaClient.js"

const python = "/usr/bin/python3"

/** Of a module that Debian's Python may lack. */
export const hasModule = (name: string): boolean => spawnSync(python, ["-c", `import ${name}`]).status === 0

const kafkaPythonSettings = ({ caFile, port, sasl }: Access) => ({
  bootstrap_servers: `localhost:${port}`,
  security_protocol: `${sasl === undefined ? "" : "SASL_"}${caFile === undefined ? "PLAINTEXT" : "SSL"}`,
  ...(caFile === undefined ? {} : { ssl_cafile: caFile }),
  ...(sasl === undefined
    ? {}
    : { sasl_mechanism: sasl.mechanism, sasl_plain_username: sasl.username, sasl_plain_password: sasl.password })
})

const run = async <Result>(script: string, step: object): Promise<Result> => {
  const said = await Tool.run(python, [fileURLToPath(new URL(script, import.meta.url)), JSON.stringify(step)])
  return JSON.parse(said.trimEnd().split("\n").at(-1) as string) as Result
}

/** Sends the numbers up to a count as an idempotent producer; answers what failed. */
export const countUp = (access: Access, topic: string, count: number): Promise<ReadonlyArray<string>> =>
  run("confluent_client.py", { do: "count_up", config: librdkafkaSettings(access), topic, count })

const client = (
  name: string,
  script: string,
  settingsOf: (access: Access) => object,
  codecs: ReadonlyArray<Codec>,
  strategies: ReadonlyArray<string>
): KafkaClient => {
  const ask = <Result>(step: string, access: Access, more: object) =>
    run<Result>(script, { do: step, config: settingsOf(access), ...more })
  return {
    name,
    codecs,
    strategies,
    produce: (access, topic, batches) => ask("produce", access, { topic, batches }),
    consume: (access, topic, group, count) => ask("consume", access, { topic, group, count }),
    share: (access, topic, group, partitions, strategy) => ask("share", access, { topic, group, partitions, strategy }),
    seek: (access, topic, offset) => ask("seek", access, { topic, offset }),
    admin: (access, topic) => ask<AdminFacts>("admin", access, { topic })
  }
}

export const confluentClient = client(
  "confluent-kafka",
  "confluent_client.py",
  librdkafkaSettings,
  ["none", "gzip", "snappy", "lz4", "zstd"],
  ["range", "cooperative-sticky"]
)

/** Its other codecs are modules of their own. */
const moduleByCodec = { snappy: "snappy", lz4: "lz4", zstd: "zstandard" } as const

export const kafkaPythonClient = client(
  "kafka-python",
  "kafka_python_client.py",
  kafkaPythonSettings,
  ["none", "gzip", ...(["snappy", "lz4", "zstd"] as const).filter((codec) => hasModule(moduleByCodec[codec]))],
  ["range"]
)
