"""The commits of the releases."""

FIRST = "83cbcfa"
SECOND = "50724da2"
THIRD = "f49c62b8"
FOURTH = "6db5465c"
FIFTH = "b887abe3"
