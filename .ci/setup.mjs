/**
 * Makes a clone ready: installs npm packages when the lock file says so, compiles and bundles what changed, and with `--test-tools`
 * installs the Debian packages some tests use. Quiet and quick when there is nothing to do.
 *
 * `npm start` and `npm test` run it first. What cannot be installed is said and left out: a suite whose tool is missing
 * says that it did not run.
 */
import { spawnSync } from "node:child_process"
import { accessSync, constants, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join, relative } from "node:path"
import { bundle } from "./bundle.mjs"
import { buildDashboard } from "./dashboard.mjs"
import { buildSqlite, installPackages, root, run, say } from "./dependencies.mjs"
import { libraries } from "./manifests.mjs"

const major = Number(process.versions.node.split(".")[0])
if (major < 20) {
  say(`Node 20 or newer is needed; this is ${process.version}`)
  process.exit(1)
}

const compile = () => {
  const result = run(process.execPath, [join(root, "node_modules", "typescript", "bin", "tsc"), "-b"])
  if (result.status !== 0) {
    say("the build failed")
    process.exit(1)
  }
}

/**
 * In a clone, `node_modules/effectmq` is the workspace of the command line. These links give it the libraries, as the installed package has them,
 * so that tests can run the manual's code in a folder that borrows the clone's `node_modules`.
 */
const linkLibraries = () => {
  for (const folder of libraries()) {
    const { name } = JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"))
    const link = join(root, "services", "cli", "dist", name.slice("@effectmq/".length))
    if (!existsSync(link)) symlinkSync(relative(dirname(link), join(root, folder, "dist")), link)
  }
}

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

/** The command line runs without it too, only slower to start. */
const bundleCommandLine = () =>
  bundle().catch((error) => say(`the command line could not be bundled and will start slowly: ${error.message}`))

/** The broker serves without it, only no page. */
const buildPage = () => buildDashboard().catch((error) => say(`the dashboard could not be built: ${error.message}`))

installPackages()
buildSqlite()
compile()
linkLibraries()
await buildPage()
await bundleCommandLine()
if (process.argv.includes("--test-tools")) installTestTools()
