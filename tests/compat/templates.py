"""Makes random SQL from templates."""

import random
import re


class Expander(random.Random):
    def __init__(self, seed: int | str, terms: dict[str, str] | None = None) -> None:
        super().__init__(seed)
        self.terms = terms or {}

    def expand(self, template: str) -> str:
        """Replaces `$NAME` with that term, and `{a|b}` with one of its alternatives. Both may be nested."""
        text = re.sub(r"\$([A-Z]+)", lambda term: self.expand(self.terms[term[1]]), template)
        replaced = 1
        while replaced:
            text, replaced = re.subn(r"\{([^{}]*)\}", lambda choice: self.choice(choice[1].split("|")), text)
        return text
