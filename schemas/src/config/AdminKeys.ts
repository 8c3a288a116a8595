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
  "admin.dashboard.enabled": flag({
    fallback: true,
    doc: "Serves the dashboard, and samples the queues and the size of the data directory for its charts. The admin API works without it."
  })
}
