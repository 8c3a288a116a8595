/**
 * Apache RocketMQ on loopback, and the Java programs of this folder. The benchmark uses them too.
 */
import { execFileSync } from "node:child_process"
import { createHash } from "node:crypto"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { installed } from "../installs.mjs"

const opened = ["java.lang", "java.nio", "sun.nio.ch", "jdk.internal.ref", "jdk.internal.misc"]

/** The starter of RocketMQ brings Spring 5, which cannot read the class files of Java 25. */
const release = "--release=17"

export const javaArguments = (peer, program, home) => {
  const source = fileURLToPath(new URL(`java/${program.split(".").at(-1)}.java`, import.meta.url))
  const jars = join(installed(peer), "jars", "*")
  const hash = createHash("sha256").update(release).update(readFileSync(source)).digest("hex")
  const classes = join(installed(peer), `classes-${hash.slice(0, 12)}`)
  if (!existsSync(classes)) {
    execFileSync("javac", [
      release,
      "-J-XX:TieredStopAtLevel=1",
      "-encoding",
      "UTF-8",
      "-proc:none",
      "-nowarn",
      "-cp",
      jars,
      "-d",
      classes,
      source
    ])
  }
  const opens = opened.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`)
  return [...opens, `-Duser.home=${home}`, "-Dfile.encoding=UTF-8", "-cp", `${classes}:${jars}`, program]
}

export const configureApache = (folder, ports, more = {}) => {
  const write = (name, values) =>
    writeFileSync(
      join(folder, name),
      Object.entries(values)
        .map(([key, value]) => `${key}=${value}\n`)
        .join("")
    )
  const common = { rocketmqHome: folder, bindAddress: "127.0.0.1" }
  const namesrvAddr = `127.0.0.1:${ports.nameServer}`
  write("namesrv.properties", { ...common, listenPort: ports.nameServer })
  write("broker.properties", {
    ...common,
    namesrvAddr,
    brokerIP1: "127.0.0.1",
    brokerIP2: "127.0.0.1",
    listenPort: ports.broker,
    haListenPort: ports.replication,
    storePathRootDir: join(folder, "store"),
    defaultTopicQueueNums: 4,
    diskMaxUsedSpaceRatio: 95,
    ...more
  })
  const proxy = { namesrvAddr, proxyMode: "cluster", rocketMQClusterName: "DefaultCluster", enableTopicMessageTypeCheck: false }
  writeFileSync(
    join(folder, "proxy.json"),
    JSON.stringify({ ...proxy, transactionHeartbeatPeriodSecond: 2, grpcServerPort: ports.grpc, remotingListenPort: ports.proxy })
  )
}
