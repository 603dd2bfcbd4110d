"""Runs ordinary asyncio programs on simulated hosts, in virtual time, while faults strike.

    def test_payments():
        Test().host("bank", bank).client("customer", customer).check(range(20))

A seed decides everything. A failure shows the fewest faults that cause it, and a command that replays it.
"""

from ._context import Context
from ._session import SimulationWarning
from ._test import FaultKind, Test

__all__ = ["Context", "FaultKind", "SimulationWarning", "Test"]
