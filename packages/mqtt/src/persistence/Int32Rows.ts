/**
 * A growing table of 32-bit integers, in pages outside the garbage collector's heap. A new row is all zeros.
 */
const pageBits = 12
const rowsPerPage = 1 << pageBits

export class Int32Rows {
  count = 0
  private readonly pages: Array<Int32Array> = []

  constructor(private readonly width: number) {}

  /** Returns the number of the new row. */
  add(): number {
    if (this.count % rowsPerPage === 0) this.pages.push(new Int32Array(rowsPerPage * this.width))
    return this.count++
  }

  get(row: number, column: number): number {
    return this.pages[row >> pageBits][(row & (rowsPerPage - 1)) * this.width + column]
  }

  set(row: number, column: number, value: number): void {
    this.pages[row >> pageBits][(row & (rowsPerPage - 1)) * this.width + column] = value
  }
}
