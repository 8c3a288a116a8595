/**
 * Values that are each right and do not fit together.
 */
import { authContradictions } from "./AuthContradictions.js"
import { clusterContradictions } from "./ClusterContradictions.js"
import type { ConfigProblem } from "./ConfigError.js"
import { listenerProtocols } from "./ListenerKeys.js"
import type { KeyName, Resolved } from "./Resolved.js"

/** Listeners that were told to use one port; one that was told nothing takes another or gives way. */
const sharedPorts = ({ settings, sources }: Resolved): ReadonlyArray<readonly [KeyName, KeyName]> => {
  const keys = Object.keys(settings) as ReadonlyArray<KeyName>
  const valueOf = (name: string): unknown => (settings as Readonly<Record<string, unknown>>)[name]
  const told = keys.filter((key) => {
    if (!key.endsWith(".port") || sources[key].kind === "default" || settings[key] === 0) return false
    return valueOf(key.replace(/port$/, "enabled")) !== false
  })
  return told.flatMap((key, at) => {
    const other = told.slice(0, at).find((before) => {
      const hosts = [key, before].map((name) => valueOf(name.replace(/port$/, "host")))
      const isSameProtocol = key.includes(".quic.") === before.includes(".quic.")
      return isSameProtocol && settings[before] === settings[key] && (hosts[0] === hosts[1] || hosts.includes(undefined))
    })
    return other === undefined ? [] : [[key, other] as const]
  })
}

/** What looks like an IP address and is none; names are left to the system. */
const isWrongAddress = (host: string): boolean =>
  /^[\d.]+$/.test(host)
    ? !/^(25[0-5]|2[0-4]\d|1?\d?\d)(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}$/.test(host)
    : /[\s/@]/.test(host) || /^[^:]+:\d*$/.test(host)

/** What the entries of `kafka.listeners` lack, each as the end of a sentence that begins with "expected". */
function* kafkaListenerProblems({ settings }: Resolved): Generator<string> {
  const listeners = settings["kafka.listeners"]
  const hasCertificate = settings["kafka.tls.certFile"] !== undefined
  const defaults = (hasCertificate ? (["kafka.tcp", "kafka.tls"] as const) : (["kafka.tcp"] as const))
    .filter((name) => settings[`${name}.enabled`])
    .map((name) => ({ name, host: settings[`${name}.host`], port: settings[`${name}.port`] }))
  for (const [at, { advertisedHost, host, name, port, tls }] of listeners.entries()) {
    const earlier = listeners.slice(0, at)
    if (earlier.some((other) => other.name.toLowerCase() === name.toLowerCase())) yield `the name ${name} only once`
    if (tls === true && !hasCertificate) yield `kafka.tls.certFile to be set as well, because ${name} uses TLS`
    if ([host, advertisedHost].some((one) => one !== undefined && isWrongAddress(one)))
      yield `the hosts of ${name} to be IP addresses or names, without a port or a scheme`
    if (advertisedHost === "0.0.0.0" || advertisedHost === "::") yield `an advertisedHost of ${name} that clients can connect to`
    const rival = [...defaults, ...earlier].find(
      (other) => port !== 0 && other.port === port && (other.host === host || other.host === undefined || host === undefined)
    )
    if (rival !== undefined) yield `another port for ${name} than that of ${rival.name}`
  }
}

