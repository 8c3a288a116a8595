/**
 * The form of everything that is encrypted at rest. See docs/architecture/storage.md#encryption-at-rest.
 *
 * | at | bytes | field |
 * | -- | ----- | ----- |
 * |  0 |     4 | `ff 45 4d 01`: the format |
 * |  4 |    12 | id of the node key: its generation, uint32, and 8 random bytes |
 * | 16 |    40 | the data key, wrapped by the node key [RFC 3394] |
 * | 56 |     4 | counter, uint32. The nonce is 8 zero bytes and the counter |
 * | 60 |       | AES-256-GCM ciphertext, then the tag of 16 bytes. The associated data say where it belongs |
 *
 * An encrypted record batch is the header of the plain one with compression 7, which Kafka does not use, and its own length and checksum.
 * An envelope with the whole plain batch follows. So engines recover, index and copy it without a key.
 */
import { batchHeaderSizeBytes, batchLayout } from "@effectmq/schemas/record/RecordBatch"

export const envelopeLayout = { keyId: 4, dataKey: 16, counter: 56, ciphertext: 60 } as const
export const envelopeFormat = Buffer.of(0xff, 0x45, 0x4d, 0x01)
export const tagBytes = 16
export const envelopeOverheadBytes = envelopeLayout.ciphertext + tagBytes
export const batchOverheadBytes = batchHeaderSizeBytes + envelopeOverheadBytes
export const encryptedCompression = 7

export const isEnvelope = (bytes: Uint8Array, at = 0): boolean =>
  bytes.length - at >= envelopeOverheadBytes &&
  bytes[at] === 0xff &&
  bytes[at + 1] === 0x45 &&
  bytes[at + 2] === 0x4d &&
  bytes[at + 3] === 0x01

export const isEncryptedBatch = (batch: Uint8Array): boolean =>
  (batch[batchLayout.attributes + 1] & 7) === encryptedCompression && isEnvelope(batch, batchHeaderSizeBytes)

/** Of the key of the envelope at `at`; 0 for plain bytes. */
export const generationOf = (bytes: Uint8Array, at = 0): number =>
  isEnvelope(bytes, at) ? new DataView(bytes.buffer, bytes.byteOffset + at).getUint32(envelopeLayout.keyId) : 0

/** In hex. */
export const keyIdOf = (envelope: Uint8Array): string =>
  Buffer.from(envelope.subarray(envelopeLayout.keyId, envelopeLayout.dataKey)).toString("hex")
