"""The hosts and settings of a test."""

from dataclasses import dataclass, field
from enum import IntEnum


class Role(IntEnum):
    HOST = 1
    CLIENT = 2
    OBSERVER = 3


@dataclass
class Description:
    """Everything of a test except its programs, which cannot be sent to another process. Times are in seconds."""

    roles: dict[str, Role] = field(default_factory=dict)
    # The name of the module that calls `check`.
    module: str = ""
    # None stands for all kinds, of which some can be without effect.
    faults: list[str] | None = None
    chaos_length: float = 180
    timeout: float = 600
    step_timeout: float = 20

    @property
    def names(self) -> list[str]:
        """The names in the order of their numbers in a plan."""
        return sorted(self.roles, key=lambda name: (self.roles[name], name))

    @property
    def has_faults(self) -> bool:
        return self.faults != []

    def count(self, *roles: Role) -> int:
        return sum(role in roles for role in self.roles.values())
