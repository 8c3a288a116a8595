/**
 * The URL of a PostgreSQL connector, in libpq's syntax [PostgreSQL 17, 32.1 Connection Strings].
 *
 * Invariants
 * - A parameter takes effect, or the URL is refused.
 * - No error repeats a part of the URL, which may be a secret.
 */
import { fail } from "../../core/Values.js"

export interface PostgresHost {
  readonly host: string
  readonly port: number
}

export interface PostgresTls {
  /** What must be true of the server's certificate: nothing, a trusted issuer, or also the host's name. */
  readonly verifies: "nothing" | "issuer" | "host"
  /** Certificates and the key in PEM. Without `ca`, the process's own authorities are trusted. */
  readonly ca: string | undefined
  readonly cert: string | undefined
  readonly key: string | undefined
  /** The handshake begins without asking the server first. */
  readonly isDirect: boolean
}

export interface PostgresUrl {
  readonly hosts: ReadonlyArray<PostgresHost>
  readonly user: string
  readonly password: string
  readonly database: string
  /** The ways to connect to a host, in the order in which they are tried. */
  readonly transports: ReadonlyArray<"plain" | "tls">
  readonly tls: PostgresTls
  readonly channelBinding: "disable" | "prefer" | "require"
  readonly targetSession: "any" | "read-write" | "primary"
  /** The server's command-line options for the session. */
  readonly options: string | undefined
  readonly applicationName: string | undefined
  readonly connectTimeoutSeconds: number | undefined
}

const hostsMax = 10

const parameterNames = [
  ..."sslmode sslrootcert sslcert sslkey sslnegotiation ssl gssencmode channel_binding".split(" "),
  ..."target_session_attrs options application_name connect_timeout".split(" ")
]

const transportsByMode = {
  disable: ["plain"],
  allow: ["plain", "tls"],
  prefer: ["tls", "plain"],
  "no-verify": ["tls"],
  require: ["tls"],
  "verify-ca": ["tls"],
  "verify-full": ["tls"]
} as const

type SslMode = keyof typeof transportsByMode
type Parameters = ReadonlyMap<string, string>

