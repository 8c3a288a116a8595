/**
 * Debian's Sarama, unchanged: each step is one run of a program beside this file.
 */
import { existsSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { hasTool, Tool } from "../../support/Tool.js"
import type { Access, KafkaClient } from "./KafkaClient.js"

const goPath = "/usr/share/gocode"
const source = fileURLToPath(new URL("sarama_client.go", import.meta.url))
const program = fileURLToPath(new URL("../../../node_modules/.cache/sarama_client", import.meta.url))

export const hasSarama = (): boolean => {
  const isThere =
    hasTool("go") && ["Shopify/sarama", "xdg-go/scram"].every((name) => existsSync(`${goPath}/src/github.com/${name}`))
  if (!isThere) console.warn("did not run: Sarama, which is not installed")
  return isThere
}

/** With an empty cache, Go compiles its standard library too. */
const buildMsMax = 200_000

let built: Promise<unknown> | undefined

const ask = async <Result>(step: string, access: Access, more: object): Promise<Result> => {
  const build = ["GO111MODULE=off", "CGO_ENABLED=0", `GOPATH=${goPath}`, "go", "build", "-o", program, source]
  built ??= Tool.run("env", build, undefined, buildMsMax)
  await built
  return JSON.parse(await Tool.run(program, [JSON.stringify({ do: step, ...access, ...more })])) as Result
}

export const saramaClient: KafkaClient = {
  name: "Sarama",
  // This version sends zstd with Produce 3, which the protocol forbids.
  codecs: ["none", "gzip", "snappy", "lz4"],
  strategies: ["range"],
  produce: (access, topic, batches) =>
    ask("produce", access, { topic, batches: batches.map(([codec, values]) => ({ codec, values })) }),
  consume: (access, topic, group, count) => ask("consume", access, { topic, group, count }),
  share: (access, topic, group, partitions) => ask("share", access, { topic, group, partitions }),
  seek: (access, topic, offset) => ask("seek", access, { topic, offset }),
  admin: (access, topic) => ask("admin", access, { topic })
}
