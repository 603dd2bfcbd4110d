"""Private keys in files."""

import os
import tempfile
from contextlib import suppress
from pathlib import Path

from . import _simulated
from ._native import Host


def load_or_create_key(path: str | os.PathLike[str]) -> bytes:
    """Return the key in the file `path`, for `Node(key=...)`.

    If the file does not exist, create it with a new key, readable only by you. A file is never overwritten.
    """
    file = Path(path).expanduser()
    if _simulated.key_in_file:
        return _simulated.key_in_file(file)
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.NamedTemporaryFile(dir=file.parent) as new:
            new.write(Host().key)
            new.flush()
            os.fsync(new.fileno())
            # A link appears complete or not at all, and two programs that start together get the same key.
            with suppress(FileExistsError):
                os.link(new.name, file)
    return file.read_bytes()
