"""As much of a browser as tools in PHP need: cookies, forms with the values that they come with, and what a page tells."""

import contextlib
import re
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator, Mapping
from html.parser import HTMLParser
from pathlib import Path

from bench import HOST, say, served

LISTENS = 8080
Fields = Mapping[str, str | list[str] | Path]
Form = tuple[str, dict[str, list[str]]]
TELLING = {"error", "message", "alert"}
opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())


class Page(HTMLParser):
    """`text` has the rows of tables, messages and code, a line each, of what follows the element `content`."""

    def __init__(self, address: str, source: str, content: str) -> None:
        super().__init__()
        self.address, self.source, self.content, self.text = address, source, content, ""
        self.forms: list[Form] = [("", {})]
        self.begun, self.inside, self.name = False, "", ""
        # Of the option that is being read: whether it is selected, and whether its text is its value.
        self.chosen = self.unnamed = False
        self.told: list[str] = []
        # phpMyAdmin's own settings are on most of its pages.
        self.feed(re.sub(r'(?s)<form[^>]*class="config-form.*?</form>', "", source))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        has = {name: value or "" for name, value in attrs}
        self.begun = (self.begun or has.get("id") == self.content) and has.get("id") not in ("menu", "pma_console")
        if tag in ("tr", "pre", "code") or TELLING & set(has.get("class", "").split()) or self.told[-1:] == [tag]:
            self.text += "\n" if tag == "tr" or not self.told else ""
            self.told.append(tag)
        if tag in ("script", "style", "select", "textarea"):
            self.inside, self.name = tag, has.get("name", "")
        self.tell(" | " if tag in ("td", "th") else " " if tag == "br" else "")
        self.control(tag, has)

    def control(self, tag: str, has: Mapping[str, str]) -> None:
        fields, kind, value = self.forms[-1][1], has.get("type", "text"), has.get("value", "")
        if tag == "form":
            self.forms.append((urllib.parse.urljoin(self.address, has.get("action", "")), {}))
        elif tag == "textarea":
            fields[self.name] = [""]
        elif tag == "option":
            many = self.name.endswith("[]")
            self.chosen = "selected" in has
            sent = self.chosen or (self.name not in fields and not many)
            self.unnamed = sent and "value" not in has
            if sent:
                fields[self.name] = [*fields.get(self.name, []), value] if many else [value]
        elif tag == "input" and "name" in has and "disabled" not in has:
            ticked = kind in ("checkbox", "radio")
            if kind not in ("submit", "image", "file", "button", "reset") and (not ticked or "checked" in has):
                fields.setdefault(has["name"], []).append(has.get("value", "on" if ticked else ""))
                self.tell(f" [{has['name'] if ticked else value}] " if kind != "hidden" else "")

    def handle_endtag(self, tag: str) -> None:
        if tag == self.inside:
            self.inside, self.chosen, self.unnamed = "", False, False
        if tag == "table":  # Adminer closes no rows.
            self.told = []
        elif self.told[-1:] == [tag]:
            self.told.pop()

    def handle_data(self, data: str) -> None:
        if self.inside == "textarea" or self.unnamed:
            self.forms[-1][1][self.name][-1] += data if self.inside == "textarea" else data.strip()
        if self.inside == "textarea" and self.begun and not self.told:
            self.text += f"\n{data}\n"
        if self.inside in ("", "textarea") or self.chosen:
            self.tell(re.sub(r"\s+", " ", data))

    def tell(self, words: str) -> None:
        if self.begun and self.told:
            self.text += words

    def submit(self, having: str, fields: Fields) -> Page:
        """Sends the form that has a field of this name."""
        for action, given in self.forms:
            if having in given:
                return visit(action, self.content, {**given, **fields})
        return Page(self.address, f"<p id={self.content}><pre>no form has {having}</pre>", self.content)


def visit(path: str, content: str, fields: Fields | None = None) -> Page:
    request = urllib.request.Request(urllib.parse.urljoin(f"http://{HOST}:{LISTENS}/", path))
    if fields is not None:
        body = ""
        for name, values in fields.items():
            file = f'; filename="{values.name}"' if isinstance(values, Path) else ""
            for value in values if isinstance(values, list) else [values]:
                body += f'--between\r\nContent-Disposition: form-data; name="{name}"{file}\r\n\r\n'
                body += f"{value.read_text(errors='surrogateescape') if isinstance(value, Path) else value}\r\n"
        request.data = f"{body}--between--\r\n".encode(errors="surrogateescape")
        request.add_header("Content-Type", "multipart/form-data; boundary=between")
    try:
        answer = opener.open(request, timeout=60)
    except urllib.error.HTTPError as error:
        answer = error
        say(path, f"status {error.code}")
    with answer:
        return Page(answer.url, answer.read().decode(errors="surrogateescape"), content)


@contextlib.contextmanager
def php(*what: str) -> Iterator[None]:
    extensions = "opcache mysqlnd mysqli mbstring xml dom ctype iconv tokenizer".split()
    options = [f"-d{'zend_' * (name == 'opcache')}extension={name}" for name in extensions]
    options += [
        f"-dsession.save_path={Path.cwd()}",
        f"-dsys_temp_dir={Path.cwd()}",
        "-ddisplay_errors=0",
        "-dlog_errors=1",
    ]
    with served(["php", "-n", *options, "-dmax_input_vars=10000", "-S", f"{HOST}:{LISTENS}", *what], LISTENS):
        yield
    say("PHP", "\n".join(re.findall(r"PHP (?:Fatal|Warning).*", Path("log").read_text(errors="replace"))))
