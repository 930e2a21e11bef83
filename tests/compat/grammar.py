"""Random statements as trees.

A part gives way to a smaller one of its kind, so a statement that shows a difference shrinks by itself.
"""

import random
import re
from collections.abc import Iterator, Mapping, Sequence

# What a column is called says its type; the first are in every table.
COLUMNS = {
    "id": ("n", "INT"),
    "k": ("n", "INT"),
    "c": ("t", "VARCHAR(20)"),
    "n": ("n", "DECIMAL(10,2)"),
    "d": ("d", "DATE"),
    "tiny": ("n", "TINYINT"),
    "uns": ("n", "INT UNSIGNED"),
    "big": ("n", "BIGINT"),
    "fine": ("n", "DECIMAL(20,6)"),
    "dbl": ("n", "DOUBLE"),
    "chars": ("t", "CHAR(8)"),
    "txt": ("t", "TEXT"),
    "dt": ("d", "DATETIME"),
    "ms": ("d", "DATETIME(3)"),
    "tm": ("h", "TIME"),
    "en": ("t", "ENUM('b','a','2','x y')"),
    "st": ("t", "SET('a','b','c')"),
    "bin": ("t", "VARBINARY(20)"),
    "yr": ("n", "YEAR"),
    "bits": ("n", "BIT(6)"),
    "flt": ("n", "FLOAT"),
}
TABLES = ("t1", "t2", "t3")
ALWAYS = 5

