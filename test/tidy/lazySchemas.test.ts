/**
 * The rewrite of the bundled command defers schemas, and changes nothing else.
 */
import { runInNewContext } from "node:vm"
import { expect, it } from "vitest"
import { withLazySchemas } from "../../.ci/lazySchemas.mjs"

/** Runs a script in the form of esbuild's output. `built` has the names of the schemas that exist so far. */
const run = (module: string) => {
  const script = `(function (built) {
    var __esm = (modules) => Object.values(modules)[0];
    function Struct(name, fields) { built.push(name); return { name, fields } }
    var init_Schema = __esm({ "node_modules/effect/dist/Schema.js"() {} });
    var Id, User, api, init_Ours = __esm({ "schemas/dist/Ours.js"() { Id = Struct("Id"); ${module} } });
    init_Ours();
    return api
  })`
  const built: Array<string> = []
  return { built, api: runInNewContext(withLazySchemas(script))(built) }
}

it("a schema is built once, when it is first read", () => {
  const { api, built } = run('User = Struct("User", { Id }); api = { User: () => User, Id: (other) => other.Id }')
  expect([api.Id({ Id: 1 }), built]).toEqual([1, []])
  expect(api.User()).toBe(api.User())
  expect([api.User().fields.Id.name, built]).toEqual(["Id", ["Id", "User"]])
})

it("a table of routes builds only the entries that are read", () => {
  const { api, built } = run('api = { "GET /id": { answer: Id }, "PUT /user": Struct("User") }')
  expect([Object.keys(api), built]).toEqual([["GET /id", "PUT /user"], []])
  expect(api["GET /id"]).toBe(api["GET /id"])
  expect(built).toEqual(["Id"])
})

it("a schema in a variable that changes is refused", () => {
  expect(() => run("api = () => { Id = undefined }")).toThrow("Id is a schema, and must be a constant")
})