/** Returns one URL for each host of the list, or undefined if the text is not a URL of PostgreSQL. */
export const urlsOfHosts = (text: string): ReadonlyArray<URL> | undefined => {
  const [, head, hosts, tail] = /^\s*(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/is.exec(text) ?? []
  const texts = hosts?.split(",", hostsMax + 1).map((host) => head + host + tail)
  return texts?.every((one) => URL.canParse(one)) ? texts.map((one) => new URL(one)) : undefined
}

const decoded = (text: string, what: string): string => {
  try {
    const value = decodeURIComponent(text)
    // A zero byte would end the value in the startup message, and the rest would count as further parameters.
    return value.includes("\0") ? fail("") : value
  } catch {
    return fail(`${what} in the URL must be percent-encoded, and cannot contain %00`)
  }
}

/** As in libpq, a plus sign does not stand for a space. */
const parametersOf = (search: string): Parameters => {
  const parameters = new Map<string, string>()
  for (const pair of search.slice(1).split("&").filter(Boolean)) {
    const [name, ...value] = pair.split("=")
    if (!parameterNames.includes(name)) fail(`the URL has an unknown parameter: the known ones are ${parameterNames.join(", ")}`)
    if (parameters.has(name)) fail(`the URL has the parameter ${name} twice`)
    parameters.set(name, decoded(value.join("="), `the parameter ${name}`))
  }
  return parameters
}

const choiceOf = <const A extends string>(parameters: Parameters, name: string, choices: ReadonlyArray<A>): A | undefined => {
  const value = parameters.get(name) as A | undefined
  return value === undefined || choices.includes(value) ? value : fail(`the connector supports ${name}=${choices.join(", ")}`)
}

/** A connector must not read arbitrary files of the broker, so the URL holds the content and not a path. */
const pemOf = (parameters: Parameters, name: string): string | undefined => {
  const value = parameters.get(name)
  if (value === undefined || value.includes("-----BEGIN ")) return value
  return fail(`${name} must hold PEM and not a path: write ${name}=\${file:NAME} for a file in connectors.secrets.folder`)
}

const securityOf = (parameters: Parameters): Pick<PostgresUrl, "transports" | "tls" | "channelBinding"> => {
  const trustsSystem = parameters.get("sslrootcert") === "system"
  const ca = trustsSystem ? undefined : pemOf(parameters, "sslrootcert")
  const [cert, key] = [pemOf(parameters, "sslcert"), pemOf(parameters, "sslkey")]
  const isDirect = choiceOf(parameters, "sslnegotiation", ["postgres", "direct"]) === "direct"
  const channelBinding = choiceOf(parameters, "channel_binding", ["disable", "prefer", "require"]) ?? "disable"
  // libpq also skips GSSAPI with `prefer` where it has no Kerberos ticket.
  choiceOf(parameters, "gssencmode", ["disable", "prefer"])
  const hasAuthority = trustsSystem || ca !== undefined
  const needsTls = choiceOf(parameters, "ssl", ["true"]) !== undefined || hasAuthority || cert !== undefined || isDirect
  const usual = needsTls ? "require" : "prefer"
  const mode = choiceOf(parameters, "sslmode", Object.keys(transportsByMode) as Array<SslMode>) ?? usual
  const transports: PostgresUrl["transports"] = transportsByMode[mode]
  if ((cert === undefined) !== (key === undefined)) fail("sslcert and sslkey must be given together")
  if (needsTls && transports.includes("plain"))
    fail(`sslmode=${mode} permits a connection without TLS, which would ignore the other TLS parameters: use sslmode=require`)
  if (hasAuthority && mode === "no-verify") fail("sslmode=no-verify would ignore sslrootcert")
  if (trustsSystem && mode === "verify-ca") fail("sslrootcert=system needs sslmode=verify-full")
  if (channelBinding === "require" && mode === "disable")
    fail("channel_binding=require needs TLS, which sslmode=disable turns off")
  // Anyone can get a certificate from a public CA, so the issuer alone is enough only if the URL names the CA.
  const checksIssuerOnly = ca !== undefined && mode !== "verify-full"
  const isVerified = mode === "require" || mode === "verify-ca" || mode === "verify-full"
  const verifies = !isVerified ? "nothing" : checksIssuerOnly ? "issuer" : "host"
  return {
    transports: channelBinding === "require" ? ["tls"] : transports,
    tls: { verifies, ca, cert, key, isDirect },
    channelBinding
  }
}

/** @throws RuleError */
export const parsePostgresUrl = (text: string): PostgresUrl => {
  const urls = urlsOfHosts(text)
  if (urls === undefined || urls.some(({ hostname }) => hostname === ""))
    return fail("the URL must name a host after postgres:// or postgresql://")
  if (urls.length > hostsMax) fail(`the URL has more than ${hostsMax} hosts`)
  const [{ hash, password, pathname, search, username }] = urls
  if (username === "" || pathname.length < 2) fail("the URL must name a user and a database")
  if (/[?&]/.test(hash)) fail("a # in the URL would hide the parameters after it: write it as %23")
  const parameters = parametersOf(search)
  const timeout = parameters.get("connect_timeout")
  if (timeout !== undefined && !/^-?\d{1,9}$/.test(timeout)) fail("connect_timeout must be a number of seconds")
  return {
    hosts: urls.map(({ hostname, port }) => ({ host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 5432) })),
    user: decoded(username, "the user and password"),
    password: decoded(password, "the user and password"),
    database: decoded(pathname.slice(1), "the database"),
    ...securityOf(parameters),
    // The other values of libpq ask for a server that cannot be written to.
    targetSession: choiceOf(parameters, "target_session_attrs", ["any", "read-write", "primary"]) ?? "any",
    options: parameters.get("options"),
    applicationName: parameters.get("application_name"),
    connectTimeoutSeconds: timeout === undefined ? undefined : Number(timeout)
  }
}
