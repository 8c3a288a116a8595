/**
 * Matches a pattern as ECMA-262 (22.2.2) describes it, and counts the steps. Node's own engine cannot be stopped.
 */
import { indirectWork } from "@effectmq/metrics/core/IndirectWork"
import type { AST } from "@eslint-community/regexpp"
import { codeUnitsOf, type Ranges } from "./codeUnits.js"
import type { Groups } from "./compileLinear.js"

type Captures = ReadonlyMap<AST.Node, string>
/** What is left to match. */
type Next = (at: number, captures: Captures) => boolean

/** Of a connection's work budget. */
const stepsPerUnit = 4

const rangesByNode = new WeakMap<AST.Node, Ranges>()
const groupsByNode = new WeakMap<AST.Node, ReadonlyArray<AST.Node>>()

const takes = (node: AST.Node, unit: number): boolean => {
  const ranges = rangesByNode.get(node) ?? codeUnitsOf(node)
  rangesByNode.set(node, ranges)
  return ranges.some(([first, last]) => unit >= first && unit <= last)
}

/** The capturing groups in a node, itself included, in the order of their numbers. */
const groupsOf = (node: AST.Node): ReadonlyArray<AST.Node> => {
  const known = groupsByNode.get(node)
  if (known !== undefined) return known
  const children: ReadonlyArray<AST.Node> =
    "alternatives" in node
      ? node.alternatives
      : node.type === "Alternative"
        ? node.elements
        : "element" in node
          ? [node.element]
          : []
  const groups = [...(node.type === "CapturingGroup" ? [node] : []), ...children.flatMap(groupsOf)]
  groupsByNode.set(node, groups)
  return groups
}

/** As `Pattern.exec`. */
export const backtrack = (tree: AST.Pattern, text: string, stepsMax: number): Groups | null | undefined => {
  let steps = 0
  const isWord = (at: number) => /\w/.test(text[at] ?? "")

  /** `way`: 1, or -1 in a lookbehind. */
  const match = (node: AST.Node, way: number, at: number, captures: Captures, next: Next): boolean => {
    if (++steps > stepsMax) throw new RangeError("too many steps")
    switch (node.type) {
      case "Pattern":
      case "Group":
        return node.alternatives.some((one) => match(one, way, at, captures, next))
      case "CapturingGroup": {
        const close: Next = (end, inner) => {
          steps += inner.size
          return next(end, new Map(inner).set(node, text.substring(at, end)))
        }
        return node.alternatives.some((one) => match(one, way, at, captures, close))
      }
      case "Alternative": {
        const { elements } = node
        const from = (index: number, here: number, sofar: Captures): boolean => {
          const element = elements[index]
          return element === undefined
            ? next(here, sofar)
            : match(element, way, here, sofar, (end, now) => from(index + way, end, now))
        }
        return from(way === 1 ? 0 : elements.length - 1, at, captures)
      }
      case "Quantifier":
        return repeat(node, 0, way, at, captures, next)
      case "Backreference": {
        const wanted = [node.resolved].flat().reduce((found, group) => captures.get(group) ?? found, "")
        const end = at + way * wanted.length
        steps += wanted.length >> 4
        return end >= 0 && text.startsWith(wanted, Math.min(at, end)) && next(end, captures)
      }
      case "Assertion":
        return assert(node, at, captures, next)
      default:
        return takes(node, text.charCodeAt(way === 1 ? at : at - 1)) && next(at + way, captures)
    }
  }

  const repeat = (node: AST.Quantifier, count: number, way: number, at: number, captures: Captures, next: Next): boolean => {
    const again = (): boolean => {
      if (count >= node.max) return false
      const groups = groupsOf(node)
      steps += groups.length === 0 ? 0 : captures.size
      const cleared = groups.length === 0 ? captures : new Map([...captures].filter(([group]) => !groups.includes(group)))
      const more: Next = (end, now) => (end !== at || count < node.min) && repeat(node, count + 1, way, end, now, next)
      return match(node.element, way, at, cleared, more)
    }
    if (count < node.min) return again()
    return node.greedy ? again() || next(at, captures) : next(at, captures) || again()
  }

  const assert = (node: AST.Assertion, at: number, captures: Captures, next: Next): boolean => {
    if (node.kind === "word") return (isWord(at - 1) !== isWord(at)) !== node.negate && next(at, captures)
    if (!("alternatives" in node)) return at === (node.kind === "start" ? 0 : text.length) && next(at, captures)
    let found = captures
    const keep: Next = (_, inner) => {
      found = inner
      return true
    }
    const isThere = node.alternatives.some((one) => match(one, node.kind === "lookahead" ? 1 : -1, at, captures, keep))
    return isThere !== node.negate && next(at, found)
  }

  let groups: Groups | null = null
  try {
    for (let start = 0; start <= text.length && groups === null; start++) {
      match(tree, 1, start, new Map(), (end, captures) => {
        groups = [text.slice(start, end), ...groupsOf(tree).map((group) => captures.get(group))]
        return true
      })
    }
  } catch (error) {
    // The steps, or the stack.
    if (error instanceof RangeError) return undefined
    throw error
  } finally {
    indirectWork.units += Math.ceil(steps / stepsPerUnit)
  }
  return groups
}
