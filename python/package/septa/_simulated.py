"""The keys that nodes get in a run of `septa.testing`."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

# Both are set only in the forked process of a run.
key_of_node: Callable[[Any, bytes | None], bytes | None] | None = None
key_in_file: Callable[[Path], bytes] | None = None
