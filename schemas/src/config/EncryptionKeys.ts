/**
 * Keys of encryption at rest.
 */
import * as Schema from "effect/Schema"
import { integer, type Key, optionalText, secretText, text } from "./Key.js"

const vaultUrl: Key<string | undefined> = {
  ...optionalText({ doc: "Address of a Vault whose transit engine has the master key. It turns encryption at rest on." }),
  schema: Schema.UndefinedOr(Schema.String.pipe(Schema.pattern(/^https?:\/\/[^/@\s]+(\/\S*)?$/))) as Key<
    string | undefined
  >["schema"],
  expected: "a URL with http or https, without a password"
}

export const encryptionKeys = {
  "encryption.keyFile": optionalText({
    doc: "File of master keys, one on each line. It turns [encryption at rest](../how-to/encryption.md) on. Beside Vault it only unwraps."
  }),
  "encryption.vault.url": vaultUrl,
  "encryption.vault.key": text({ fallback: "effectmq", doc: "Name of the transit key." }),
  "encryption.vault.mount": text({ fallback: "transit", doc: "Where the transit engine is mounted." }),
  "encryption.vault.namespace": optionalText({ doc: "Vault's namespace." }),
  "encryption.vault.token": secretText({ doc: "A token that may encrypt and decrypt with the key." }),
  "encryption.vault.tokenFile": optionalText({ doc: "The token from a file instead, which is read at each use." }),
  "encryption.vault.caFile": optionalText({ doc: "Certificate authority of Vault, where it is not one of the system's." }),
  "encryption.keyGeneration": integer({
    fallback: 1,
    min: 1,
    max: 2 ** 31 - 1,
    doc: "A node whose key is older makes a new one and rewrites its data. `effectmq encryption rotate` raises it."
  })
}
