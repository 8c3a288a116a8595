/**
 * Installs the real systems that each folder pins in its `peers.json`, into a cache outside the tree.
 * The folder of an installation is named after a hash of its pins, so changed pins install anew.
 */
import { execFileSync, spawnSync } from "node:child_process"
import { createHash } from "node:crypto"
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { homedir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"

const here = fileURLToPath(new URL(".", import.meta.url))
const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "effectmq-peers")

/** Wheels are built for one version of Python, so that version is part of the hash of pip's installations. */
const pythonVersion = readFileSync(join(here, "../../.python-version"), "utf8").trim()

/** The path of the tree's Python, for programs that run in another folder, where pyenv does not find `.python-version`. */
export const pythonPath = () =>
  execFileSync("python3", ["-c", "import sys; print(sys.executable)"], { cwd: here, encoding: "utf8" }).trim()

export const suites = readdirSync(here).filter((name) => existsSync(join(here, name, "peers.json")))

const pinsOf = (suite) => JSON.parse(readFileSync(join(here, suite, "peers.json"), "utf8"))

const peersOf = (suite) =>
  Object.entries(pinsOf(suite)).map(([name, given]) => {
    const pins = typeof given === "string" ? pinsOf(given)[name] : given
    const identity = JSON.stringify(pins) + (pins.pip ? pythonVersion : "")
    const folder = join(cache, `${name}-${createHash("sha256").update(identity).digest("hex").slice(0, 12)}`)
    return { name, pins, suite, folder, stamp: join(folder, ".installed") }
  })

const run = (command, ...args) => {
  const { status, error } = spawnSync(command, args, { stdio: ["ignore", "inherit", "inherit"] })
  if (error?.code === "ENOENT") throw new Error(`${command} is needed and is not on the PATH`)
  if (status !== 0) throw new Error(`${command} ${args.join(" ")} failed`)
}

const dependency = (coordinates) => {
  const tags = ["groupId", "artifactId", "version", "classifier"]
  const fields = coordinates.split(":").map((value, index) => `<${tags[index]}>${value}</${tags[index]}>`)
  return `<dependency>${fields.join("")}</dependency>`
}

const installJars = (folder, artifacts) => {
  const pom = join(folder, "pom.xml")
  const head = "<modelVersion>4.0.0</modelVersion><groupId>peers</groupId><artifactId>peer</artifactId><version>1</version>"
  writeFileSync(pom, `<project>${head}<dependencies>${artifacts.map(dependency).join("")}</dependencies></project>`)
  const goal = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
  run("mvn", "-B", "-q", "-f", pom, goal, `-DoutputDirectory=${join(folder, "jars")}`)
}

/** Unpacked and not installed: that needs no root, and starts no service. */
const unpackDebian = (folder, names) =>
  run(
    "sh",
    "-ec",
    'cd "$0"; apt-get download -qq "$@"; for one in *.deb; do dpkg-deb -x "$one" .; rm "$one"; done',
    folder,
    ...names
  )

/** A source archive of PyPI, for the data that its wheel leaves out. */
const unpackSource = (folder, pin) => {
  run("python3", "-m", "pip", "download", "-q", "--no-deps", "--no-binary", pin.split("==")[0], "--dest", folder, pin)
  run("sh", "-ec", 'cd "$0"; tar xzf *.tar.gz --strip-components=1; rm *.tar.gz', folder)
}

/** One package of npm, which may be for another platform. */
const unpackTarball = (folder, pin) =>
  run("sh", "-ec", 'cd "$0"; tar xzf "$(npm pack --loglevel=error "$1")" --strip-components=1; rm *.tgz', folder, pin)

/** Installs all peers of the folder, or only the named ones. */
export const install = (suite, names) => {
  for (const { name, pins, folder, stamp } of peersOf(suite)) {
    if (existsSync(stamp) || names?.includes(name) === false) continue
    console.error(`installing ${name} into ${folder}`)
    rmSync(folder, { recursive: true, force: true })
    if (pins.conda)
      run("micromamba", "create", "-y", "-q", "-p", folder, "--override-channels", "-c", "conda-forge", ...pins.conda)
    mkdirSync(folder, { recursive: true })
    if (pins.debian) unpackDebian(folder, pins.debian)
    if (pins.go) run("sh", "-ec", 'cd "$0"; go mod init peers; go get "$@"', folder, ...pins.go)
    if (pins.maven) installJars(folder, pins.maven)
    if (pins.pip) run("python3", "-m", "pip", "install", "-q", "--target", join(folder, "python"), ...pins.pip)
    if (pins.sdist) unpackSource(folder, pins.sdist)
    if (pins.tarball) unpackTarball(folder, pins.tarball)
    if (pins.npm) run("npm", "install", "--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund", ...pins.npm)
    writeFileSync(stamp, "")
  }
}

export const installed = (name) => {
  const peer = suites.flatMap(peersOf).find((one) => one.name === name)
  if (peer === undefined) throw new Error(`no peers.json pins ${name}`)
  if (!existsSync(peer.stamp)) throw new Error(`${name} is not installed: npm run test:peers -- --install ${peer.suite}`)
  return peer.folder
}
