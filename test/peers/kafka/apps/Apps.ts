/**
 * Java programs of Kafka's, and of this folder, as peers.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { Tool } from "../../../support/Tool.js"
import { installed } from "../../installs.mjs"
import { type PeerCommand, startPeer } from "../../PeerProcess.js"

export const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url))

const jars = () => join(installed("kafka-apps"), "jars", "*")
const frugal = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

export const compile = (source: string, folder: string) =>
  promisify(execFile)("javac", [...frugal.map((flag) => `-J${flag}`), "-proc:none", "-cp", jars(), "-d", folder, beside(source)])

export const java = (words: ReadonlyArray<string>, classes = "."): PeerCommand => ({
  command: "java",
  args: [...frugal, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", `${jars()}:${classes}`, ...words],
  isReady: () => true
})

/** Starts it again whenever it ends, as a supervisor would. `stop` is `kill -9`. */
export const supervise = (name: string, { args, command, env = {} }: PeerCommand) =>
  startPeer(name, () => ({
    command: "sh",
    args: ["-c", 'while :; do "$@"; done', name, command, ...args],
    env,
    isReady: () => true
  }))

/** All that a `read_committed` consumer of librdkafka gets, a line for each record. */
export const readTopic = async (bootstrap: string, topic: string, format = "%s"): Promise<Array<string>> =>
  (await Tool.run("kcat", ["-b", bootstrap, "-C", "-q", "-e", "-t", topic, "-f", `${format}\\n`])).split("\n").slice(0, -1)
