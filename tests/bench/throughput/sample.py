"""The settings of a benchmark run, and the result of one test in one round."""

from dataclasses import dataclass, field

HOT_ROW_CLIENTS = 32
# A sysbench test with this suffix chooses every row equally often.
UNIFORM = ":uniform"


@dataclass
class Settings:
    seconds: int
    threads: int
    rows: int


@dataclass
class Sample:
    subject: str
    test: str
    round: int
    # Keyed by metric, such as "rate" or "p99". A metric that does not apply to the subject or the test is absent.
    metrics: dict[str, float] = field(default_factory=dict)
    # CPU microseconds per transaction, by thread name.
    threads: dict[str, float] = field(default_factory=dict)
