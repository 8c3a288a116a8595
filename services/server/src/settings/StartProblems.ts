/**
 * What would stop a start on this machine although every value is valid: for `effectmq config validate`.
 * It changes nothing and takes none of the configured ports, so it can run beside the broker.
 */
import { createServer } from "node:net"
import { dirname, join, resolve } from "node:path"
import { follow } from "@effectmq/network/listeners/tls/TlsCertificates"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import { unreadableFiles } from "../ConfigFile.js"
import { hasProviders, providerProblems } from "../security/IdentityProviders.js"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import { OpenBeyondLoopback } from "@effectmq/admin/protocols/ProtocolListeners"

type Problems = Effect.Effect<ReadonlyArray<string>, never, FileSystem.FileSystem>
type ByKey = Readonly<Record<string, unknown>>

const exists = (path: string) =>
  Effect.flatMap(FileSystem.FileSystem, (files) => Effect.orElseSucceed(files.exists(path), () => false))

const ofCertificates = (settings: ByKey, prefix: string): Problems => {
  const text = (name: string) => settings[`${prefix}.${name}`] as string | undefined
  const [certificate, key, clientAuthorities, clientRevocations] = ["certFile", "keyFile", "caFile", "crlFile"]
    .map(text)
    .map((file) => (file === undefined ? undefined : { file }))
  if (certificate === undefined || key === undefined) return Effect.succeed([])
  const options = { certificate, key, clientAuthorities, clientRevocations, keyPassphrase: text("keyPassphrase") }
  return Effect.match(Effect.scoped(follow({ ...options, reloadCheckIntervalMs: 0 }, () => {})), {
    onFailure: ({ message }) => [`${prefix}: ${message}`],
    onSuccess: () => []
  })
}

/** The hosts that were set for listeners that are on. */
const hostsOf = (settings: ByKey) =>
  Object.entries(settings).flatMap(([key, host]) => {
    const [, part, kind] = /^(\w+)\.(tcp|ws|tls|wss|quic|http|rpc)\.host$/.exec(key) ?? []
    const lacksCertificate = (kind === "tls" || kind === "wss") && settings[`${part}.tls.certFile`] === undefined
    const isOn = part !== undefined && settings[`${part}.${kind}.enabled`] !== false && !lacksCertificate
    return isOn && typeof host === "string" ? [{ key, host }] : []
  })

const ofHost = ({ host, key }: { readonly key: string; readonly host: string }): Problems =>
  Effect.callback((resume) => {
    const server = createServer((socket) => socket.destroy())
    server.once("error", ({ message }) =>
      resume(Effect.succeed([`${key} = ${host}: this machine cannot listen there (${message})`]))
    )
    server.listen({ host, port: 0 }, () => server.close(() => resume(Effect.succeed([]))))
  })

/** A single node without metadata has no users yet. */
const ofOpenBroker = (settings: Settings): Problems =>
  Effect.gen(function* () {
    if (settings["auth.allowAnonymous"] || settings["auth.certificateUsers"] || settings["cluster.nodes"].length > 0) return []
    if (hasProviders(settings) || settings["auth.required"]) return []
    for (const name of ["raft.sqlite", "metadata.sqlite"]) if (yield* exists(join(settings["data.dir"], name))) return []
    return hostsOf(settings)
      .filter(({ host, key }) => !/^(admin|cluster)\./.test(key) && !isLoopback(host))
      .map((listener) => new OpenBeyondLoopback(listener).message)
  })

const ofDataDir = (dataDir: string): Problems =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    let path = resolve(dataDir)
    while (path !== dirname(path) && !(yield* exists(path))) path = dirname(path)
    return (yield* files.stat(path)).type === "Directory" ? [] : [`data.dir = ${dataDir}: ${path} is not a directory`]
  }).pipe(Effect.catch(({ message }) => Effect.succeed([`data.dir = ${dataDir}: ${message}`])))

export const startProblems = (resolved: Resolved): Problems =>
  Effect.gen(function* () {
    const { settings } = resolved
    const unreadable = yield* unreadableFiles(resolved)
    const withTls =
      unreadable.length > 0 ? [] : Object.keys(settings).flatMap((key) => /^(.+\.tls)\.certFile$/.exec(key)?.[1] ?? [])
    const others = yield* Effect.all([
      ...withTls.map((prefix) => ofCertificates(settings, prefix)),
      ...hostsOf(settings).map(ofHost),
      ofOpenBroker(settings),
      ...(unreadable.length > 0 ? [] : [providerProblems(settings)]),
      ofDataDir(settings["data.dir"])
    ])
    return [...unreadable, ...others.flat()]
  })
