/**
 * Turns the source of a module into the body of a function, so that it is compiled once and can run at every start of a process. Node itself
 * never forgets an ES module, and `vm.SourceTextModule` needs a flag. Line numbers stay as they are.
 *
 * An ES module becomes a generator. Its first step publishes getters for its exports, which makes hoisted functions available in a cycle, and
 * its second step runs its code. Its imports are getters of an object in a `with` statement, so they are live without any renaming.
 */
import { type AnyNode, type Identifier, type Literal, type Program, parse } from "acorn"

/** The parameter through which translated code reaches its loader. */
export const loaderName = "__effectmq"
const defaultName = "__effectmqDefault"

/** `imported` is undefined for the whole namespace. */
export interface Binding {
  readonly name: string
  readonly imported: string | undefined
}

/** One statement that names another module. */
export interface Request {
  readonly specifier: string
  readonly imports: ReadonlyArray<Binding>
  readonly exports: ReadonlyArray<Binding> | "all"
}

type Edit = readonly [start: number, end: number, text: string]

const nameOf = (node: Identifier | Literal): string => (node.type === "Identifier" ? node.name : String(node.value))

const declaredNames = (node: AnyNode | null | undefined): Array<string> => {
  switch (node?.type) {
    case "Identifier":
      return [node.name]
    case "VariableDeclaration":
      return node.declarations.flatMap(({ id }) => declaredNames(id))
    case "FunctionDeclaration":
    case "ClassDeclaration":
      return declaredNames(node.id)
    case "ObjectPattern":
      return node.properties.flatMap((one) => declaredNames(one.type === "Property" ? one.value : one))
    case "ArrayPattern":
      return node.elements.flatMap(declaredNames)
    case "AssignmentPattern":
      return declaredNames(node.left)
    case "RestElement":
      return declaredNames(node.argument)
    default:
      return []
  }
}

/** Redirects `import()` and `import.meta`, and looks for an `await` at the top level. */
const scan = (program: Program) => {
  const found = { edits: [] as Array<Edit>, isAsync: false }
  const visit = (node: AnyNode, isTopLevel: boolean): void => {
    if (node.type === "ImportExpression") found.edits.push([node.start, node.start + "import".length, `${loaderName}.load`])
    if (node.type === "MetaProperty" && node.meta.name === "import")
      found.edits.push([node.start, node.end, `${loaderName}.meta`])
    const awaits =
      node.type === "AwaitExpression" ||
      (node.type === "ForOfStatement" && node.await) ||
      (node.type === "VariableDeclaration" && node.kind === "await using")
    found.isAsync ||= awaits && isTopLevel
    for (const child of Object.values(node).flat())
      if (typeof child?.type === "string") visit(child, isTopLevel && !node.type.includes("Function"))
  }
  visit(program, true)
  return found
}

const applied = (source: string, edits: ReadonlyArray<Edit>): string => {
  let [result, at] = ["", 0]
  for (const [start, end, text] of edits.toSorted((left, right) => left[0] - right[0])) {
    result += source.slice(at, start) + text + source.slice(start, end).replace(/[^\n]/g, "")
    at = end
  }
  return result + source.slice(at)
}

export const translateCommonJs = (source: string): string =>
  // The text also occurs in the types of documentation comments, which need no parsing.
  /^(?![ \t]*\*).*\bimport\s*\(/m.test(source)
    ? applied(source, scan(parse(source, { ecmaVersion: "latest", sourceType: "commonjs" })).edits)
    : source

export const translateModule = (source: string) => {
  // An expression must begin at its own parenthesis.
  const program = parse(source, { ecmaVersion: "latest", sourceType: "module", preserveParens: true })
  const { edits, isAsync } = scan(program)
  const requests: Array<Request> = []
  const localsByExport = new Map<string, string>()
  const request = (from: Literal, bindings: Partial<Request>) =>
    requests.push({ specifier: nameOf(from), imports: [], exports: [], ...bindings })
  for (const node of program.body) {
    const replaceUntil = (end: number, text = "") => edits.push([node.start, end, `;${text}`])
    if (node.type === "ImportDeclaration") {
      const imports = node.specifiers.map((one) => ({
        name: one.local.name,
        imported:
          one.type === "ImportSpecifier" ? nameOf(one.imported) : one.type === "ImportDefaultSpecifier" ? "default" : undefined
      }))
      request(node.source, { imports })
      replaceUntil(node.end)
    } else if (node.type === "ExportAllDeclaration") {
      request(node.source, { exports: node.exported ? [{ name: nameOf(node.exported), imported: undefined }] : "all" })
      replaceUntil(node.end)
    } else if (node.type === "ExportNamedDeclaration") {
      const exports = node.specifiers.map(({ exported, local }) => ({ name: nameOf(exported), imported: nameOf(local) }))
      if (node.source) request(node.source, { exports })
      else for (const { imported, name } of exports) localsByExport.set(name, imported)
      for (const name of declaredNames(node.declaration)) localsByExport.set(name, name)
      replaceUntil(node.declaration?.start ?? node.end)
    } else if (node.type === "ExportDefaultDeclaration") {
      const { declaration } = node
      const name = declaration.type === "Identifier" ? undefined : declaredNames(declaration)[0]
      localsByExport.set("default", name ?? defaultName)
      // The property gives an anonymous function or class the name "default".
      replaceUntil(declaration.start, name === undefined ? `const ${defaultName} = { default: ` : "")
      if (name === undefined) edits.push([declaration.end, declaration.end, " }.default;"])
    }
  }
  const getters = Array.from(localsByExport, ([name, local]) => `[${JSON.stringify(name)}, () => ${local}]`)
  const head = `with (${loaderName}.imports) return ${isAsync ? "async " : ""}function* () { "use strict"; ${loaderName}.publish([${getters}]); yield;`
  return { code: `${head}${applied(source, edits)}\n}`, isAsync, requests }
}
