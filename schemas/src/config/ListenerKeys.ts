/**
 * The keys that the listeners of every protocol have.
 */
import { flag, oneOf, optionalText, secretText, textList } from "./Key.js"

/** The protocols that have settings, by the first part of their keys. */
export const protocolTitles = { mqtt: "MQTT", kafka: "Kafka", amqp: "AMQP", rocketmq: "RocketMQ" } as const
export type ListenerProtocol = keyof typeof protocolTitles
export const listenerProtocols = Object.keys(protocolTitles) as ReadonlyArray<ListenerProtocol>

const prefixed = <P extends string, Keys extends object>(prefix: P, keys: Keys) =>
  Object.fromEntries(Object.entries(keys).map(([name, key]) => [`${prefix}.${name}`, key])) as {
    [Name in keyof Keys & string as `${P}.${Name}`]: Keys[Name]
  }

export const tlsKeys = <P extends ListenerProtocol>(protocol: P) =>
  prefixed(protocol, {
    "tls.certFile": optionalText({ doc: "PEM file of the certificate chain. Setting it enables the protocol's TLS listeners." }),
    "tls.keyFile": optionalText({ doc: "PEM file of the certificate's private key." }),
    "tls.keyPassphrase": secretText({ doc: "Passphrase of the private key, if it is encrypted." }),
    "tls.caFile": optionalText({ doc: "PEM file of the CAs that sign client certificates." }),
    "tls.crlFile": optionalText({
      doc: `PEM file of the revocation lists of all authorities in \`${protocol}.tls.caFile\`. Revoked client certificates are refused, and their connections end. The file is read again when it changes.`
    }),
    "tls.clientCertificate": oneOf(["none", "optional", "required"], {
      fallback: "none",
      doc: "Whether clients are asked for a certificate. With `auth.certificateUsers`, the certificate logs the client in."
    })
  })

export const proxyKeys = <P extends ListenerProtocol>(protocol: P) =>
  prefixed(protocol, {
    "proxy.mode": oneOf(["off", "optional", "required"], {
      fallback: "off",
      doc: "Whether connections begin with a PROXY protocol header (v1 or v2). `off`: no header is expected. `optional`: trusted addresses must send it, and other clients connect directly. `required`: every connection must send it."
    }),
    "proxy.trustedAddresses": textList({
      fallback: [],
      doc: "Addresses and networks of trusted proxies, for instance `10.0.0.0/8`. On a WebSocket port, these and the loopback addresses can also name the client in `X-Forwarded-For`."
    }),
    "proxy.namesCertificates": flag({
      fallback: false,
      doc: "Whether a trusted proxy that ends TLS may name the client's certificate in its v2 header. Every trusted address can then log in as any user."
    })
  })