# Expressions by what they give: {n} a number, {t} a text, {d} a date, {h} a time of day, {b} a truth, {a} any of them; what else stands
# in braces is a method of `Writer`.
TEXTS_OF_TEMPLATES = {
    "n": """({n} + {n}) | ({n} - {n}) | ({n} * {n}) | ({n} / {n}) | ({n} DIV {n}) | ({n} % {n}) | (-{n}) | ABS({n}) | SIGN({n})
        | ROUND({n}) | ROUND({n}, {digits}) | TRUNCATE({n}, {digits}) | FLOOR({n}) | CEILING({n}) | MOD({n}, {n}) | SQRT({n})
        | ({n} & {n}) | ({n} << {digits}) | ({n} ^ {n}) | LENGTH({a}) | CHAR_LENGTH({t}) | ASCII({t}) | LOCATE({t}, {t})
        | INSTR({t}, {t}) | FIELD({t}, {t}, {t}) | FIND_IN_SET({t}, {t}) | STRCMP({t}, {t}) | IF({b}, {n}, {n}) | IFNULL({n}, {n})
        | COALESCE({n}, {n}, {n}) | NULLIF({n}, {n}) | GREATEST({n}, {n}) | LEAST({n}, {n}, {n}) | CAST({a} AS SIGNED)
        | CAST({n} AS UNSIGNED) | CAST({n} AS DECIMAL(12,3)) | CAST({a} AS DOUBLE) | YEAR({d}) | MONTH({d}) | DAY({d}) | HOUR({d})
        | DAYOFWEEK({d}) | DAYOFYEAR({d}) | WEEK({d}, {digits}) | QUARTER({d}) | TO_DAYS({d}) | DATEDIFF({d}, {d}) | HOUR({h}) | TIME_TO_SEC({h})
        | TIMESTAMPDIFF({unit}, {d}, {d}) | EXTRACT({unit} FROM {d}) | UNIX_TIMESTAMP({d}) | CASE WHEN {b} THEN {n} ELSE {n} END
        | CASE {a} WHEN {a} THEN {n} WHEN {a} THEN {n} END | ({b}) | BIT_COUNT({n}) | CRC32({t}) | POW({n}, 2) | ({t} + {n}) | INTERVAL({n}, {n}, {n}) | WEEKDAY({d})
        | YEARWEEK({d}, {digits}) | LOG(2, {n}) | CEILING({t}) | NULLIF({a}, {a}) | ORD({t}) | MICROSECOND({d})
        | {scalar}""",
    "t": """CONCAT({t}, {a}) | CONCAT_WS({t}, {a}, {t}) | UPPER({t}) | LOWER({t}) | LEFT({t}, {digits}) | RIGHT({t}, {digits})
        | SUBSTRING({t}, {digits}) | SUBSTRING({t}, {digits}, {digits}) | TRIM({t}) | TRIM(LEADING {t} FROM {t}) | LTRIM({t}) | RTRIM({t})
        | REPLACE({t}, {t}, {t}) | REVERSE({t}) | REPEAT({t}, {digits}) | LPAD({t}, {length}, {t}) | RPAD({t}, {length}, {t}) | HEX({a})
        | IF({b}, {t}, {t}) | IFNULL({t}, {t}) | COALESCE({t}, {a}) | NULLIF({t}, {t}) | GREATEST({t}, {t}) | LEAST({t}, {t})
        | CAST({a} AS CHAR) | CAST({a} AS CHAR(3)) | SUBSTRING_INDEX({t}, {t}, {digits}) | INSERT({t}, {digits}, {digits}, {t})
        | ELT({digits}, {t}, {t}) | FORMAT({n}, {digits}) | DATE_FORMAT({d}, {format}) | DAYNAME({d}) | MONTHNAME({d}) | BIN({n})
        | CONV({t}, 10, 16) | CASE WHEN {b} THEN {t} ELSE {a} END | CASE {t} WHEN {t} THEN {t} WHEN {t} THEN {a} ELSE {t} END
        | QUOTE({t}) | MD5({t}) | SOUNDEX({t}) | TO_BASE64({t}) | MAKE_SET({digits}, {t}, {t}) | EXPORT_SET({digits}, {t}, {t}, '', 4)
        | SPACE({digits}) | {scalar}""",
    "d": """DATE({d}) | DATE_ADD({d}, INTERVAL {n} {unit}) | DATE_SUB({d}, INTERVAL {digits} {unit}) | ({d} + INTERVAL {digits} {unit})
        | LAST_DAY({d}) | IF({b}, {d}, {d}) | IFNULL({d}, {d}) | COALESCE({d}, {d}) | NULLIF({d}, {d}) | GREATEST({d}, {d})
        | LEAST({d}, {d}) | CAST({d} AS DATE) | CAST({d} AS DATETIME) | CAST({d} AS DATETIME(3)) | TIMESTAMP({d})
        | CASE WHEN {b} THEN {d} ELSE {d} END | FROM_DAYS(TO_DAYS({d})) | MAKEDATE(2024, {length})
        | STR_TO_DATE({t}, '%Y-%m-%d') | ADDTIME({d}, {h}) | {scalar}""",
    "h": """CAST({d} AS TIME) | CAST({h} AS TIME) | SEC_TO_TIME({length}) | ADDTIME({h}, {h}) | SUBTIME({h}, {h}) | TIMEDIFF({h}, {h})
        | IF({b}, {h}, {h}) | COALESCE({h}, {h}) | GREATEST({h}, {h}) | DATE_ADD({h}, INTERVAL {digits} MINUTE)
        | MAKETIME({digits}, {digits}, {digits}) | CASE {h} WHEN {h} THEN {h} END""",
    "b": """{n} {compare} {n} | {n} {compare} {n} | {t} {compare} {t} | {t} {compare} {t} | {d} {compare} {d} | {h} {compare} {h} | {a} {compare} {a}
        | {a} IS NULL | {a} IS NOT NULL | ({b}) AND ({b}) | ({b}) OR ({b}) | NOT ({b}) | ({b}) XOR ({b}) | ({b}) IS TRUE | ({b}) IS NOT FALSE
        | {n} BETWEEN {n} AND {n} | {d} BETWEEN {d} AND {d} | {t} NOT BETWEEN {t} AND {t} | {n} IN ({n}, {n}, {n}) | {t} IN ({t}, {t})
        | {t} NOT IN ({t}, {t}) | {a} IN ({a}, {a}) | {t} LIKE {pattern} | {t} NOT LIKE {pattern} | {t} REGEXP '^a.*b?' | ({n}, {t}) = ({n}, {t}) | {n}
        | ({n}, {n}) IN (({n}, {n}), ({n}, {n})) | {n} {within} {column_n} | {t} {within} {column_t} | {exists} | {n} {order} {some} {column_n}""",
    # In a grouped query, over the rows of a group; in `windows` over those of a window.
    "aggregate": """COUNT(*) | COUNT({a}) | COUNT(DISTINCT {a}) | SUM({n}) | AVG({n}) | MIN({n}) | MAX({n}) | MIN({t}) | MAX({t}) | MIN({d})
        | MAX({d}) | SUM(DISTINCT {n}) | BIT_OR({n}) | BIT_AND({n}) | BIT_XOR({n}) | STDDEV(0e0 + {n}) | VAR_SAMP(0e0 + {n}) | GROUP_CONCAT({n} ORDER BY 1)
        | GROUP_CONCAT(DISTINCT {t} ORDER BY 1 SEPARATOR '-')""",
    "window": """COUNT(*) | COUNT({a}) | SUM({n}) | AVG({n}) | MIN({n}) | MAX({n}) | RANK() | DENSE_RANK() | PERCENT_RANK() | CUME_DIST()""",
    "numbered": """ROW_NUMBER() | LAG({n}) | LEAD({t}, {digits}) | FIRST_VALUE({a}) | LAST_VALUE({n}) | NTILE(3) | NTH_VALUE({n}, 2)""",
}
TEMPLATES = {
    kind: [one.strip() for one in re.split(r"\|(?![^']*'(?:[^']*'[^']*')*[^']*$)", text)]
    for kind, text in TEXTS_OF_TEMPLATES.items()
}
TEXTS_OF_LITERALS = {
    "n": "0 | 1 | 2 | 3 | -1 | 5 | 10 | 12 | 100 | 0.5 | 1.5 | -2.25 | 1.10 | 1e1 | 2.5e0 | NULL | '2' | TRUE | 255",
    "t": "'' | 'a' | 'A' | 'b' | 'ab' | 'Abc' | 'x y' | ' a' | '1' | '12ab' | '1.5' | '10' | 'é' | 'a,b' | NULL | 3 | '2024-02-29'",
    "d": """DATE'2024-02-29' | DATE'2023-12-31' | TIMESTAMP'2024-01-15 10:20:30' | TIMESTAMP'2024-01-15 23:59:59.25' | '2024-02-29' | NULL
        | DATE'2024-01-15'""",
    "h": "TIME'10:20:30' | TIME'00:00:00' | NULL | TIME'-01:00:00' | '12:00:00' | TIME'30:00:00'",
}
LITERALS = {kind: [one.strip() for one in text.split("|")] for kind, text in TEXTS_OF_LITERALS.items()}
# What the rows hold, by type.
CELLS: dict[str, Sequence[str | float | None]] = {
    "INT": [*range(-2, 12), 100, None],
    "TINYINT": [-128, 127, 0, 1, 2, 3, None],
    "INT UNSIGNED": [0, 1, 2, 3, 10, 4294967295, None],
    "BIGINT": [0, 1, 2, -5, 10, 9007199254740993, None],
    "DECIMAL(10,2)": ["0.00", "1.00", "1.50", "2.25", "-3.10", "10.00", "99.99", None],
    "DECIMAL(20,6)": ["0", "0.5", "1.000001", "-2.5", "12345.678901", None],
    "DOUBLE": [0, 0.5, 1, 2, -1.25, 1e10, 0.1, None],
    "FLOAT": [0, 0.5, 1, 2, -1.25, 3, None],
    "YEAR": [1999, 2000, 2023, 2024, None],
    "BIT(6)": [0, 1, 2, 5, 63, None],
    "DATE": ["2024-02-29", "2024-01-15", "2023-12-31", "2000-01-01", "2024-03-01", None],
    "DATETIME": ["2024-02-29 00:00:00", "2024-01-15 10:20:30", "2023-12-31 23:59:59", "2000-01-01 12:00:00", None],
    "DATETIME(3)": ["2024-02-29 00:00:00", "2024-01-15 10:20:30.25", "2023-12-31 23:59:59.125", None],
    "TIME": ["00:00:00", "10:20:30", "-01:30:00", "100:00:01", "23:59:59", None],
    "ENUM('b','a','2','x y')": ["a", "b", "2", "x y", None],
    "SET('a','b','c')": ["", "a", "a,b", "c", "a,b,c", None],
}
TEXTS = ["", "a", "b", "ab", "Abc", "x y", "1", "12ab", "1.5", "10", "é", "a,b", "2024-01-15", "zz", None]


