"""usage: isolation.py

Fails unless the manual's matrices of anomalies match the transcripts that node/tests/it/isolation.rs runs.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TRANSCRIPTS = "node/tests/isolation.md"
PAGE = "docs/reference/isolation.md"
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
ANOMALY = re.compile(r"^The anomaly occurs if step (\d+) returns `(.+)`\.$", re.MULTILINE)


def outcome(results: list[str], step: int, anomalous_result: str) -> str:
    """Summarize the results of all steps at one isolation level."""
    if results[step - 1] == anomalous_result:
        return "**Occurs**"
    if any("error 1213" in result for result in results):
        return "Error 1213"
    return "Waits" if "waits" in results else "Prevented"


def matrix(transcripts: str) -> str:
    lines = [f"| Anomaly | {' | '.join(LEVELS)} |", "|---" * (len(LEVELS) + 1) + "|"]
    for scenario in transcripts.split("\n### ")[1:]:
        if anomaly := ANOMALY.search(scenario):
            rows = [line[2:-2].split(" | ")[2:] for line in scenario.splitlines() if line.startswith("| ")]
            outcomes = {
                level: outcome(results, int(anomaly[1]), anomaly[2]) for level, *results in zip(*rows, strict=True)
            }
            cells = [scenario.splitlines()[0], *(outcomes.get(level, "Not tested") for level in LEVELS)]
            lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def main() -> None:
    one_instance, several_instances = (ROOT / TRANSCRIPTS).read_text().split("\n## Between instances\n")
    expected = [matrix(one_instance), matrix(several_instances)]
    if re.findall(r"^\| Anomaly .*(?:\n\|.*)*", (ROOT / PAGE).read_text(), re.MULTILINE) != expected:
        sys.exit(f"{PAGE} must contain these tables, which follow from {TRANSCRIPTS}:\n\n" + "\n\n".join(expected))


if __name__ == "__main__":
    main()
