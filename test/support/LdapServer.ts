/**
 * Debian's slapd on loopback, with StartTLS and LDAPS. It takes a bind with an empty password for an anonymous one, as Active Directory does.
 *
 * alice is in `team`, which is in `staff`, which is in `team` again; bob is in no group; carol is in `admins`; dave is disabled; erin is in 1,100 groups, more
 * than one search may return. Each password is
 * the name with `-secret`.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { freePort } from "./BrokerProcess.js"
import { type Certificates, makeCertificates } from "./Certificates.js"
import { Tool } from "./Tool.js"
import { until } from "./Until.js"

const acceptsConnections = (url: string) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(Number(new URL(url).port), "127.0.0.1")
    socket
      .on("error", () => resolve(false))
      .on("connect", () => {
        socket.destroy()
        resolve(true)
      })
  })

const suffix = "dc=example,dc=com"
const person = (name: string) => `uid=${name},ou=people,${suffix}`
const group = (name: string) => `cn=${name},ou=groups,${suffix}`

const erinsGroups = Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`project-${at}`, [person("erin")]]))

const entriesWith = (morePeople: ReadonlyArray<string>) => [
  [`dn: ${suffix}`, "objectClass: domain", "dc: example"],
  ...["people", "groups"].map((name) => [`dn: ou=${name},${suffix}`, "objectClass: organizationalUnit", `ou: ${name}`]),
  ...["alice", "bob", "carol", "dave", "erin", "root", ...morePeople].map((name) => [
    `dn: ${person(name)}`,
    "objectClass: inetOrgPerson",
    ...["uid", "cn", "sn"].map((attribute) => `${attribute}: ${name}`),
    `userPassword: ${name}-secret`,
    `employeeType: ${name === "dave" ? "disabled" : "active"}`
  ]),
  ...Object.entries({
    team: [person("alice"), group("staff")],
    staff: [group("team")],
    admins: [person("carol")],
    ...erinsGroups
  }).map(([name, members]) => [
    `dn: ${group(name)}`,
    "objectClass: groupOfNames",
    `cn: ${name}`,
    ...members.map((member) => `member: ${member}`)
  ])
]

export class LdapServer {
  private slapd: Tool | undefined

  private constructor(
    private readonly folder: string,
    readonly certificates: Certificates,
    readonly startTlsUrl: string,
    readonly tlsUrl: string
  ) {}

  static async start(morePeople: ReadonlyArray<string> = []): Promise<LdapServer> {
    const folder = mkdtempSync(join(tmpdir(), "effectmq-ldap-"))
    const certificates = makeCertificates()
    mkdirSync(join(folder, "data"))
    const configuration = [
      ...["core", "cosine", "inetorgperson"].map((name) => `include /etc/ldap/schema/${name}.schema`),
      "modulepath /usr/lib/ldap",
      "moduleload back_mdb",
      "allow bind_anon_dn",
      `TLSCertificateFile ${certificates.certFile}`,
      `TLSCertificateKeyFile ${certificates.keyFile}`,
      "database mdb",
      `suffix ${suffix}`,
      `rootdn cn=broker,${suffix}`,
      "rootpw broker-secret",
      `directory ${folder}/data`,
      "index objectClass,member eq"
    ]
    writeFileSync(join(folder, "slapd.conf"), `${configuration.join("\n")}\n`)
    await Tool.run(
      "slapadd",
      ["-q", "-f", join(folder, "slapd.conf")],
      entriesWith(morePeople)
        .map((lines) => `${lines.join("\n")}\n\n`)
        .join("")
    )
    const server = new LdapServer(
      folder,
      certificates,
      `ldap://127.0.0.1:${await freePort()}`,
      `ldaps://127.0.0.1:${await freePort()}`
    )
    await server.resume()
    return server
  }

  /** Of a broker that asks it. */
  get settings() {
    return {
      "auth.ldap.urls": this.startTlsUrl,
      "auth.ldap.caFile": this.certificates.caFile,
      "auth.ldap.bindDn": `cn=broker,${suffix}`,
      "auth.ldap.bindPassword": "broker-secret",
      "auth.ldap.userBase": `ou=people,${suffix}`,
      "auth.ldap.userFilter": "(!(employeeType=disabled))",
      "auth.ldap.groupBase": `ou=groups,${suffix}`
    }
  }

  /** Of this run. Each bind has a line with `ssf=0` if it came in clear. */
  get log(): string {
    return this.slapd?.stderr ?? ""
  }

  /** Starts it, or starts it again. */
  async resume(): Promise<void> {
    this.slapd = new Tool("slapd", [
      "-d",
      "stats",
      "-f",
      join(this.folder, "slapd.conf"),
      "-h",
      `${this.startTlsUrl} ${this.tlsUrl}`
    ])
    await this.slapd.says(/slapd starting/)
    // slapd logs that line before it listens.
    for (const url of [this.startTlsUrl, this.tlsUrl]) await until(() => acceptsConnections(url), `slapd listens at ${url}`)
  }

  signal(signal: NodeJS.Signals): void {
    this.slapd?.kill(signal)
  }

  async kill9(): Promise<void> {
    this.signal("SIGKILL")
    await this.slapd?.exited
  }

  async remove(): Promise<void> {
    await this.kill9()
    this.certificates.remove()
    rmSync(this.folder, { recursive: true, force: true })
  }
}
