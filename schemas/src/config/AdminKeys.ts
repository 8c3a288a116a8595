/**
 * Keys of the admin API: TLS, signing in, and the dashboard.
 */
import { flag, integer, optionalText, port, secretText, text } from "./Key.js"

export const adminKeys = {
  "admin.tls.host": text({ fallback: "0.0.0.0", doc: "Address of the admin API and the dashboard over TLS." }),
  "admin.tls.port": port({ fallback: 9643, doc: "Port of the admin API over TLS; 0 lets the system choose." }),
  "admin.tls.certFile": optionalText({
    doc: "PEM file of the certificate chain. With it, the admin API also listens for TLS."
  }),
  "admin.tls.keyFile": optionalText({ doc: "PEM file of the certificate's private key." }),
  "admin.tls.keyPassphrase": secretText({ doc: "Passphrase of the private key, if it is encrypted." }),
  "admin.signIn.plainHttp": flag({
    fallback: false,
    doc: "Allows dashboard sign-in from other machines without TLS. Passwords then travel in clear text."
  }),
  "admin.signIn.sessionMinutes": integer({
    fallback: 480,
    min: 1,
    max: 43_200,
    unit: "minutes",
    doc: "How long a sign-in lasts."
  }),
  "admin.signIn.countMax": integer({
    fallback: 1000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of sign-ins in the cluster. Beyond it, the oldest sign-in of the tenant that has the most ends, and the broker logs a warning."
  }),
  "admin.connectionsMax": integer({
    fallback: 512,
    min: 1,
    max: 100_000,
    doc: "Maximum number of connections to each HTTP port: those of the admin API, the RabbitMQ management API and the schema registry. Further connections are closed, and the broker logs a warning."
  }),
  "admin.watchedPathsMax": integer({
    fallback: 1000,
    min: 1,
    max: 100_000,
    unit: "per node",
    doc: "Maximum number of different paths that event streams watch. Users whose role is limited to a tenant can use a quarter of them for each tenant, and three quarters in total."
  }),
  "admin.tracesMax": integer({
    fallback: 16,
    min: 1,
    max: 1000,
    unit: "per node",
    doc: "Maximum number of client traces that run at a time."
  }),
  "admin.exportsMax": integer({
    fallback: 8,
    min: 1,
    max: 256,
    unit: "per node",
    doc: "Maximum number of exports that run at a time. One tenant can run half of them. Further exports wait for up to 20 s."
  }),
  "admin.importBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024,
    max: 256 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum size of an imported file of RabbitMQ definitions. A Mosquitto password file can be half as large. A node holds a file in memory whole."
  }),
  "admin.dashboard.enabled": flag({
    fallback: true,
    doc: "Serves the dashboard, and samples the queues and the size of the data directory for its charts. The admin API works without it."
  })
}
