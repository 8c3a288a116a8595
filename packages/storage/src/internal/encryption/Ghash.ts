/**
 * GHASH of AES-GCM [NIST SP 800-38D 6.4] for short inputs, as the sum of each block times its own power of the hash key.
 *
 * Invariant: no branch and no memory address depends on a secret. Tables are indexed only by the input, which is ciphertext and associated
 * data, and reductions use shifts.
 *
 * An element of the field is four big-endian words. The highest bit of the first word is the coefficient of x^0.
 */

export const blockBytes = 16
const elementWords = 4
/** The products of one power with all 16 values of a nibble. */
const tableWords = 16 * elementWords

/** Writes the element at `from`, multiplied by x, to `to`. */
const multiplyByX = (words: Int32Array, from: number, to: number): void => {
  const reduction = -(words[from + 3] & 1) & 0xe1000000
  for (let word = 3; word > 0; word--) words[to + word] = (words[from + word] >>> 1) | (words[from + word - 1] << 31)
  words[to] = (words[from] >>> 1) ^ reduction
}

/** Multiplies bit by bit with masks, because both factors are secret. */
const multiply = (left: Int32Array, right: Int32Array): Int32Array => {
  const product = new Int32Array(elementWords)
  const shifted = right.slice()
  for (let bit = 0; bit < 128; bit++) {
    const mask = (left[bit >> 5] << (bit & 31)) >> 31
    for (let word = 0; word < elementWords; word++) product[word] ^= shifted[word] & mask
    multiplyByX(shifted, 0, 0)
  }
  return product
}

const fillTable = (table: Int32Array, power: Int32Array): void => {
  table.set(power, 8 * elementWords)
  for (const nibble of [4, 2, 1]) multiplyByX(table, 2 * nibble * elementWords, nibble * elementWords)
  for (let nibble = 3; nibble < 16; nibble++) {
    const lowest = nibble & -nibble
    for (let word = 0; word < elementWords; word++) {
      table[nibble * elementWords + word] = table[lowest * elementWords + word] ^ table[(nibble - lowest) * elementWords + word]
    }
  }
}

export class Ghash {
  /** One table for each power, beginning with the first. */
  private readonly tables: Int32Array

  constructor(hashKey: Buffer, blocksMax: number) {
    this.tables = new Int32Array(blocksMax * tableWords)
    const first = Int32Array.from({ length: elementWords }, (_, word) => hashKey.readInt32BE(4 * word))
    for (let index = 0, power: Int32Array = first; index < blocksMax; index++, power = multiply(power, first)) {
      fillTable(this.tables.subarray(index * tableWords, (index + 1) * tableWords), power)
    }
  }

  /** Hashes the first `length` bytes of the input, which are whole blocks, and writes the result to the start of `result`. */
  digest(input: Uint8Array, length: number, result: DataView): void {
    const { tables } = this
    let z0 = 0
    let z1 = 0
    let z2 = 0
    let z3 = 0
    // Horner's rule over the nibbles of a block, from the last to the first. Each step adds that nibble of every block.
    for (let nibble = 2 * blockBytes - 1; nibble >= 0; nibble--) {
      const overflow = z3 & 15
      z3 = (z3 >>> 4) | (z2 << 28)
      z2 = (z2 >>> 4) | (z1 << 28)
      z1 = (z1 >>> 4) | (z0 << 28)
      z0 = (z0 >>> 4) ^ (overflow << 28) ^ (overflow << 27) ^ (overflow << 26) ^ (overflow << 21)
      const shift = (nibble & 1) === 0 ? 4 : 0
      for (let at = length - blockBytes + (nibble >> 1), table = 0; at >= 0; at -= blockBytes, table += tableWords) {
        const entry = table | (((input[at] >> shift) & 15) << 2)
        z0 ^= tables[entry]
        z1 ^= tables[entry | 1]
        z2 ^= tables[entry | 2]
        z3 ^= tables[entry | 3]
      }
    }
    result.setInt32(0, z0)
    result.setInt32(4, z1)
    result.setInt32(8, z2)
    result.setInt32(12, z3)
  }
}
