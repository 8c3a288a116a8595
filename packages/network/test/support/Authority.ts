/**
 * Certificate authorities, their certificates and their revocation lists, made by openssl in a temporary folder.
 */
import { execFileSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"

export interface Issued {
  readonly certFile: string
  readonly keyFile: string
  readonly cert: Buffer
  readonly key: Buffer
}

export const makeAuthorities = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-authority-"))
  const openssl = (...args: ReadonlyArray<string>) => execFileSync("openssl", args, { cwd: folder, stdio: "pipe" }).toString()
  const write = (name: string, text: string | Buffer): string => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const config = write(
    "openssl.cnf",
    "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\nunique_subject=no\n[req]\n"
  )
  let count = 0

  /** Without an issuer, the certificate signs itself. */
  const issue = (subject: string, issuer?: Issued, extension = "subjectAltName=DNS:localhost,IP:127.0.0.1"): Issued => {
    const [certFile, keyFile] = [join(folder, `${++count}.pem`), join(folder, `${count}.key`)]
    const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", keyFile]
    const signer = issuer === undefined ? [] : ["-CA", issuer.certFile, "-CAkey", issuer.keyFile]
    openssl("req", "-x509", "-config", config, ...newKey, ...signer, "-subj", subject, "-addext", extension, "-out", certFile)
    return { certFile, keyFile, cert: readFileSync(certFile), key: readFileSync(keyFile) }
  }

  const authority = (name: string, issuer?: Issued) => issue(`/CN=${name}`, issuer, "basicConstraints=critical,CA:true")

  /** `period` has the times of this update and the next one, as in `20300101000000Z`. */
  const revocationList = (of: Issued, revoked: ReadonlyArray<Issued> = [], period?: readonly [string, string]): string => {
    write("index", "")
    const signer = ["ca", "-config", config, "-cert", of.certFile, "-keyfile", of.keyFile]
    for (const { certFile } of revoked) openssl(...signer, "-revoke", certFile)
    const times = period === undefined ? ["-crldays", "7"] : ["-crl_lastupdate", period[0], "-crl_nextupdate", period[1]]
    return openssl(...signer, "-gencrl", ...times)
  }

  return { authority, issue, revocationList, write, remove: () => rmSync(folder, { recursive: true, force: true }) }
}