class Part:
    """A piece of a statement: text and smaller parts. `kind` says what may stand in its place; "more" can be left out."""

    __slots__ = ("kind", "parts")

    def __init__(self, kind: str, *parts: str | Part) -> None:
        self.kind, self.parts = kind, parts

    def __str__(self) -> str:
        return "".join(map(str, self.parts))

    def each(self) -> Iterator[Part]:
        """Itself and all that is in it, the larger first."""
        waiting = [self]
        while waiting:
            part = waiting.pop(0)
            yield part
            waiting += [inner for inner in part.parts if isinstance(inner, Part)]

    def smaller(self) -> Sequence[tuple[str | Part, ...]]:
        """What it may become."""
        if self.kind == "more":
            return [("",)] if self.parts != ("",) else []
        inner = [part.parts for part in self.each() if part is not self and part.kind == self.kind]
        if self.kind in ("expression", "truth") and len(str(self)) > 4:
            inner += [("1",), ("NULL",), ("'a'",)]
        return inner[:12]


# What a column is, and how it is written: in a grouped query it may be an expression.
Column = tuple[str, str | Part]


class Source:
    """What a FROM offers: columns by what they are, and those that tell its rows apart."""

    def __init__(self, columns: Sequence[Column], keys: Sequence[str] | None = None, *, plain: bool = False) -> None:
        self.columns, self.keys, self.plain = columns, keys, plain

    def of(self, kind: str) -> list[str | Part]:
        return [sql for what, sql in self.columns if kind in (what, "a")]


