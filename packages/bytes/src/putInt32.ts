/**
 * Writes four bytes, big-endian, signed or unsigned. The message path uses it because the methods of `Buffer` check their arguments.
 */
export const putInt32 = (target: Uint8Array, at: number, value: number): void => {
  target[at] = value >>> 24
  target[at + 1] = value >>> 16
  target[at + 2] = value >>> 8
  target[at + 3] = value
}
