/**
 * The UTF-16 code units that one element of a JavaScript pattern takes.
 */
import type { AST } from "@eslint-community/regexpp"

/** Sorted and disjoint; both ends belong to a range. */
export type Ranges = ReadonlyArray<readonly [first: number, last: number]>

/** From pairs of characters. */
const between = (ends: string): Ranges =>
  Array.from({ length: ends.length / 2 }, (_, at) => [ends.charCodeAt(2 * at), ends.charCodeAt(2 * at + 1)])

const without = (ranges: Ranges): Ranges => {
  const rest: Array<readonly [number, number]> = []
  let next = 0
  for (const [first, last] of [...ranges].sort(([left], [right]) => left - right)) {
    if (first > next) rest.push([next, first - 1])
    next = Math.max(next, last + 1)
  }
  return next > 0xffff ? rest : [...rest, [next, 0xffff]]
}

const rangesByKind: Readonly<Record<string, Ranges>> = {
  any: without(between("\n\n\r\r\u2028\u2029")),
  digit: between("09"),
  word: between("09AZ__az"),
  space: between("\t\r  \xa0\xa0\u1680\u1680\u2000\u200a\u2028\u2029\u202f\u202f\u205f\u205f\u3000\u3000\ufeff\ufeff")
}

export const codeUnitsOf = (node: AST.Node): Ranges => {
  switch (node.type) {
    case "Character":
      return [[node.value, node.value]]
    case "CharacterClassRange":
      return [[node.min.value, node.max.value]]
    case "CharacterSet": {
      const ranges = rangesByKind[node.kind] ?? []
      return node.kind !== "any" && node.negate ? without(ranges) : ranges
    }
    case "CharacterClass": {
      const others = without(node.elements.flatMap(codeUnitsOf))
      return node.negate ? others : without(others)
    }
    default:
      throw new Error(`${node.raw} is no set of characters`)
  }
}
