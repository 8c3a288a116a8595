/**
 * Recognises secrets by their form or by their name, so that errors, logs and status pages do not repeat one that was given in the wrong place.
 */

const secretName =
  /password|passwd|passphrase|^pass$|secret|token|credential|authorization|cookie|private.?key|api.?key|verifier|^salt$|(stored|server)key$/i

/** Whether a value under this name is a secret. */
export const isSecretName = (name: string): boolean => secretName.test(name)

const secretForms = new RegExp(
  [
    // A private key in PEM, which may have been cut short.
    /-----BEGIN [A-Z0-9 ]{0,30}PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z0-9 ]{0,30}PRIVATE KEY-----|$)/,
    // The same in Base64, as Kubernetes stores it. The three words are "PRIVATE KEY" at each alignment.
    /LS0tLS1CRUdJTi[\w+/]{0,40}(?:UFJJVkFURSBLRV|BSSVZBVEUgS0VZ|QUklWQVRFIEtFW)[\w+/=\s]*/,
    // A token of Vault.
    /\bhv[sbr]\.[\w-]{24,}/,
    // A line of ~/.aws/credentials.
    /\baws_(?:secret_access_key|session_token) ?= ?\S+/,
    // The private part of a JSON Web Key.
    /"(?:d|p|q|dp|dq|qi|k)": ?"[\w-]{22,}"/
  ]
    .map(({ source }) => source)
    .join("|"),
  "g"
)

const urlPassword = /(\b[a-z][a-z0-9+.-]{0,20}:\/\/[^\s:/@]{0,256}):[^\s@/]{1,256}@/gi

/** Whether the text contains a private key or a token whose form is unmistakable. */
export const containsSecret = (text: string): boolean => text.search(secretForms) >= 0

/** Replaces those secrets, and the passwords of URLs, with `mask`. */
export const redactText = (text: string, mask = "[redacted]"): string =>
  text.replace(secretForms, mask).replace(urlPassword, `$1:${mask}@`)

/** Deeper values are masked, so a value that contains itself is no problem. */
const depthMax = 8

/** Redacts all texts in a value, and masks bytes and the fields that have the name of a secret. */
export const redactValue = (value: unknown, mask: string, depth = 0): unknown => {
  if (typeof value === "string") return redactText(value, mask)
  if (typeof value !== "object" || value === null) return value
  if (ArrayBuffer.isView(value) || depth >= depthMax) return mask
  if (Array.isArray(value)) return value.map((item) => redactValue(item, mask, depth + 1))
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [name, isSecretName(name) ? mask : redactValue(item, mask, depth + 1)])
  )
}
