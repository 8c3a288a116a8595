/**
 * Installs the Debian packages that some tests use. `setup.mjs --test-tools` runs it as a process of its own, beside the other steps.
 *
 * A package that cannot be installed is reported and left out: a suite whose tool is missing says that it did not run.
 */
import { spawnSync } from "node:child_process"
import { accessSync, constants, existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { run, say } from "./dependencies.mjs"

const onPath = (name) =>
  [...(process.env.PATH ?? "").split(":"), "/usr/sbin", "/usr/bin"].some((folder) => {
    try {
      accessSync(join(folder, name), constants.X_OK)
      return true
    } catch {
      return false
    }
  })

const hasPython = (module) =>
  ["python3", "/usr/bin/python3"].some((python) => spawnSync(python, ["-c", `import ${module}`]).status === 0)

const toolsByPackage = {
  chromium: () => onPath("chromium"),
  mosquitto: () => onPath("mosquitto"),
  "mosquitto-clients": () => onPath("mosquitto_pub") && onPath("mosquitto_sub"),
  "python3-paho-mqtt": () => hasPython("paho.mqtt.client"),
  kcat: () => onPath("kcat"),
  "python3-kafka": () => hasPython("kafka"),
  "python3-snappy": () => hasPython("snappy"),
  "python3-lz4": () => hasPython("lz4"),
  "python3-zstandard": () => hasPython("zstandard"),
  "python3-confluent-kafka": () => hasPython("confluent_kafka"),
  "python3-pika": () => hasPython("pika"),
  "python3-qpid-proton": () => hasPython("proton"),
  "python3-kombu": () => hasPython("kombu"),
  "python3-celery": () => hasPython("celery"),
  "amqp-tools": () => onPath("amqp-publish"),
  openssl: () => onPath("openssl"),
  slapd: () => onPath("slapd"),
  iproute2: () => onPath("ip") && onPath("tc"),
  nftables: () => onPath("nft"),
  faketime: () => onPath("faketime"),
  // A real S3 server takes 60 MB, clients of other languages some hundreds: only for the tests at full size.
  ...(process.env.EFFECTMQ_TEST_FULL === "1" && {
    "rabbitmq-server": () => existsSync("/usr/lib/rabbitmq/bin/rabbitmq-server"),
    "ruby-bunny": () => existsSync("/usr/share/doc/ruby-bunny"),
    "php-cli": () => onPath("php"),
    "php-amqplib": () => existsSync("/usr/share/doc/php-amqplib"),
    "default-jdk-headless": () => onPath("javac"),
    "librabbitmq-client-java": () => existsSync("/usr/share/java/amqp-client.jar"),
    "golang-go": () => onPath("go"),
    "golang-github-rabbitmq-amqp091-go-dev": () => existsSync("/usr/share/gocode/src/github.com/rabbitmq/amqp091-go"),
    "golang-github-shopify-sarama-dev": () => existsSync("/usr/share/gocode/src/github.com/Shopify/sarama"),
    "golang-github-xdg-go-scram-dev": () => existsSync("/usr/share/gocode/src/github.com/xdg-go/scram"),
    radosgw: () => onPath("radosgw"),
    "ceph-common": () => onPath("ceph"),
    "ceph-mon": () => onPath("ceph-mon"),
    "ceph-osd": () => onPath("ceph-osd")
  })
}

const missingTools = () => Object.keys(toolsByPackage).filter((name) => !toolsByPackage[name]())

/**
 * Keeps package scripts from starting services: Debian's mosquitto would take port 1883. The policy is removed whatever the action
 * comes to, Ctrl-C included; where even that fails it forbids nothing once this process is gone.
 */
const withoutServices = (action) => {
  const policy = "/usr/sbin/policy-rc.d"
  const ours = !existsSync(policy)
  const ignore = () => {}
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, ignore)
  try {
    if (ours) {
      const script = `#!/bin/sh\n# Of the set-up of EffectMQ, for as long as that runs.\n[ -e /proc/${process.pid} ] && exit 101\nexit 0\n`
      writeFileSync(policy, script, { mode: 0o755 })
    }
    return action()
  } finally {
    if (ours) rmSync(policy, { force: true })
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.off(signal, ignore)
  }
}

const installTestTools = () => {
  const missing = missingTools()
  if (missing.length === 0) return
  const giveUp = (why) => say(`${missing.join(", ")} cannot be installed (${why}); tests that need them will not run`)
  if (!onPath("apt-get")) return giveUp("no apt-get here")
  if (process.getuid?.() !== 0) return giveUp(`not root; run: apt-get install ${missing.join(" ")}`)
  say(`installing ${missing.join(", ")} with apt-get, for tests`)
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" }
  const quiet = { env, stdio: ["ignore", "ignore", "inherit"], timeout: 300_000 }
  if (run("apt-get", ["update", "-qq"], quiet).status !== 0) say("apt-get update failed; trying with the lists at hand")
  // On a fresh machine its own upgrades may hold the lock.
  const install = ["install", "-y", "-qq", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=120", ...missing]
  withoutServices(() => run("apt-get", install, quiet))
  if (missing.includes("mosquitto") && existsSync("/run/systemd/system")) {
    run("systemctl", ["disable", "--now", "mosquitto"], { stdio: "ignore" })
  }
  const still = missingTools()
  if (still.length > 0) say(`${still.join(", ")} could not be installed; tests that need them will not run`)
}

installTestTools()