export const contradictions = ({ settings, sources }: Resolved): ReadonlyArray<ConfigProblem> => {
  const problems: Array<ConfigProblem> = []
  const refuse = (key: KeyName, expected: string) =>
    problems.push({ key, source: sources[key], value: settings[key], expected, suggestion: undefined })
  for (const protocol of listenerProtocols) {
    const [certFile, keyFile] = [`${protocol}.tls.certFile`, `${protocol}.tls.keyFile`] as const
    if (settings[certFile] !== undefined && settings[keyFile] === undefined) refuse(certFile, `${keyFile} to be set as well`)
    if (settings[certFile] === undefined && settings[keyFile] !== undefined) refuse(keyFile, `${certFile} to be set as well`)
    const asks = `${protocol}.tls.clientCertificate` as const
    if (settings[asks] !== "none" && settings[`${protocol}.tls.caFile`] === undefined) {
      refuse(asks, `none, or ${protocol}.tls.caFile to be set as well`)
    }
    if (settings[`${protocol}.tls.crlFile`] !== undefined && settings[asks] === "none") {
      refuse(`${protocol}.tls.crlFile`, `${asks} to be optional or required`)
    }
    if (settings[`${protocol}.proxy.mode`] !== "off" && settings[`${protocol}.proxy.trustedAddresses`].length === 0) {
      refuse(`${protocol}.proxy.mode`, `off, or ${protocol}.proxy.trustedAddresses to name the proxies`)
    }
    const byProxy = `${protocol}.proxy.namesCertificates` as const
    if (settings[byProxy] && settings[`${protocol}.proxy.mode`] === "off") {
      refuse(byProxy, `false, or ${protocol}.proxy.mode to be optional or required`)
    }
    if (settings[byProxy] && settings["auth.certificateName"] !== "common-name") {
      refuse(byProxy, "false, or auth.certificateName to be common-name: a PROXY header has no other name")
    }
  }
  if (settings["mqtt.unfinishedPackets.bytesMax"] < settings["mqtt.maxPacketSizeBytes"]) {
    refuse("mqtt.unfinishedPackets.bytesMax", "at least mqtt.maxPacketSizeBytes")
  }
  if (settings["mqtt.quic.enabled"] && settings["mqtt.tls.certFile"] === undefined) {
    refuse("mqtt.quic.enabled", "false, or mqtt.tls.certFile to be set as well")
  }
  if (settings["mqtt.quic.enabled"] && settings["mqtt.tls.crlFile"] !== undefined) {
    refuse("mqtt.quic.enabled", "false, or mqtt.tls.crlFile to be unset: QUIC cannot check revocation lists")
  }
  if ((settings["admin.tls.certFile"] === undefined) !== (settings["admin.tls.keyFile"] === undefined)) {
    refuse("admin.tls.certFile", "to be set together with admin.tls.keyFile")
  }
  if (settings["auth.required"] && settings["auth.allowAnonymous"])
    refuse("auth.required", "false, or auth.allowAnonymous to be false")
  const asksForCertificates = listenerProtocols.some(
    (protocol) => settings[`${protocol}.tls.clientCertificate`] !== "none" || settings[`${protocol}.proxy.namesCertificates`]
  )
  if (settings["auth.certificateUsers"] && !asksForCertificates) {
    refuse(
      "auth.certificateUsers",
      "false, or mqtt.tls.clientCertificate (or that of another protocol) to be optional or required"
    )
  }
  for (const key of Object.keys(settings) as ReadonlyArray<KeyName>) {
    const value = settings[key]
    if (!key.endsWith(".host") || typeof value !== "string" || !isWrongAddress(value)) continue
    refuse(key, "an IP address or a name, without a port or a scheme")
  }
  if (settings["storage.s3.bucket"] !== undefined && settings["storage.s3.endpoint"] === undefined) {
    refuse("storage.s3.bucket", "storage.s3.endpoint to be set as well")
  }
  if (settings["storage.azure.container"] !== undefined) {
    if (settings["storage.azure.endpoint"] === undefined)
      refuse("storage.azure.container", "storage.azure.endpoint to be set as well")
    if (settings["storage.s3.bucket"] !== undefined) refuse("storage.azure.container", "this or storage.s3.bucket, not both")
    if (settings["storage.s3.prefix"] !== undefined) refuse("storage.s3.prefix", "storage.azure.prefix instead, with a container")
  }
  if (settings["storage.azure.accountKey"] !== undefined && settings["storage.azure.sasToken"] !== undefined)
    refuse("storage.azure.sasToken", "this or storage.azure.accountKey, not both")
  if ((settings["storage.s3.accessKeyId"] === undefined) !== (settings["storage.s3.secretAccessKey"] === undefined)) {
    refuse("storage.s3.accessKeyId", "to be set together with storage.s3.secretAccessKey")
  }
  for (const [key, other] of sharedPorts({ settings, sources })) refuse(key, `another port than ${other}`)
  for (const expected of kafkaListenerProblems({ settings, sources })) refuse("kafka.listeners", expected)
  clusterContradictions(settings, refuse)
  authContradictions({ settings, sources }, refuse)
  return problems
}
