"""Decides which definitions of the release its docs show, and finds those that the tree has lost."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from .definitions import Definition
from .release import Page, spans

LANGUAGES = ("rust", "c", "python", "javascript")
# Pages about one binding. A word on any other page is Rust, unless it is distinctive enough to be of every language.
BINDING_PAGES = {"c": r"/c\.md|^capi/", "python": r"python", "javascript": r"browser|^web/"}
# A plain word on these pages is usually a command, a label or a part of a format.
OTHER_WORDS = ("docs/cli/", "docs/reference/")
# Has several words, so it is unlikely to mean something else.
DISTINCTIVE = re.compile(r"\w[_/-]\w|[a-z][A-Z]")
PATH = re.compile(r"(?<![\w/-])\w+(?:(?:::|\.)\w+)*")


@dataclass(frozen=True, order=True)
class Promise:
    """A name that the docs show."""

    definition: Definition
    # False if the docs do not tell which owner they mean, so any can keep the name.
    binds_owner: bool


class Shown:
    """Collects the promises of the docs, each with the first page that makes it."""

    def __init__(self, released: Iterable[Definition]) -> None:
        self.promises: dict[Promise, str] = {}
        self._released: defaultdict[tuple[str, str], list[Definition]] = defaultdict(list)
        for each in sorted(released):
            self._released[each.language, each.name].append(each)

    def add_page(self, page: Page) -> None:
        own = next((name for name, pattern in BINDING_PAGES.items() if re.search(pattern, page.path)), None)
        page_words = set(re.findall(r"\w+", " ".join(spans(page.prose())).lower()))
        for span in spans(page.prose()):
            for text in {span, *re.findall(r"[\w-]+", span)}:
                if DISTINCTIVE.search(text):
                    self._add(page.path, self._released["text", text], binds_owner=False)
            for qualifier, name in _mentions(span):
                is_clear = bool(qualifier or DISTINCTIVE.search(name))
                if is_clear or not page.path.startswith(OTHER_WORDS):
                    for language in [own] if own else LANGUAGES if is_clear else ["rust"]:
                        self._add_mention(page.path, language, qualifier, name, page_words)
        self._add_features(page)

    def add_code(self, place: str, language: str, code: str) -> None:
        """Add the names in code that is not built. Its local variables must not count."""
        for qualifier, name in _mentions(code):
            if qualifier or name[0].isupper() or language == "c" or f".{name}(" in code:
                self._add_mention(place, language, qualifier, name, set())

    def _add_features(self, page: Page) -> None:
        """Add the features of `septa` and the program, and those of an inner crate that the same line names."""
        lines = [" ".join(spans(line)) for line in page.prose().splitlines()]
        lines += [line for block in page.blocks() for line in block.code.splitlines() if "features" in line]
        for line in lines:
            words = set(re.findall(r"[\w-]+", line))
            crates = {"septa", *words, *["septa-cli"] * page.path.startswith("docs/cli/")}
            for word in words:
                self._add(page.path, [each for each in self._released["feature", word] if each.crate in crates])

    def _add_mention(self, place: str, language: str, qualifier: str, name: str, page_words: set[str]) -> None:
        candidates = self._released[language, name]
        if named := [each for each in candidates if _names_owner(qualifier, each.owner)]:
            in_module = [each for each in named if each.owner == qualifier and qualifier.startswith("septa")]
            self._add(place, in_module or [each for each in named if each.is_exported] or named)
            return

        exported = [each for each in candidates if each.is_exported]
        if DISTINCTIVE.search(name):
            self._add(place, exported or candidates, binds_owner=bool(exported))
        elif not qualifier[:1].isupper():
            # A plain word, such as `send`, is taken to be of the types that the page names.
            visible = [each for each in exported if not each.is_hidden]
            is_type = name[0].isupper()
            meant = [each for each in visible if (each.owner.islower() and is_type) or each.owner.lower() in page_words]
            self._add(place, meant or visible, binds_owner=bool(meant))

    def _add(self, place: str, definitions: list[Definition], *, binds_owner: bool = True) -> None:
        for each in definitions:
            self.promises.setdefault(Promise(each, binds_owner), place)


def _mentions(text: str) -> Iterator[tuple[str, str]]:
    """Yield each word with the path before it, as `septa::host` and `Quic`."""
    for path in PATH.findall(text):
        for word in re.finditer(r"\w+", path):
            yield path[: word.start()].rstrip(":."), word[0]


def _names_owner(qualifier: str, owner: str) -> bool:
    """Whether a path ends in the owner, or in a variable of that type: `requests` can be a `TypedRequests`."""
    word, name = (re.split(r"::|\.", each)[-1] for each in (qualifier, owner))
    return word == name or (word.islower() and name.endswith(word.capitalize()))


def lost(promises: dict[Promise, str], current: Iterable[Definition], breaks: set[str]) -> list[str]:
    """Describe each promise that the tree does not keep, and that is no deliberate break."""
    members: defaultdict[tuple[str, str, str], set[str]] = defaultdict(set)
    names = set()
    for each in current:
        members[each.language, each.crate, each.owner].add(each.name)
        names.add((each.language, each.name))

    errors: dict[str, str] = {}
    for promise, place in sorted(promises.items()):
        each = promise.definition
        siblings = members.get((each.language, each.crate, each.owner))
        # An owner can move or get another name. If the docs show it too, its own promise fails.
        if promise.binds_owner and (siblings or each.language == "feature"):
            is_kept = each.name in (siblings or ())
        else:
            is_kept = (each.language, each.name) in names
        if not is_kept and not {each.name, each.path} & breaks:
            errors.setdefault(f"{each.language}: `{each.path}` of {each.crate} is gone", place)
    return [f"{error}; {place} shows it" for error, place in errors.items()]
