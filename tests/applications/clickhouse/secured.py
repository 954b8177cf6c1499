"""Runs ClickHouse's engine with a given configuration: work, faults, an accident and its undo."""

import os
import sys
from pathlib import Path

from harness import load_engine, request, run_tool, wait_for

ROWS = 100


def main(config):
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    prefix = "<keeper_map_path_prefix>/maps</keeper_map_path_prefix></clickhouse>"
    config.write_text(config.read_text().replace("</clickhouse>", prefix))
    connection = load_engine().connect(f"{config.parent}/clickhouse?config-file={config}")

    def run(statement):
        return str(connection.query(statement, "TSV")).strip()

    def insert(batch):
        statement = f"INSERT INTO map SELECT number, number FROM numbers({batch * ROWS}, {ROWS})"
        wait_for("an insert", lambda: run(statement), "")
        wait_for("the rows", lambda: run("SELECT count(value) FROM map"), str((batch + 1) * ROWS))

    run("CREATE TABLE map (key UInt64, value UInt64) ENGINE KeeperMap('/map') PRIMARY KEY key")
    insert(0)
    request("kill the leader")
    insert(1)
    request("restart each member")
    insert(2)

    total = run("SELECT sum(value) FROM map")
    run("TRUNCATE TABLE map")
    assert run("SELECT count(value) FROM map") == "0"
    run_tool("undo /maps/map")
    wait_for("the rows", lambda: run("SELECT sum(value) FROM map"), total)
    insert(3)
    connection.close()


main(Path(sys.argv[1]))
