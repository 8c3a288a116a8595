/**
 * The Initial packet that tells a client CONNECTION_REFUSED (RFC 9000, 5.2.2). quiche can send one only after its part of the handshake,
 * which costs a key exchange, a signature and memory.
 */
import { Buffer } from "node:buffer"
import { createCipheriv, createHmac } from "node:crypto"

/** RFC 9001, 5.2. */
const initialSalt = Buffer.from("38762cf7f55934b34d179ae6a4c80cadccbb7f0a", "hex")
/** CONNECTION_CLOSE, CONNECTION_REFUSED, no frame type, no reason. */
const frame = Buffer.from([0x1c, 0x02, 0, 0])
const tagBytes = 16

/** HKDF-Expand-Label of TLS 1.3, for at most one block. */
const expand = (secret: Buffer, label: string, length: number): Buffer => {
  const name = Buffer.from(`tls13 ${label}`)
  const info = Buffer.from([0, length, name.length, ...name, 0, 1])
  return createHmac("sha256", secret).update(info).digest().subarray(0, length)
}

/** Answers an Initial packet of QUIC version 1 that has these ids. Its number is 0, in one byte. */
export const refusalPacket = (scid: Uint8Array, dcid: Uint8Array): Buffer => {
  const secret = expand(createHmac("sha256", initialSalt).update(dcid).digest(), "server in", 32)
  const header = Buffer.from([0xc0, 0, 0, 0, 1, scid.length, ...scid, dcid.length, ...dcid, 0, 1 + frame.length + tagBytes, 0])
  const cipher = createCipheriv("aes-128-gcm", expand(secret, "quic key", 16), expand(secret, "quic iv", 12)).setAAD(header)
  const sealed = Buffer.concat([cipher.update(frame), cipher.final(), cipher.getAuthTag()])
  // RFC 9001, 5.4.2: the sample begins four bytes after the start of the packet number.
  const mask = createCipheriv("aes-128-ecb", expand(secret, "quic hp", 16), null).update(sealed.subarray(3, 19))
  header[0] = 0xc0 ^ (mask.readUInt8(0) & 0x0f)
  header[header.length - 1] = mask.readUInt8(1)
  return Buffer.concat([header, sealed])
}
