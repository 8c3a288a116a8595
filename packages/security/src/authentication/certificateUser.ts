/**
 * The one place where a verified client certificate becomes a user name. `UsersAuthenticator` then decides whether that name may log in.
 */
import type { CertificateNameSource } from "@effectmq/schemas/config/AuthKeys"
import { PrincipalName } from "@effectmq/schemas/Ids"
import * as Schema from "effect/Schema"
import type { ClientCertificate, Credentials } from "../Authenticator.js"

const isName = Schema.is(PrincipalName)

/** The form of RFC 4514, which RabbitMQ, Kafka and Mosquitto use, begins with the certificate's last part. */
const distinguishedNameOf = ({ subject }: ClientCertificate): string | undefined =>
  subject
    .match(/(?:\\.|[^,\\])+/gs)
    ?.toReversed()
    .map((part) => part.split(" + ").toReversed().join("+"))
    .join(",")

const prefixBySource = { dns: "DNS:", email: "email:", uri: "URI:" } as const

/** Node writes a value with special characters as a JSON string, in which commas are escaped too. */
const alternativeNameOf = ({ alternativeNames }: ClientCertificate, prefix: string): string | undefined => {
  const value = alternativeNames
    ?.split(", ")
    .find((entry) => entry.startsWith(prefix))
    ?.slice(prefix.length)
  return value?.startsWith('"') === true ? JSON.parse(value) : value
}

export type Certified = Pick<Credentials, "certificate" | "certificateCommonName">

const nameIn = ({ certificate, certificateCommonName }: Certified, source: CertificateNameSource): string | undefined => {
  if (source === "common-name") return certificateCommonName
  if (certificate === undefined) return undefined
  return source === "subject" ? distinguishedNameOf(certificate) : alternativeNameOf(certificate, prefixBySource[source])
}

/** Returns undefined if there is no certificate, or if that part of it is missing or cannot be a name. `tenant:user` gives the user. */
export const certificateUserOf = (credentials: Certified, source: CertificateNameSource): string | undefined => {
  const whole = nameIn(credentials, source)
  const tenant = credentials.certificate?.tenant
  const name = tenant !== undefined && whole?.startsWith(`${tenant}:`) === true ? whole.slice(tenant.length + 1) : whole
  return name !== undefined && isName(name) ? name : undefined
}

/** Spread this into credentials whose certificate must not count. */
export const withoutCertificate = { certificate: undefined, certificateCommonName: undefined } as const satisfies Certified
