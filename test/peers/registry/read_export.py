"""Reads exported files with DuckDB and pyarrow, and prints the types and rows that each reader sees."""
import json
import sys

import duckdb
import pyarrow.ipc
import pyarrow.parquet

base = sys.argv[1]
tables = {
    "duckdb": duckdb.read_parquet(base + ".parquet").to_arrow_table(),
    "parquet": pyarrow.parquet.read_table(base + ".parquet"),
    "arrow": pyarrow.ipc.open_stream(base + ".arrow").read_all(),
}


def shown(value):
    return value.hex() if isinstance(value, bytes) else value.isoformat()


def seen(table):
    table.validate(full=True)
    rows = table.slice(0, 3).to_pylist()
    return {
        "count": table.num_rows,
        "types": {field.name: str(field.type) for field in table.schema},
        # As text: JavaScript would round it.
        "rows": [{**row, "big": str(row.get("big"))} for row in rows],
    }


lines = duckdb.execute("select count(*) from read_json(?, format = 'newline_delimited')", [base + ".jsonl"]).fetchone()[0]
print(json.dumps({"lines": lines, **{name: seen(table) for name, table in tables.items()}}, default=shown))
