/**
 * Checks the options of `startBroker`. A misspelt option must not leave the broker without its checks. No message quotes a value.
 */
import { types } from "node:util"
import * as Log from "@effectmq/metrics/Log"
import { containsSecret } from "@effectmq/schemas/config/Redaction"
import type { BrokerOptions, BrokerTls } from "../BrokerTypes.js"
import { isSingleTenantKey } from "../settings/protocolKeys.js"
import { askedListeners, askedProtocols, listenerNames, needsCertificate, protocolOf } from "./listeners.js"
import type { Reporter } from "./Reporter.js"

const functionNames = [
  "authenticate",
  "authorize",
  "intercept",
  "onConnect",
  "onDisconnect",
  "onSubscribe",
  "onUnsubscribe"
] as const
const optionNames = [...functionNames, "listen", "protocols", "tls", "directory", "settings", "strict", "logLevel"]

const isObject = (value: unknown): boolean => typeof value === "object" && value !== null && !Array.isArray(value)
const isPem = (value: unknown): boolean => typeof value === "string" || types.isUint8Array(value)
const isFlag = (value: unknown): boolean => typeof value === "boolean"

const tlsChecks: Readonly<Record<keyof BrokerTls, readonly [expected: string, isValid: (value: unknown) => boolean]>> = {
  cert: ["a string or bytes", isPem],
  key: ["a string or bytes", isPem],
  passphrase: ["a string", (value) => typeof value === "string"],
  ca: ["a string, bytes or a list of them", (value) => [value].flat().every(isPem)],
  crl: ["a string, bytes or a list of them", (value) => [value].flat().every(isPem)],
  requestCert: ["true or false", isFlag],
  rejectUnauthorized: ["true or false", isFlag],
  minVersion: ['"TLSv1.2" or "TLSv1.3"', (value) => value === "TLSv1.2" || value === "TLSv1.3"]
}

const problemOfTls = (tls: BrokerTls): string | undefined => {
  if (!isObject(tls)) return "tls must be an object"
  for (const [name, value] of Object.entries({ ...tls, cert: tls.cert ?? null, key: tls.key ?? null })) {
    if (!Object.hasOwn(tlsChecks, name)) return `tls has no option "${name}"; pass the sockets of your own TLS server to handle`
    const [expected, isValid] = tlsChecks[name as keyof BrokerTls]
    if (value !== undefined && !isValid(value)) return `tls.${name} must be ${expected}`
  }
  if (tls.requestCert === true) return tls.ca === undefined ? "tls.requestCert needs tls.ca" : undefined
  return tls.crl === undefined ? undefined : "tls.crl needs tls.requestCert"
}

const problemOfListeners = (options: BrokerOptions): string | undefined => {
  const { listen, protocols, settings = {}, tls } = options
  const keys = Object.keys(settings)
  const secure = askedListeners(options).filter(needsCertificate)
  if (tls !== undefined) {
    if (secure.length === 0) return 'tls needs a TLS listener, such as listen: { "mqtt.tls": 8883 }'
    if (tls?.crl !== undefined && secure.includes("mqtt.quic")) return "QUIC cannot check tls.crl"
    const replaced = keys.find((key) => /\.tls\.(\w+File|keyPassphrase|clientCertificate)$/.test(key))
    const problem = replaced === undefined ? problemOfTls(tls) : `tls replaces the setting ${replaced}`
    if (problem !== undefined) return problem
  }
  if (listen === undefined) return undefined
  if (!isObject(listen) || !Object.keys(listen).every((name) => listenerNames.some((known) => known === name)))
    return `listen must be an object with the ports of any of ${listenerNames.join(", ")}`
  if (protocols !== undefined) return "listen replaces the option protocols"
  const replaced = keys.find((key) => listenerNames.some((name) => key === `${name}.port` || key === `${name}.enabled`))
  if (replaced !== undefined) return `listen replaces the setting ${replaced}`
  const bare = secure.find((name) => tls === undefined && settings[`${protocolOf(name)}.tls.certFile`] === undefined)
  return bare && `${bare} needs the option tls`
}

const problemOf = (options: BrokerOptions): string | undefined => {
  const { directory, logLevel = "warn", protocols = [], settings = {}, strict = false } = options
  const unknown = Object.keys(options).find((name) => !optionNames.includes(name))
  if (unknown !== undefined) return `there is no option "${unknown}"; the options are ${optionNames.join(", ")}`
  const wrong = functionNames.find((name) => options[name] !== undefined && typeof options[name] !== "function")
  if (wrong !== undefined) return `${wrong} must be a function`
  // On a broker without logins, clients choose their names, and Kafka lets every client manage topics.
  if (options.authorize !== undefined && options.authenticate === undefined) return "authorize needs the option authenticate"
  if (!Array.isArray(protocols) || !protocols.every((name) => ["mqtt", "kafka", "amqp"].includes(name)))
    return 'protocols must be a list of "mqtt", "kafka" and "amqp"'
  if (!Log.levels.includes(logLevel)) return `logLevel must be one of ${Log.levels.join(", ")}`
  if (!isFlag(strict)) return "strict must be true or false"
  if (directory !== undefined && (typeof directory !== "string" || containsSecret(directory))) return "directory must be a path"
  const unused = Object.keys(settings).find((key) => !isSingleTenantKey(key))
  return unused === undefined ? problemOfListeners(options) : `an embedded broker does not support the setting ${unused}`
}

export const checkOptions = (options: BrokerOptions, reporter: Reporter): void => {
  const problem = problemOf(options)
  if (problem !== undefined) throw new TypeError(`startBroker: ${problem}`)
  if (!isObject(options)) reporter.ignored("the argument of startBroker must be an object")
  const running: ReadonlyArray<string> = ["mqtt", "limits", "storage", ...askedProtocols(options)]
  for (const key of Object.keys(options.settings ?? {}))
    if (!running.includes(protocolOf(key))) reporter.ignored(`the setting ${key} belongs to a protocol without a listener`)
}
