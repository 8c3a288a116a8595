/**
 * Reads a heap snapshot: how many bytes of data are reachable, and by which path.
 */

/** Compiled code and object shapes grow as the process warms up, and not with the number of objects. */
const ignoredTypes = new Set(["code", "object shape", "hidden", "synthetic"])

export class Heap {
  #labelsByString

  /** `ignoredFields` are references that are not followed, as `Class.field`. The class of a closure's variable is `Context`. */
  constructor({ edges, nodes, snapshot: { meta }, strings }, ignoredFields = []) {
    Object.assign(this, { edges, meta, nodes, strings, width: meta.node_fields.length })
    this.#labelsByString = new Array(strings.length)
    const count = nodes.length / this.width
    const firstEdges = new Uint32Array(count + 1)
    for (let node = 0; node < count; node++) firstEdges[node + 1] = firstEdges[node] + 3 * nodes[node * this.width + 4]
    this.parents = new Int32Array(count).fill(-1)
    this.parentEdges = new Uint32Array(count)
    this.reached = [0]
    // The value of a weak map has an edge from its key as well. The edge from the table alone does not keep it alive.
    const isWeak = (node, edge) =>
      meta.edge_types[0][edges[edge]] === "weak" || (this.typeOf(node) === "array" && this.#labelOf(edge) === "(weak map)")
    // V8 lists its table of internalized strings among the roots, although that table is weak too.
    const isStringTable = (node) => this.typeOf(node) === "synthetic" && this.nameOf(node) === "(Internalized strings)"
    // The bundler may add an underscore or a number to the name of a class.
    const ignoredLabels = new Set(ignoredFields.map((field) => field.split(".")[1]))
    const isIgnored = (node, edge) =>
      this.typeOf(node) === "object" &&
      ignoredLabels.has(this.#labelOf(edge)) &&
      ignoredFields.includes(`${this.nameOf(node).replace(/^system \/ |^_|\d+$/g, "")}.${this.#labelOf(edge)}`)
    for (const node of this.reached) {
      if (isStringTable(node)) continue
      for (let edge = firstEdges[node]; edge < firstEdges[node + 1]; edge += 3) {
        const child = edges[edge + 2] / this.width
        if (child === 0 || this.parents[child] !== -1 || isWeak(node, edge) || isIgnored(node, edge)) continue
        this.parents[child] = node
        this.parentEdges[child] = edge
        this.reached.push(child)
      }
    }
  }

  typeOf(node) {
    return this.meta.node_types[0][this.nodes[node * this.width]]
  }

  nameOf(node) {
    return this.strings[this.nodes[node * this.width + 1]]
  }

  #labelOf(edge) {
    const type = this.meta.edge_types[0][this.edges[edge]]
    if (type === "element" || type === "hidden") return ""
    const label = this.strings[this.edges[edge + 1]]
    if (type === "internal") return label.includes("WeakMap") ? "(weak map)" : ""
    return (this.#labelsByString[this.edges[edge + 1]] ??= label.replace(/\d+/g, ""))
  }

  /** The last fields on the shortest path from a root. */
  pathOf(node, length) {
    const labels = []
    for (let at = node; at > 0 && labels.length < length; at = this.parents[at]) {
      const label = this.#labelOf(this.parentEdges[at])
      if (label !== "" && !labels.includes(label)) labels.unshift(label)
    }
    return labels.join(".")
  }

  bytesByPath(length) {
    const sums = new Map()
    for (const node of this.reached) {
      if (ignoredTypes.has(this.typeOf(node)) || this.typeOf(Math.max(0, this.parents[node])) === "code") continue
      // A weak table keeps the capacity of its peak, which depends on the time between collections. Its live keys and values are counted.
      if (this.typeOf(node) === "array" && /^Weak(Map|Set)$/.test(this.nameOf(this.parents[node]))) continue
      const path = this.pathOf(node, length)
      sums.set(path, (sums.get(path) ?? 0) + this.nodes[node * this.width + 3])
    }
    return sums
  }

  /** The reachable strings that match. */
  find(pattern) {
    return this.reached.flatMap((node) => {
      const match = this.typeOf(node) === "string" ? pattern.exec(this.nameOf(node)) : null
      return match === null ? [] : [{ match, path: this.pathOf(node, 9) }]
    })
  }
}
