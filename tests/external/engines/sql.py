"""Run the statements of standard input, and print their results: sql.py trino PORT CATALOG | clickhouse DIRECTORY"""
import sys


def on_trino(statements: list[str], port: str, catalog: str) -> None:
    import trino
    cursor = trino.dbapi.connect(host="127.0.0.1", port=int(port), user="root", catalog=catalog, schema="shop",
                                 request_timeout=300).cursor()
    for statement in statements:
        try:
            print(cursor.execute(statement).fetchall())
        except trino.exceptions.TrinoQueryError as error:
            cause = error.failure_info
            while cause:
                print(cause["type"], cause.get("message"), file=sys.stderr)
                cause = cause.get("cause")
            sys.exit(f"failed in {catalog}: {statement}")


def on_clickhouse(statements: list[str], directory: str) -> None:
    from chdb.session import Session
    with Session(directory) as session:
        for statement in ["CREATE DATABASE IF NOT EXISTS shop", "USE shop", *statements]:
            print(session.query(statement, "CSV"), end="")


given = [statement for statement in sys.stdin.read().split(";") if statement.strip()]
if sys.argv[1] == "trino":
    on_trino(given, *sys.argv[2:])
else:
    on_clickhouse(given, *sys.argv[2:])
