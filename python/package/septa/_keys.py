"""Private keys in files."""

import errno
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
    key = file.read_bytes()
    # Also for a key that exists, because the program that has created it may have been killed before this step.
    _sync_name(file)
    return key


def _sync_name(file: Path) -> None:
    """Wait until the name of a file is on the disk, and the names of the folders above it."""
    for folder in file.resolve().parents:
        try:
            descriptor = os.open(folder, os.O_RDONLY)
        except PermissionError:
            # Windows opens no folder, and this program has created none that it cannot read.
            continue
        try:
            os.fsync(descriptor)
        except OSError as error:
            # Some file systems cannot sync a folder.
            if error.errno not in {errno.EINVAL, errno.ENOTSUP, errno.EROFS}:
                raise
        finally:
            os.close(descriptor)
