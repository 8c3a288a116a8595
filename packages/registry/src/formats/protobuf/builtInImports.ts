/**
 * The imports that Confluent's clients do not register, besides `google/protobuf`. Only their wire contract is kept: names, types and numbers.
 */
import type { SchemaText } from "../../ParsedSchema.js"

/** Numbers the members from `first` on. */
const numbered = (members: ReadonlyArray<string>, first: number): string =>
  members.map((one, at) => `${one} = ${first + at};`).join(" ")

const fields = (list: string, first = 1): string => numbered(list.split(", "), first)
const allOf = (type: string, names: string, first = 1): string =>
  numbered(
    names.split(" ").map((name) => `${type} ${name}`),
    first
  )
const values = (name: string, list: string): string => `enum ${name} { ${numbered(list.split(" "), 0)} }`
const uses = (name: string): string => `import "google/protobuf/${name}.proto";`

const bodyByFile: Readonly<Record<string, string>> = {
  "confluent/meta": `message Meta { ${fields("string doc, map<string,string> params, repeated string tags")} }`,
  "confluent/type/decimal": `message Decimal { ${fields("bytes value, uint32 precision, int32 scale")} }`,
  "google/type/calendar_period": values(
    "CalendarPeriod",
    "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"
  ),
  "google/type/color": `${uses("wrappers")} message Color { ${allOf("float", "red green blue")} google.protobuf.FloatValue alpha = 4; }`,
  "google/type/date": `message Date { ${allOf("int32", "year month day")} }`,
  "google/type/datetime": `${uses("duration")}
    message DateTime {
      ${allOf("int32", "year month day hours minutes seconds nanos")}
      oneof time_offset { ${fields("google.protobuf.Duration utc_offset, TimeZone time_zone", 8)} }
    }
    message TimeZone { ${allOf("string", "id version")} }`,
  "google/type/dayofweek": values(
    "DayOfWeek",
    "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"
  ),
  "google/type/decimal": "message Decimal { string value = 1; }",
  "google/type/expr": `message Expr { ${allOf("string", "expression title description location")} }`,
  "google/type/fraction": `message Fraction { ${allOf("int64", "numerator denominator")} }`,
  "google/type/interval": `${uses("timestamp")} message Interval { ${allOf("google.protobuf.Timestamp", "start_time end_time")} }`,
  "google/type/latlng": `message LatLng { ${allOf("double", "latitude longitude")} }`,
  "google/type/localized_text": `message LocalizedText { ${allOf("string", "text language_code")} }`,
  "google/type/money": `message Money { ${fields("string currency_code, int64 units, int32 nanos")} }`,
  "google/type/month": values(
    "Month",
    "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"
  ),
  "google/type/phone_number": `message PhoneNumber {
      message ShortCode { ${allOf("string", "region_code number")} }
      oneof kind { ${fields("string e164_number, ShortCode short_code")} }
      string extension = 3;
    }`,
  "google/type/postal_address": `message PostalAddress {
      int32 revision = 1;
      ${allOf("string", "region_code language_code postal_code sorting_code administrative_area locality sublocality", 2)}
      ${fields("repeated string address_lines, repeated string recipients, string organization", 9)}
    }`,
  "google/type/quaternion": `message Quaternion { ${allOf("double", "x y z w")} }`,
  "google/type/timeofday": `message TimeOfDay { ${allOf("int32", "hours minutes seconds nanos")} }`
}

/** A file's package is its folder. */
export const builtInImport = (name: string): SchemaText | undefined => {
  const [, folder, file] = /^(.+)\/(\w+)\.proto$/.exec(name) ?? []
  const body = bodyByFile[`${folder}/${file}`]
  return body === undefined ? undefined : { schema: `syntax = "proto3"; package ${folder.replaceAll("/", ".")}; ${body}` }
}
