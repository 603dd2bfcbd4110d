"""demo.py FIRMWARE [COMMAND...]: runs the board and its collector, until Ctrl-C or the end of the command."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from lab import Board, Collector, create_link


def main(firmware: Path, command: list[str]) -> int:
    """Returns the exit code of the command, or that of QEMU."""
    create_link()
    with tempfile.TemporaryDirectory() as folder, Collector(Path(folder)), Board(firmware, Path(folder)) as board:
        if command:
            return subprocess.call(command, env={**os.environ, "BOARD": board.address})
        return board.process.wait()


if __name__ == "__main__":
    try:
        sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
    except KeyboardInterrupt:
        sys.exit(130)
