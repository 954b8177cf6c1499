"""What the scripts share: the engine, and requests to the program that runs the ensemble."""

import importlib.util
import sys
import time

PATIENCE_SECONDS = 120


def load_engine():
    """Skips chdb's __init__.py. It starts and stops an engine, after which S3Queue cannot be created."""
    sys.path += importlib.util.find_spec("chdb").submodule_search_locations
    return importlib.import_module("_chdb")


def request(line):
    """Asks for a fault or a tool, and returns the answer."""
    print(line)
    return input()


def run_tool(line, exit_code=0):
    found = int(request(line))
    assert found == exit_code, f"`{line}` exited with {found}"


def wait_for(what, read, expected):
    """ClickHouse opens a new session after a lost connection, and fails until then."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            found = read()
        except (RuntimeError, OSError) as error:
            found = error
        if found == expected:
            return
        assert time.monotonic() < deadline, f"{what}: found {found}, expected {expected}"
        time.sleep(0.2)
