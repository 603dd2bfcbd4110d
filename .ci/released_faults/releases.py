"""The commits of the releases."""

FIRST = "83cbcfa"
SECOND = "50724da2"
THIRD = "f49c62b8"
FOURTH = "6db5465c"
FIFTH = "b887abe3"

RELEASES = (FIRST, SECOND, THIRD, FOURTH, FIFTH)


def since(first: str, until: str = RELEASES[-1]) -> tuple[str, ...]:
    """Return the releases from `first` to `until`, with both."""
    return RELEASES[RELEASES.index(first) : RELEASES.index(until) + 1]
