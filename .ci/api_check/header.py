"""Lists the macros, constants, types, functions and settings of a C header."""

import re
from collections.abc import Iterator

from .listing import Listing

# A row of the table in the comment of `septa_set`.
SETTING = re.compile(r"^ \*   ([a-z_]+) +(?:\d+|unset) ", re.MULTILINE)
TYPE_WORDS = "char|short|int|long|unsigned|float|double|void"


def declarations(header: str) -> Listing:
    """List a header. The macros with the version are listed without their values."""
    listing = {f"setting {name}" for name in SETTING.findall(header)}
    code = re.sub(r"(?s)/\*.*?\*/|//[^\n]*|\\\n|#ifdef __cplusplus.*?#endif", " ", header)
    for name, value in re.findall(r"(?m)^#define (\w+)(.*)", code):
        listing.add(f"#define {name}" + ("" if "_VERSION" in name else f" = {_tidy(value)}".rstrip(" =")))
    for statement in re.findall(r"(?:[^;{]|\{[^}]*\})+", re.sub(r"(?m)^#.*", "", code)):
        listing.update(_statement(_tidy(statement)))
    return listing


def _tidy(code: str) -> str:
    return " ".join(code.replace("*", " * ").split()).replace("* *", "**")


def _statement(code: str) -> Iterator[str]:
    if enum := re.fullmatch(r"(.*\benum\b.*)\{(.*)\}(.*)", code):
        if name := enum[3].strip() or enum[1].removeprefix("enum").strip():
            yield f"enum {name}"
        value = -1
        for constant in filter(str.strip, enum[2].split(",")):
            name, _, given = constant.partition("=")
            value = int(given, 0) if given else value + 1
            yield f"{name.strip()} = {value}"
    elif struct := re.fullmatch(r"(.*?) ?\{(.*)\}(.*)", code):
        # One line, because the caller allocates the struct: even a field at its end breaks the ABI.
        yield f"{struct[1]}{struct[3]}: {{{struct[2]}}}"
    elif function := re.fullmatch(r"([^(]*?) ?(\w+)\((.*)\)", code):
        types = [re.sub(rf" (?!(?:{TYPE_WORDS})$)\w+$", "", each.strip()) for each in function[3].split(",")]
        yield f"{function[2]}: ({', '.join(types)}) -> {function[1]}"
    elif code:
        yield code