Selection = tuple[list[Part], Sequence[str | Part], Sequence[str] | None]


class Writer:
    """Writes one statement; the same seed writes the same."""

    def __init__(self, seed: str, tables: Mapping[str, Sequence[str]]) -> None:
        self.random = random.Random(seed)
        self.tables = tables  # name: names of columns
        self.aliases = 0
        self.sources: list[Source] = []  # the innermost last

    def pick[Choice](self, *choices: Choice) -> Choice:
        return self.random.choice(choices)

    def chance(self, percent: int) -> bool:
        return self.random.random() * 100 < percent

    def alias(self, letter: str) -> str:
        self.aliases += 1
        return f"{letter}{self.aliases}"

    # ---- expressions ----

    def fill(self, template: str, depth: int) -> list[str | Part]:
        """A template with its braces filled."""
        # What is compared is mostly of one kind; texts and numbers meet, dates and numbers do not.
        any_kind = self.pick("n", "t", "d", "h", "nt") if template.count("{a}") > 1 else "nnttdh"
        template = re.sub(r"\{a\}", lambda _: "{" + self.random.choice(any_kind) + "}", template)
        pieces = re.split(r"\{(\w+)\}", template)
        return [piece if n % 2 == 0 else self.hole(piece, depth) for n, piece in enumerate(pieces)]

    def hole(self, name: str, depth: int) -> str | Part:
        if name in ("n", "t", "d", "h", "b", "a"):
            return self.expression(name, depth - 1)
        made: str | Part = getattr(self, name)(depth - 1)
        return made

    def expression(self, kind: str, depth: int) -> Part:
        if kind == "a":
            kind = self.pick("n", "n", "n", "t", "t", "t", "d", "d", "h")
        if depth <= 0 or (kind != "b" and self.chance(45)):
            return self.leaf(kind)
        # What gives a truth needs parentheses where others do not.
        return Part("truth" if kind == "b" else "expression", *self.fill(self.random.choice(TEMPLATES[kind]), depth))

    def leaf(self, kind: str) -> Part:
        if kind == "b":
            return Part("truth", *self.fill("{n} {compare} {n}", 0))
        # Mostly of the same query, sometimes of one around it.
        columns = []
        if self.sources:
            source = self.sources[-1 if self.chance(85) else self.random.randrange(len(self.sources))]
            columns = source.of(self.pick("n", "t") if kind in "nt" and self.chance(5) else kind)
        if columns and self.chance(80):
            return Part("expression", self.random.choice(columns))
        return Part("expression", self.random.choice(LITERALS[self.pick("n", "t", "d") if kind == "a" else kind]))

    def compare(self, _: int) -> str:
        return self.pick("=", "=", "=", "<>", "<", "<=", ">", ">=", "<=>")

    def order(self, _: int) -> str:
        return self.pick("=", "<>", "<", ">=")

    def within(self, _: int) -> str:
        return self.pick("IN", "IN", "NOT IN")

    def digits(self, _: int) -> Part:
        return Part("expression", str(self.pick(0, 1, 2, 3, 1, 2, -1)))

    def length(self, _: int) -> Part:
        return Part("expression", str(self.pick(0, 3, 5, 40, 60)))

    def unit(self, _: int) -> str:
        return self.pick("DAY", "MONTH", "YEAR", "HOUR", "MINUTE", "SECOND", "WEEK")

    def format(self, _: int) -> str:
        return self.pick("'%Y-%m'", "'%d.%m.%y %H:%i'", "'%W %M %e'", "'%j %U'", "'%T.%f'")

    def pattern(self, _: int) -> str:
        return self.pick("'a%'", "'%b%'", "'_'", "'A_c'", "'%'", "'%1'")

    # ---- subqueries ----

    def exists(self, depth: int) -> Part:
        return Part("truth", self.pick("EXISTS ", "NOT EXISTS "), "(", self.select(["n"], depth), ")")

    def column_n(self, depth: int) -> Part:
        return Part("column", "(", self.select(["n"], depth), ")")

    def column_t(self, depth: int) -> Part:
        return Part("column", "(", self.select(["t"], depth), ")")

    def some(self, _: int) -> str:
        return self.pick("ALL", "ANY")

    def scalar(self, depth: int) -> Part:
        """A subquery of one row."""
        source, text = self.source(depth)
        self.sources.append(source)
        template = self.pick("COUNT(*)", "SUM({n})", "MAX({n})", "MIN({t})", "MAX({d})", "AVG({n})")
        item = Part("expression", *self.fill(template, depth))
        query = Part("query", "SELECT ", item, " FROM ", text, *self.where(depth))
        self.sources.pop()
        return Part("expression", "(", query, ")")

    # ---- queries ----

    def source(self, depth: int) -> tuple[Source, Part]:
        """A FROM: what it offers, and its text."""
        source, text = self.table(depth)
        for _ in range(self.pick(0, 0, 0, 1, 1, 2) if depth > 0 else 0):
            other, right = self.table(depth - 1)
            keys = [*source.keys, *other.keys] if source.keys and other.keys else None
            both = Source([*source.columns, *other.columns], keys)
            kind = self.pick("JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "CROSS JOIN")
            if kind != "CROSS JOIN" and source.plain and other.plain and self.chance(20):
                condition: str | Part = f" USING ({self.pick('id', 'k', 'c')})"
            elif kind == "CROSS JOIN":
                condition = ""
                kind = self.pick(kind, kind, "NATURAL JOIN") if source.plain and other.plain else kind
            else:
                self.sources.append(both)
                left = self.random.choice(source.columns)
                column = self.random.choice([one for one in other.columns if one[0] == left[0]] or other.columns)
                first = self.expression("b", 2) if self.chance(20) else Part("truth", f"{left[1]} = {column[1]}")
                second = Part("more", " AND ", *self.fill("({b})", 2)) if self.chance(20) else ""
                condition = Part("on", " ON ", first, second)
                self.sources.pop()
            text = Part("from", text, f" {kind} ", right, condition)
            source = both
        return source, text

    def table(self, depth: int) -> tuple[Source, Part]:
        if depth > 1 and self.chance(15):
            kinds = [self.pick("n", "n", "t", "d") for _ in range(2)]
            alias = self.alias("q")
            # MariaDB knows no columns of the queries around it.
            around, self.sources = self.sources, []
            query = self.query(kinds, depth - 1, whole=True)
            self.sources = around
            source = Source([(kind, f"{alias}.c{n}") for n, kind in enumerate(kinds)])
            text = Part("from", "(", query, f") AS {alias}")
        else:
            name, alias = self.random.choice(list(self.tables)), self.alias("a")
            source = Source(self.columns(name, alias), [f"{alias}.id"], plain=True)
            text = Part("from", f"{name} AS {alias}")
        return source, text

    def columns(self, table: str, alias: str) -> list[Column]:
        return [(COLUMNS[column][0], f"{alias}.{column}") for column in self.tables[table]]

    def where(self, depth: int) -> Sequence[Part]:
        if self.chance(40):
            return ()
        return (Part("more", " WHERE ", self.expression("b", depth + 1)),)

    def query(self, kinds: Sequence[str], depth: int, *, whole: bool = False) -> Part:
        """One with columns of these kinds; `whole`: with order and limit, a set operation or WITH."""
        if whole and self.chance(12):
            parts: list[str | Part] = [self.select(kinds, depth - 1)]
            for _ in range(self.pick(1, 1, 2)):
                word = self.pick("UNION", "UNION ALL", "UNION", "INTERSECT", "EXCEPT")
                parts += [f" {word} ", self.select(kinds, depth - 1)]
            return Part("query", *parts)
        return self.select(kinds, depth, ordered=whole)

    def select(self, kinds: Sequence[str], depth: int, *, ordered: bool = False) -> Part:
        source, text = self.source(depth)
        self.sources.append(source)
        form = self.pick("plain", "plain", "plain", "grouped", "window", "distinct") if depth > 0 else "plain"
        make = {"grouped": self.grouped, "window": self.windows}.get(form, self.plain)
        items, rest, keys = make(kinds, depth, source)
        named = []
        for n, item in enumerate(items):
            named.append(Part("more" if n else "item", ", " if n else "", item, f" AS c{n}"))
        order: Sequence[Part] = ()
        if form == "distinct":
            keys = [str(n + 1) for n in range(len(kinds))]
        if ordered and keys and self.chance(35):
            limit: str | Part = ""
            if self.chance(60):
                limit = Part("more", f" LIMIT {self.pick(1, 2, 5)}{self.pick('', '', ' OFFSET 1')}")
            first: str | Part = ""
            if form == "plain" and self.chance(60):
                first = Part("more", self.random.choice(source.columns)[1], self.pick("", " DESC"), ", ")
            order = (Part("more", " ORDER BY ", first, ", ".join(key + self.pick("", " DESC") for key in keys), limit),)
        self.sources.pop()
        word = "SELECT DISTINCT " if form == "distinct" else "SELECT "
        return Part("query", word, *named, " FROM ", text, *rest, *order)

    # What is selected, what follows FROM, and the columns that tell the rows apart.

    def plain(self, kinds: Sequence[str], depth: int, source: Source) -> Selection:
        items = [self.expression(kind, depth + 1) for kind in kinds]
        return items, self.where(depth), source.keys

    def grouped(self, kinds: Sequence[str], depth: int, source: Source) -> Selection:
        """GROUP BY: what is selected is made of the groups' columns and of aggregates."""
        where = self.where(depth)
        columns = self.random.sample(source.columns, min(len(source.columns), self.pick(0, 1, 1, 2)))
        offers = list(columns)
        for _ in range(2):
            template = self.random.choice(TEMPLATES["aggregate"])
            part = Part("expression", *self.fill(template, 2))
            kind = "d" if "({d}" in template else "n"
            if "CONCAT" in template or ("{t}" in template and "COUNT" not in template):
                kind = "t"
            offers.append((kind, part))
        self.sources[-1] = Source(offers)
        items = [self.expression(kind, min(depth, 2)) for kind in kinds]
        having = (Part("more", " HAVING ", self.expression("b", 2)),) if self.chance(25) else ()
        names = [str(sql) for _, sql in columns]
        by = (" GROUP BY " + ", ".join(names),) if names else ()
        if names and not having and self.chance(15):
            return items, (*where, *by, Part("more", " WITH ROLLUP")), None
        return items, (*where, *by, *having), names

    def windows(self, kinds: Sequence[str], depth: int, source: Source) -> Selection:
        items = []
        for _ in kinds:
            keys = source.keys if source.keys and self.chance(40) else None
            call = Part("call", *self.fill(self.random.choice(TEMPLATES["numbered" if keys else "window"]), 2))
            by = [Part("more", "PARTITION BY ", self.random.choice(source.columns)[1], " ")] if self.chance(60) else []
            order = ", ".join(keys) if keys else self.random.choice(source.columns)[1]
            items.append(Part("expression", call, " OVER (", *by, "ORDER BY ", order, ")"))
        return items, self.where(depth), source.keys

    # ---- statements ----

    def statement(self) -> tuple[Part, str | None]:
        """A statement, and the table that it changes."""
        if self.chance(15):
            return self.change()
        kinds = [self.pick("n", "n", "t", "t", "d", "h", "b") for _ in range(self.pick(1, 2, 3))]
        if self.chance(8):
            named = [self.pick("n", "t") for _ in range(2)]
            inner = self.query(named, 2, whole=True)
            alias = self.alias("w")
            outer = Source([(kind, f"{alias}.c{n}") for n, kind in enumerate(named)], None)
            self.sources.append(outer)
            items = [self.expression(kind, 2) for kind in kinds]
            listed = [Part("more", ", ", item) if n else item for n, item in enumerate(items)]
            where = self.where(2)
            return Part("query", f"WITH {alias} AS (", inner, ") SELECT ", *listed, f" FROM {alias}", *where), None
        return self.query(kinds, self.pick(1, 2, 2, 3), whole=True), None

    def change(self) -> tuple[Part, str]:
        table = self.random.choice(list(self.tables))
        columns = self.tables[table]
        kind = self.pick("insert", "insert select", "update", "update", "delete", "joined delete", "joined update")
        own = Source([(COLUMNS[name][0], name) for name in columns], ["id"])
        if kind == "insert":
            chosen = ["id", *self.random.sample(columns[1:], min(2, len(columns) - 1))]
            word = self.pick("INSERT", "INSERT", "REPLACE", "INSERT IGNORE")
            values = [
                Part("expression", str(self.pick(1, 2, 3, 50, 60))),
                *(self.expression(COLUMNS[name][0], 2) for name in chosen[1:]),
            ]
            listed = [piece for value in values for piece in (", ", value)][1:]
            then = []
            if word == "INSERT" and self.chance(40):
                sets = f"{chosen[1]} = VALUES({chosen[1]}), {chosen[2]} = {chosen[1]}"
                then = [Part("more", f" ON DUPLICATE KEY UPDATE {sets}")]
            return Part("change", f"{word} INTO {table} ({', '.join(chosen)}) VALUES (", *listed, ")", *then), table
        if kind == "insert select":
            other, alias = self.random.choice(list(self.tables)), self.alias("a")
            self.sources.append(Source(self.columns(other, alias), [f"{alias}.id"]))
            name = self.random.choice(columns[1:])
            item = self.expression(COLUMNS[name][0], 2)
            insert = f"INSERT INTO {table} (id, {name}) SELECT {alias}.id + 100, "
            return Part("change", insert, item, f" FROM {other} AS {alias}", *self.where(1)), table
        self.sources.append(own)
        if kind.startswith("joined"):
            other, alias = self.random.choice([name for name in self.tables if name != table]), self.alias("a")
            self.sources = [Source([*self.columns(table, table), *self.columns(other, alias)])]
            if kind == "joined update":
                name = self.random.choice(columns[1:])
                joined = f"{table} {self.pick('JOIN', 'LEFT JOIN')} {other} AS {alias} ON {table}.id = {alias}.id"
                value = self.expression(COLUMNS[name][0], 2)
                return Part("change", f"UPDATE {joined} SET {table}.{name} = ", value, *self.where(1)), table
            delete = f"DELETE {table} FROM {table} JOIN {other} AS {alias} ON "
            return Part("change", delete, self.expression("b", 2), *self.where(1)), table
        order = Part("more", f" ORDER BY {self.random.choice(columns)}, id LIMIT 3") if self.chance(25) else ""
        if kind == "delete":
            return Part("change", f"DELETE FROM {table}", *self.where(2), order), table
        values = []
        for name in self.random.sample(columns[1:], self.pick(1, 2)):
            kind, comma = ("more", ", ") if values else ("set", "")
            values.append(Part(kind, comma, f"{name} = ", self.expression(COLUMNS[name][0], 2)))
        return Part("change", f"UPDATE {table} SET ", *values, *self.where(2), order), table


def literal(cell: str | float | None, length: int | None) -> str:
    if cell is None:
        return "NULL"
    return str(cell) if isinstance(cell, int) else f"'{str(cell)[:length]}'"


def tables(seed: str) -> tuple[list[str], dict[str, list[str]]]:
    """Statements that make and fill the tables, and the names of their columns."""
    chance = random.Random(seed)
    statements: list[str] = []
    columns: dict[str, list[str]] = {}
    for table in TABLES:
        names = list(COLUMNS)[:ALWAYS] + sorted(chance.sample(list(COLUMNS)[ALWAYS:], 4))
        lines = [f"{name} {COLUMNS[name][1]}" + (" NOT NULL PRIMARY KEY" if name == "id" else "") for name in names]
        keyable = [name for name in names[1:] if name not in ("txt", "bits", "st")]
        lines += [
            f"KEY ({', '.join(chance.sample(keyable, chance.choice((1, 1, 2))))})"
            for _ in range(chance.choice((0, 1, 2)))
        ]
        rows = []
        for number in range(1, chance.choice((6, 8, 10))):
            cells = [chance.choice(CELLS.get(COLUMNS[name][1], TEXTS)) for name in names[1:]]
            written = [
                literal(cell, 8 if name == "chars" else None) for name, cell in zip(names[1:], cells, strict=True)
            ]
            rows.append(f"({', '.join([str(number), *written])})")
        statements += [f"CREATE TABLE {table} ({', '.join(lines)})", f"INSERT INTO {table} VALUES {', '.join(rows)}"]
        columns[table] = names
    return statements, columns
