"""Reads exported files with DuckDB and pyarrow, and prints every row in a form that shows each bit of each value."""
import json
import struct
import sys
from decimal import Decimal, getcontext

import duckdb
import pyarrow
import pyarrow.ipc
import pyarrow.parquet

getcontext().prec = 100
types = pyarrow.types
nanoseconds = {"ms": 10**6, "us": 10**3, "ns": 1}


def shown(scalar):
    kind = scalar.type
    if not scalar.is_valid:
        return None
    if types.is_struct(kind):
        return {field.name: shown(scalar[field.name]) for field in kind}
    if types.is_list(kind):
        return [shown(item) for item in scalar.values]
    if types.is_timestamp(kind):
        return f"{'local' if kind.tz is None else 'instant'} {scalar.value * nanoseconds[kind.unit]}"
    if types.is_time(kind):
        return f"time {scalar.value * nanoseconds[kind.unit]}"
    if types.is_date(kind):
        return f"date {scalar.value}"
    value = scalar.as_py()
    if isinstance(value, Decimal):
        return f"decimal {int(value.scaleb(kind.scale))}/{kind.scale}"
    if isinstance(value, float):
        return "float " + ("NaN" if value != value else struct.pack(">d", value).hex())
    if isinstance(value, bytes):
        return "bytes " + value.hex()
    return f"integer {value}" if types.is_integer(kind) else value


def rows(table):
    table.validate(full=True)
    return [{name: shown(table[name][at]) for name in table.column_names} for at in range(table.num_rows)]


def read(base):
    return {
        "duckdb": rows(duckdb.read_parquet(base + ".parquet").to_arrow_table()),
        "pyarrow": rows(pyarrow.parquet.read_table(base + ".parquet")),
        "arrow": rows(pyarrow.ipc.open_stream(base + ".arrow").read_all()),
    }


print(json.dumps([read(base) for base in sys.argv[1:]]))
