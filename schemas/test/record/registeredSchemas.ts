/**
 * Schemas of Effect 4, each under the expression of Effect 3 that it replaces.
 *
 * `registeredSchemas.golden.txt` has a line for each: the expression, the JSON Schema that release 0.10.0 registered for it, and
 * payloads that release 0.10.0 wrote, separated by tabs.
 */
import { readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as S from "effect/Schema"

class Order extends S.Class<Order>("Order")({ id: S.Int, at: S.DateFromString }, { description: "An order" }) {}
class Note extends S.Class<Note>("Note")({ text: S.UndefinedOr(S.String) }) {}
class Shipped extends S.TaggedClass<Shipped>()("Shipped", { id: S.Int }) {}
class Refused extends S.TaggedError<Refused>()("Refused", { id: S.Int }) {}

interface Tree {
  readonly children: ReadonlyArray<Tree>
}
const Tree: S.Codec<Tree> = S.Struct({ children: S.Array(S.suspend(() => Tree)) }).annotate({ identifier: "Tree" })

interface List {
  readonly next: List | undefined
}
const List: S.Codec<List> = S.Struct({ next: S.UndefinedOr(S.suspend(() => List).annotate({ identifier: "Next" })) })

const schemas: Readonly<Record<string, S.Codec<unknown, unknown>>> = {
  String: S.String,
  Number: S.Number,
  Boolean: S.Boolean,
  Null: S.Null,
  Int: S.Int,
  Finite: S.Finite,
  NonNegativeInt: S.Natural,
  NonEmptyString: S.NonEmptyString,
  Trimmed: S.Trimmed,
  Char: S.Char,
  Any: S.Any,
  Object: S.ObjectKeyword,
  "Struct({ a: Unknown, b: Any, c: Void, d: optional(Never) })": S.Struct({
    a: S.Unknown,
    b: S.Any,
    c: S.Void,
    d: S.optional(S.Never)
  }),
  "Struct({})": S.Struct({}),
  "Number.pipe(int(), between(1, 5))": S.Number.check(S.isInt(), S.isBetween({ minimum: 1, maximum: 5 })),
  "Int.pipe(positive())": S.Int.check(S.isGreaterThan(0)),
  "Int.pipe(nonNegative(), multipleOf(2))": S.Int.check(S.isGreaterThanOrEqualTo(0), S.isMultipleOf(2)),
  "Number.pipe(finite(), negative())": S.Number.check(S.isFinite(), S.isLessThan(0)),
  "Number.pipe(nonPositive())": S.Number.check(S.isLessThanOrEqualTo(0)),
  "Number.pipe(greaterThan(1), lessThan(9.5))": S.Number.check(S.isGreaterThan(1), S.isLessThan(9.5)),
  "Number.pipe(greaterThanOrEqualTo(5), greaterThanOrEqualTo(3))": S.Number.check(
    S.isGreaterThanOrEqualTo(5),
    S.isGreaterThanOrEqualTo(3)
  ),
  "Number.pipe(lessThanOrEqualTo(5), lessThanOrEqualTo(3))": S.Number.check(S.isLessThanOrEqualTo(5), S.isLessThanOrEqualTo(3)),
  "Number.pipe(between(0, 1), multipleOf(0.25))": S.Number.check(S.isBetween({ minimum: 0, maximum: 1 }), S.isMultipleOf(0.25)),
  Positive: S.Number.check(S.isGreaterThan(0)).annotate({ identifier: "Positive" }),
  NonNegative: S.Number.check(S.isGreaterThanOrEqualTo(0)).annotate({ identifier: "NonNegative" }),
  NonEmptyTrimmedString: S.Trimmed.check(S.isNonEmpty()).annotate({
    identifier: "NonEmptyTrimmedString",
    title: "nonEmptyString",
    description: "a non empty string"
  }),
  "String.pipe(minLength(1), maxLength(9))": S.String.check(S.isMinLength(1), S.isMaxLength(9)),
  "String.pipe(minLength(5))": S.String.check(S.isMinLength(5)),
  "NonEmptyString.pipe(maxLength(9))": S.NonEmptyString.check(S.isMaxLength(9)),
  "String.pipe(length(3))": S.String.check(S.isBetweenLength(3, 3)),
  "String.pipe(length({ min: 2, max: 4 }))": S.String.check(S.isBetweenLength(2, 4)),
  "String.pipe(pattern(/^[a-z]+$/), pattern(/^[a-f]+$/))": S.String.check(S.isPattern(/^[a-z]+$/), S.isPattern(/^[a-f]+$/)),
  "String.pipe(pattern(/^[a-z]+$/i))": S.String.check(S.isPattern(/^[a-z]+$/i)),
  "String.pipe(pattern(/^[a-z]+$/u))": S.String.check(S.isPattern(/^[a-z]+$/u)),
  'String.pipe(startsWith("a.b/"))': S.String.check(S.isStartingWith("a.b/")),
  'String.pipe(endsWith("z"))': S.String.check(S.isEndingWith("z")),
  'String.pipe(includes("@"))': S.String.check(S.isIncluding("@")),
  "Tuple(String.pipe(lowercased()), String.pipe(uppercased()))": S.Tuple([
    S.String.check(S.isLowercased()),
    S.String.check(S.isUppercased())
  ]),
  "Tuple(String.pipe(capitalized()), String.pipe(uncapitalized()))": S.Tuple([
    S.String.check(S.isCapitalized()),
    S.String.check(S.isUncapitalized())
  ]),
  "Int.pipe(filter((n) => n !== 13))": S.Int.check(S.makeFilter((n: number) => n !== 13)),
  'String.pipe(filter(() => true, { jsonSchema: { format: "x" }, title: "t" }))': S.String.check(
    S.makeFilter(() => true, { toJsonSchema: () => ({ format: "x" }), title: "t" })
  ),
  UUID: S.String.check(S.isGUID()),
  "Array(ULID)": S.Array(S.String.check(S.isULID())),
  'Literal("a")': S.Literal("a"),
  'Literal("a", "b", 1, 2, true, null)': S.Union([S.Literals(["a", "b"]), S.Literal(1), S.Literal(2), S.Literal(true), S.Null]),
  'NullOr(Literal("a", "b"))': S.NullOr(S.Literals(["a", "b"])),
  'Union(Literal("a", "b"), Literal("c"), Int)': S.Union([S.Literals(["a", "b"]), S.Literal("c"), S.Int]),
  'Enums({ Low: 1, High: "high" })': S.Enum({ Low: 1, High: "high" }),
  'TemplateLiteral("a.", Number, "-", String, Literal("x", "y"))': S.TemplateLiteral([
    "a.",
    S.Number,
    "-",
    S.String,
    S.Literals(["x", "y"])
  ]),
  "Struct({ a: optional(Int), b: optionalWith(String, { exact: true }) })": S.Struct({
    a: S.optional(S.Int),
    b: S.optionalKey(S.String)
  }),
  "Struct({ a: NullOr(Int), b: UndefinedOr(String), c: NullishOr(Boolean) })": S.Struct({
    a: S.NullOr(S.Int),
    b: S.UndefinedOr(S.String),
    c: S.NullishOr(S.Boolean)
  }),
  "Struct({ a: optional(NullOr(Date)) })": S.Struct({ a: S.optional(S.NullOr(S.DateFromString)) }),
  "Struct({ a: optionalWith(Int, { default: () => 1 }) })": S.Struct({ a: S.Int.pipe(S.withDecodingDefault(Effect.succeed(1))) }),
  "Struct({ a: optionalWith(Date, { exact: true, default: () => new globalThis.Date(0) }) })": S.Struct({
    a: S.DateFromString.pipe(S.withDecodingDefaultKey(Effect.succeed("1970-01-01")))
  }),
  'Struct({ a: optionalWith(Int, { as: "Option" }) })': S.Struct({ a: S.OptionFromOptional(S.Int) }),
  'Struct({ a: optionalWith(Date, { as: "Option", exact: true }) })': S.Struct({ a: S.OptionFromOptionalKey(S.DateFromString) }),
  "Struct({ a: OptionFromNullOr(Int), b: OptionFromUndefinedOr(String) })": S.Struct({
    a: S.OptionFromNullOr(S.Int),
    b: S.OptionFromUndefinedOr(S.String)
  }),
  'Struct({ a: propertySignature(Int).pipe(fromKey("b")) })': S.Struct({ a: S.Int }).pipe(S.encodeKeys({ a: "b" })),
  "Record({ key: String, value: Int })": S.Record(S.String, S.Int),
  "Record({ key: NonEmptyString, value: UndefinedOr(Boolean) })": S.Record(S.NonEmptyString, S.UndefinedOr(S.Boolean)),
  'Record({ key: Literal("a", "b"), value: Int })': S.Record(S.Literals(["a", "b"]), S.Int),
  'Record({ key: TemplateLiteral("x-", String), value: Int })': S.Record(S.TemplateLiteral(["x-", S.String]), S.Int),
  "Struct({ id: String }, { key: String, value: String })": S.StructWithRest(S.Struct({ id: S.String }), [
    S.Record(S.String, S.String)
  ]),
  "Tuple()": S.Tuple([]),
  "Tuple(Int, optionalElement(String))": S.Tuple([S.Int, S.optionalKey(S.String)]),
  "Tuple([String], Int)": S.TupleWithRest(S.Tuple([S.String]), [S.Int]),
  "NonEmptyArray(Date)": S.NonEmptyArray(S.DateFromString),
  "Array(Date).pipe(minItems(1), maxItems(3))": S.Array(S.DateFromString).check(S.isMinLength(1), S.isMaxLength(3)),
  "Array(Int).pipe(itemsCount(2))": S.Array(S.Int).check(S.isBetweenLength(2, 2)),
  "Array(Struct({ a: UndefinedOr(Int) }))": S.Array(S.Struct({ a: S.UndefinedOr(S.Int) })),
  'Union(TaggedStruct("A", { a: Void }), TaggedStruct("B", { a: optionalWith(Int, { exact: true }) }))': S.Union([
    S.TaggedStruct("A", { a: S.Void }),
    S.TaggedStruct("B", { a: S.optionalKey(S.Int) })
  ]),
  'Class("Order")({ id: Int, at: Date }, { description: "An order" })': Order,
  'TaggedClass()("Shipped", { id: Int })': Shipped,
  'TaggedError()("Refused", { id: Int })': Refused,
  'Class("Note")({ text: UndefinedOr(String) })': Note,
  'Struct({ a: Int }).annotations({ identifier: "a/b", title: "T", description: "D" })': S.Struct({ a: S.Int }).annotate({
    identifier: "a/b",
    title: "T",
    description: "D"
  }),
  'Int.annotations({ description: "D", examples: [1], default: 2 })': S.Int.annotate({
    description: "D",
    examples: [1],
    default: 2
  }),
  'NonEmptyString.annotations({ identifier: "Name" }).pipe(maxLength(9))': S.NonEmptyString.annotate({
    identifier: "Name"
  }).check(S.isMaxLength(9)),
  'UUID.annotations({ description: "D" })': S.String.check(S.isGUID()).annotate({ description: "D" }),
  'Struct({ a: optional(Int).annotations({ description: "D" }) })': S.Struct({
    a: S.optional(S.Int).annotate({ description: "D" })
  }),
  'Struct({ a: propertySignature(Int).annotations({ title: "T" }) })': S.Struct({ a: S.Int.annotateKey({ title: "T" }) }),
  'Struct({ a: Int.pipe(brand("Id")), b: Int, c: optional(UUID.pipe(brand("Key"))) })': S.Struct({
    a: S.Int.pipe(S.brand("Id")),
    b: S.Int,
    c: S.optional(S.String.check(S.isGUID()).pipe(S.brand("Key")))
  }),
  'Array(NullOr(NonEmptyString.pipe(brand("Name"))))': S.Array(S.NullOr(S.NonEmptyString.pipe(S.brand("Name")))),
  'Int.pipe(positive(), brand("Count"))': S.Int.check(S.isGreaterThan(0)).pipe(S.brand("Count")),
  'String.pipe(brand("Id")).annotations({ identifier: "Id" })': S.String.pipe(S.brand("Id")).annotate({ identifier: "Id" }),
  Tree: Tree,
  List: List,
  Date: S.DateFromString,
  'Date.annotations({ description: "D" })': S.DateFromString.annotate({ description: "D" }),
  DateFromString: S.DateFromString.annotate({ identifier: "DateFromString" }),
  DateFromNumber: S.DateFromMillis,
  DateTimeUtc: S.DateTimeUtcFromString,
  DateTimeUtcFromNumber: S.DateTimeUtcFromMillis,
  DateTimeZoned: S.DateTimeZonedFromString,
  "Tuple(TimeZone, TimeZoneNamed)": S.Tuple([S.TimeZoneFromString, S.TimeZoneNamedFromString]),
  DurationFromMillis: S.DurationFromMillis,
  BigInt: S.BigIntFromString,
  BigDecimal: S.BigDecimalFromString,
  NumberFromString: S.NumberFromString,
  "NumberFromString.pipe(int())": S.NumberFromString.check(S.isInt()),
  'NumberFromString.annotations({ title: "T" })': S.NumberFromString.annotate({ title: "T" }),
  URL: S.URLFromString,
  Trim: S.Trim,
  "Tuple(Uint8ArrayFromBase64, Uint8ArrayFromBase64Url, Uint8ArrayFromHex)": S.Tuple([
    S.Uint8ArrayFromBase64,
    S.Uint8ArrayFromBase64Url,
    S.Uint8ArrayFromHex
  ]),
  "Tuple(StringFromBase64, StringFromBase64Url, StringFromHex, StringFromUriComponent)": S.Tuple([
    S.StringFromBase64,
    S.StringFromBase64Url,
    S.StringFromHex,
    S.StringFromUriComponent
  ]),
  'parseJson(Struct({ a: Int }).annotations({ identifier: "A" }))': S.fromJsonString(
    S.Struct({ a: S.Int }).annotate({ identifier: "A" })
  ),
  "Redacted(String)": S.RedactedFromValue(S.String),
  "ReadonlySet(String)": S.toCodecJson(S.ReadonlySet(S.String)),
  "ReadonlyMap({ key: String, value: Int })": S.toCodecJson(S.ReadonlyMap(S.String, S.Int)),
  "Option(Int)": S.toCodecJson(S.Option(S.Int))
}

export const registeredSchemas = readFileSync(new URL("registeredSchemas.golden.txt", import.meta.url), "utf8")
  .trimEnd()
  .split("\n")
  .map((line) => {
    const [name, text, ...payloads] = line.split("\t")
    return { name, text, payloads, schema: schemas[name] }
  })
